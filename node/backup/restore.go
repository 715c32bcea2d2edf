package backup

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	mathrand "math/rand/v2"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/internal/version"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/admin/keys"
	"github.com/waystation/waystation/node/internal/member"
	"github.com/waystation/waystation/storage"
)

// Jump is added to a group's last index by a restore or a recovery. No cluster uses that many
// indexes, so no earlier lease token, sequence or index is used again.
const Jump = repository.RecoveryIndexGap

// MaxAboveSequence keeps sequences within a signed 64-bit integer, with room for further restores.
const MaxAboveSequence = 1 << 62

// Restored is the result of Restore.
type Restored struct {
	meta.Cluster
	Overdue
	// Keys are those that are valid in the new cluster. They may have been revoked since the backup.
	Keys []*waystationv1.Key
	// Rules may have been deleted or changed since the backup.
	Rules []*waystationv1.Rule
	// SendsWithoutCut is true if the cluster used sends, but each partition was copied at its own moment. A send may be lost or repeated.
	SendsWithoutCut bool
}

// RestoreOptions describes the first node of the new cluster.
type RestoreOptions struct {
	DataDir string
	// Node is the node's name.
	Node string
	// Cluster is the new cluster's name, and Retention its packet retention. Zero values keep the old ones.
	Cluster   string
	Retention time.Duration
	// Partitions is the new cluster's number of partitions: that of the backup, or one to which it can be doubled. 0 keeps the number.
	Partitions int
	// AboveSequence is a sequence of a cluster that was restored or recovered after the backup, or 0. New sequences and lease
	// tokens are above all that this cluster can have issued. It must not exceed MaxAboveSequence.
	AboveSequence uint64
	Logger        *slog.Logger
}

// Restore creates the data folder of a new single-node cluster from the backup in dir. The data folder must be absent or empty. Restore
// verifies every file of the backup before it touches the data folder.
func Restore(ctx context.Context, dir string, o RestoreOptions) (Restored, error) {
	m, err := Read(dir)
	if err == nil {
		err = inDir(dir).verify(ctx, m)
	}
	if err != nil {
		return Restored{}, fmt.Errorf("restore: %w", err)
	}
	return restoreInPlace(ctx, inDir(dir), m, o)
}

// restore builds the node's databases in the folder temp.
func restore(ctx context.Context, from location, m *Manifest, temp string, o RestoreOptions) (c Restored, err error) {
	to, err := openStores(temp, o.Logger)
	if err != nil {
		return c, err
	}
	defer func() { err = errors.Join(err, to.close()) }()
	id, err := identity.Start(to.log, rand.Reader)
	if err != nil {
		return c, err
	}
	t := &restoreTarget{dataStores: to, from: from, options: o}
	c, err = t.build(ctx, m, meta.Node{ID: id.Node, Name: o.Node, Boot: id.Boot, Life: id.Life, Version: version.String(), Features: meta.Supported()})
	if err != nil {
		return c, err
	}
	return c, markSplits(temp, c.Layout())
}

// restoreTarget is the data folder being built from a backup.
type restoreTarget struct {
	*dataStores
	from    location
	options RestoreOptions
}

func (t *restoreTarget) build(ctx context.Context, m *Manifest, node meta.Node) (c Restored, err error) {
	old, metaAt, err := t.readMeta(ctx, m.Files[0])
	if err != nil {
		return c, err
	}
	before, err := meta.ClusterIn(old)
	if err = errors.Join(err, node.Validate()); err != nil { // Rebootstrap would refuse a bad name only after all the copying
		return c, err
	}
	parts, err := t.planPartitions(m, &before)
	if err != nil {
		return c, err
	}
	for _, f := range m.Files[1:] {
		counter := newOverdueCounter(t.options.Retention)
		head, err := t.restorePartition(ctx, f, counter)
		if err != nil {
			return c, err
		}
		parts.at[partition.ID(f.Group-1)] = t.restoredPosition(head)
		c.SendsWithoutCut = c.SendsWithoutCut || head.GetUsesSends() && !m.Cut
		c.add(counter)
	}
	if err := parts.divide(); err != nil {
		return c, err
	}
	how := meta.RebootstrapOptions{Name: t.options.Cluster, Node: node, Applied: metaAt.Index, NowMs: time.Now().UnixMilli(), Splits: uint16(parts.layout.Splits)}
	how.HoldTimers = c.Timers > 0
	_, _ = rand.Read(how.Cluster[:]) // documented never to fail
	made, err := meta.Rebootstrap(old, how)
	if err != nil {
		return c, err
	}
	c.Cluster = made.Cluster
	if c.Keys, c.Rules, err = keys.Restored(&made); err != nil {
		return c, err
	}
	if err := parts.createReplicas(&made, metaAt); err != nil {
		return c, err
	}
	return c, member.SaveMembership(t.log, member.Membership{
		Cluster: c.ID, Name: c.Name, Partitions: c.Partitions, HashSeed: c.HashSeed, Replica: made.Replicas[0], Node: node.Name, Founder: true,
	})
}

