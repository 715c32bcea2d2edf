package meta

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/enum"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

const (
	kindPutAccess     = 21
	kindNoteAccessUse = 22
)

// Every node holds all access records in memory, so they are limited.
const (
	// MaxAccessRecords and MaxAccessBytes limit the records of one namespace.
	MaxAccessRecords = 1000
	MaxAccessBytes   = 1 << 20
	// MaxAllAccessBytes limits the records of the whole cluster. Each counts accessOverhead bytes more
	// than its data.
	MaxAllAccessBytes = 64 << 20
	// MaxAccessUses limits one NoteAccessUse.
	MaxAccessUses = 1000

	accessOverhead = 512
)

// ErrAccessChanged refuses a command that expects another version of an access record, or none.
var ErrAccessChanged = errors.New("the access record has changed meanwhile")

// PutAccess stores an access record if it has this ID and Version; both are 0 for a record that does
// not exist. Empty Data deletes the record. A retry is recognised and changes nothing.
type PutAccess struct {
	Name    string
	ID      uint64
	Version uint32
	// NewID makes the record a new one, with a new id and no last use.
	NewID bool
	Data  []byte
}

// NoteAccessUse raises the last use of access records. It skips those that do not exist.
type NoteAccessUse struct{ Uses []AccessUse }

// AccessUse is the last use of the record with this name and id.
type AccessUse struct {
	Name string
	ID   uint64
	AtMs int64
}

func (c *PutAccess) kind() uint8     { return kindPutAccess }
func (c *NoteAccessUse) kind() uint8 { return kindNoteAccessUse }

func (c *PutAccess) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(appendName(append(b, version1), c.Name), c.ID)
	b = binary.BigEndian.AppendUint32(b, c.Version)
	return appendBytes(append(b, enum.Bit[byte](c.NewID)), c.Data)
}

func (c *NoteAccessUse) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint16(append(b, version1), uint16(len(c.Uses)))
	for _, u := range c.Uses {
		b = binary.BigEndian.AppendUint64(appendName(b, u.Name), u.ID)
		b = binary.BigEndian.AppendUint64(b, uint64(u.AtMs))
	}
	return b
}

func readPutAccess(d *decoder) Command {
	return &PutAccess{Name: d.name(), ID: d.Uint64(), Version: d.Uint32(), NewID: d.bool(), Data: d.bytes()}
}

func readNoteAccessUse(d *decoder) Command {
	c := &NoteAccessUse{}
	for n := d.Uint16(); n > 0 && d.Err() == nil; n-- {
		c.Uses = append(c.Uses, AccessUse{Name: d.name(), ID: d.Uint64(), AtMs: int64(d.Uint64())})
	}
	return c
}

func (c *PutAccess) validate() error {
	if namespace.Plain(c.Name) == "" || len(c.Name) > maxName || len(c.Data) > maxSettings {
		return fmt.Errorf("%w: access record: want a name of 1 to %d bytes, and at most %d bytes of data", ErrInvalid, maxName, maxSettings)
	}
	return nil
}

func (c *NoteAccessUse) validate() error {
	if len(c.Uses) > MaxAccessUses || slices.ContainsFunc(c.Uses, func(u AccessUse) bool { return len(u.Name) > maxName }) {
		return fmt.Errorf("%w: uses: want at most %d, with names of at most %d bytes", ErrInvalid, MaxAccessUses, maxName)
	}
	return nil
}