// planPartitions chooses the new cluster's layout.
func (t *restoreTarget) planPartitions(m *Manifest, c *meta.Cluster) (*newPartitions, error) {
	l := m.layout()
	if l.Initial != int(c.Partitions) {
		return nil, fmt.Errorf("%w: its files are of a cluster that began with %d partitions, not %d", ErrDamaged, l.Initial, c.Partitions)
	}
	l.Splits = max(l.Splits, int(c.Splits))
	l, err := doubledTo(l, t.options.Partitions)
	return &newPartitions{dataStores: t.dataStores, layout: l, hashSeed: c.HashSeed, at: map[partition.ID]storage.LogPosition{}}, err
}

// openFile opens a backup file, checks its header, and returns a reader for its records.
func (t *restoreTarget) openFile(ctx context.Context, f File) (io.Closer, *waystationv1.GroupHead, *storage.RangeReader, error) {
	path := t.from.path(f.Name)
	r, err := t.from.openChecked(ctx, f)
	if err != nil {
		return nil, nil, nil, err
	}
	in := bufio.NewReaderSize(r, 1<<20)
	head, err := readHead(in)
	if err == nil && (head.GetGroup() != f.Group || head.GetIndex() != f.Index) {
		err = fmt.Errorf("%w: it is of group %d at %d", ErrDamaged, head.GetGroup(), head.GetIndex())
	}
	known := []uint32{storage.StateFormat}
	for level := uint32(feature.Packed); level <= feature.Newest; level++ {
		known = append(known, storage.ExportFormatOf(level))
	}
	if err == nil && !slices.Contains(known, head.GetFormat()) {
		err = fmt.Errorf("%w: its records are of format %d, this program knows %v: restore with the version that wrote it",
			ErrFormat, head.GetFormat(), known)
	}
	if err != nil {
		return nil, nil, nil, errors.Join(fmt.Errorf("%s: %w", path, err), r.Close())
	}
	return r, head, storage.NewRangeReader(in), nil
}

const maxHeadBytes = 1 << 20

func readHead(r io.Reader) (*waystationv1.GroupHead, error) {
	front := make([]byte, len(headMagic)+8)
	if _, err := io.ReadFull(r, front); err != nil {
		return nil, damagedIfShort(err)
	}
	size := binary.BigEndian.Uint32(front[len(headMagic):])
	if string(front[:len(headMagic)]) != headMagic || size > maxHeadBytes {
		return nil, fmt.Errorf("%w: it begins with %q", ErrFormat, front[:len(headMagic)])
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(r, data); err != nil {
		return nil, damagedIfShort(err)
	}
	head := &waystationv1.GroupHead{}
	if crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)) != binary.BigEndian.Uint32(front[len(headMagic)+4:]) || proto.Unmarshal(data, head) != nil {
		return nil, fmt.Errorf("%w: its head does not match its checksum", ErrDamaged)
	}
	return head, nil
}

// damagedIfShort reports an unexpected end of file as damage. Other read errors stay unchanged, because they may be temporary.
func damagedIfShort(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return err
}

// forEachRecord calls visit for each record of a backup file, and then checks the file's checksum.
func (t *restoreTarget) forEachRecord(ctx context.Context, f File, visit func(head *waystationv1.GroupHead, k, v []byte) error) (*waystationv1.GroupHead, error) {
	file, head, records, err := t.openFile(ctx, f)
	if err != nil {
		return nil, err
	}
	for err == nil {
		var k, v []byte
		if k, v, err = records.Next(); err == nil {
			err = visit(head, k, v)
		}
	}
	if err == io.EOF { //nolint:errorlint // only a complete stream ends with an unwrapped io.EOF
		err = nil
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return head, fmt.Errorf("%s: %w", t.from.path(f.Name), err)
	}
	return head, nil
}

// readMeta returns the old records of meta, and the position at which it continues.
func (t *restoreTarget) readMeta(ctx context.Context, f File) (old []meta.Record, at storage.LogPosition, err error) {
	head, err := t.forEachRecord(ctx, f, func(_ *waystationv1.GroupHead, k, v []byte) error {
		old = append(old, meta.Record{Key: bytes.Clone(k), Value: bytes.Clone(v)})
		return nil
	})
	return old, t.restoredPosition(head), err
}

// restoredPosition returns the index and term at which a restored group continues.
func (t *restoreTarget) restoredPosition(head *waystationv1.GroupHead) storage.LogPosition {
	jumps := max(head.GetIndex(), t.options.AboveSequence)/Jump + 1
	return storage.LogPosition{Index: jumps*Jump + head.GetIndex()%Jump, Term: head.GetTerm() + 1}
}

// restorePartition installs the records of a file, and returns the file's header.
func (t *restoreTarget) restorePartition(ctx context.Context, f File, old *repository.RetentionPreview) (*waystationv1.GroupHead, error) {
	g := storage.RaftGroupID(f.Group)
	stage, err := t.state.NewStage(g)
	if err != nil {
		return nil, err
	}
	rebase := repository.Rebase{Salt: mathrand.Uint64(), NowMs: old.NowMs}
	head, err := t.forEachRecord(ctx, f, func(head *waystationv1.GroupHead, k, v []byte) error {
		rebase.Index = t.restoredPosition(head).Index
		v, keep, err := rebase.Record(k, v)
		if !keep || err != nil {
			return err
		}
		if v, err = old.CountRecord(k, v); err != nil {
			return err
		}
		return stage.Add(k, v)
	})
	if err != nil {
		return nil, errors.Join(err, stage.Discard())
	}
	return head, t.installRecords(g, stage)
}