func (c *PutAccess) apply(v *View, at ApplyContext) ApplyEffects {
	if err := v.checkNamespace(c.Name); err != nil {
		return refused(v, err)
	}
	var r AccessRecord
	if old := v.Access.Named(c.Name); old != nil {
		r = *old
	}
	switch {
	case slices.Equal(r.Data, c.Data):
		return unchanged(v, Result{Epoch: v.Access.Revision})
	case r.ID != c.ID || r.Version != c.Version:
		return refused(v, ErrAccessChanged)
	}
	ch := newStateChange(v, at)
	if len(c.Data) == 0 {
		ch.next.Access.drop(ch, func(x *AccessRecord) bool { return x.Name == c.Name })
		ch.logOperation("%s deleted", v.DisplayName(c.Name))
		return ch.finish(Result{Epoch: ch.next.Access.Revision})
	}
	// A change that keeps the id always fits, so that a key can be revoked in a full namespace.
	if r.ID == 0 || c.NewID {
		if err := c.checkRoom(&v.Access); err != nil {
			return refused(v, err)
		}
	}
	revision := ch.next.Access.raiseRevision(ch)
	if r.ID == 0 || c.NewID {
		r = AccessRecord{Name: c.Name, ID: revision}
	}
	r.Version, r.Data = r.Version+1, slices.Clone(c.Data)
	ch.next.Access.List = slices.Clone(v.Access.List)
	ch.next.Access.put(ch, &r)
	ch.logOperation("%s set to version %d", v.DisplayName(c.Name), r.Version)
	return ch.finish(Result{Epoch: revision})
}

// checkRoom returns an error if c would exceed a limit. The records of the cluster itself, whose names
// begin with ClusterAccessPrefix, do not count for the default namespace. A namespace's limits always
// fit, so that a team cannot prevent them by filling its namespace with keys.
func (c *PutAccess) checkRoom(a *Access) error {
	if namespace.Plain(c.Name) == LimitsAccessName {
		return nil
	}
	count, own, all := 1, len(c.Data), len(c.Data)+accessOverhead
	for _, x := range a.List {
		if x.Name == c.Name || namespace.Plain(x.Name) == LimitsAccessName {
			continue
		}
		all += len(x.Data) + accessOverhead
		if namespace.Of(x.Name) == namespace.Of(c.Name) && isClusterAccess(x.Name) == isClusterAccess(c.Name) {
			count, own = count+1, own+len(x.Data)
		}
	}
	switch {
	case count > MaxAccessRecords || own > MaxAccessBytes:
		return fmt.Errorf("%w keys: a namespace may have %d, of %d MiB together", ErrTooMany, MaxAccessRecords, MaxAccessBytes>>20)
	case all > MaxAllAccessBytes && !isClusterAccess(c.Name):
		return fmt.Errorf("%w keys: those of a cluster may have %d MiB together", ErrTooMany, MaxAllAccessBytes>>20)
	}
	return nil
}

const (
	// ClusterAccessPrefix begins the names of the access records that belong to no namespace.
	ClusterAccessPrefix = "cluster "
	// LimitsAccessName is the plain name of the access record with a namespace's limits.
	LimitsAccessName = "limits"
	// RequireKeysAccessName is the name of the access record that exists while the cluster requires keys.
	RequireKeysAccessName = ClusterAccessPrefix + "setting require-keys"
)

func isClusterAccess(name string) bool { return strings.HasPrefix(name, ClusterAccessPrefix) }

func (c *NoteAccessUse) apply(v *View, at ApplyContext) ApplyEffects {
	ch := newStateChange(v, at)
	ch.next.Access.List = slices.Clone(v.Access.List)
	for _, u := range c.Uses {
		if old := ch.next.Access.Named(u.Name); old != nil && old.ID == u.ID && old.UsedMs < u.AtMs {
			r := *old
			r.UsedMs = u.AtMs
			ch.next.Access.put(ch, &r)
		}
	}
	if len(ch.records) == 0 {
		return unchanged(v, Result{})
	}
	return ch.finish(Result{})
}

// PutAccess stores or deletes an access record, and returns a revision that has the change. It refuses
// with ErrAccessChanged, ErrTooMany, ErrNoNamespace or ErrFeature.
func (c *Calls) PutAccess(ctx context.Context, p PutAccess) (revision uint64, err error) {
	r, err := c.call(ctx, "", &p, func(v *View, r *Result) bool { return v.Access.Revision >= r.Epoch })
	return r.Epoch, err
}

// NoteAccessUse stores the last use of at most MaxAccessUses records.
func (c *Calls) NoteAccessUse(ctx context.Context, uses []AccessUse) error {
	_, err := c.execute(ctx, &NoteAccessUse{Uses: uses})
	return err
}
