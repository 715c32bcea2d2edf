package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/enum"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// DivergenceError describes committed entries that a replica has and the rest of its group has
// lost.
type DivergenceError = replica.DivergenceError

// divergenceKey is the log key of the record that describes those entries until they are exported.
func divergenceKey(g storage.RaftGroupID) []byte { return groupKey("missing/", g) }

const divergenceVersion = 1

// appendDivergence encodes the record: version u8, then as uvarints the replica id, From, MayStartEarlier (1
// or 0), Commit, Last, Leader and Term.
func appendDivergence(b []byte, id storage.ReplicaID, c *DivergenceError) []byte {
	b = append(b, divergenceVersion)
	for _, v := range []uint64{uint64(id), c.From, enum.Bit[uint64](c.MayStartEarlier), c.Commit, c.Last, uint64(c.Leader), c.Term} {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func parseDivergence(b []byte) (id storage.ReplicaID, c *DivergenceError, err error) {
	d := decode.New(b)
	if !d.Tag(divergenceVersion) {
		return 0, nil, fmt.Errorf("decode record of lost entries: %d bytes: %w", len(b), storage.ErrCorrupt)
	}
	id = storage.ReplicaID(d.Uvarint())
	c = &DivergenceError{
		From: d.Uvarint(), MayStartEarlier: d.Uvarint() == 1, Commit: d.Uvarint(), Last: d.Uvarint(),
		Leader: storage.ReplicaID(d.Uvarint()), Term: d.Uvarint(),
	}
	if d.Err() != nil {
		return 0, nil, fmt.Errorf("decode record of lost entries: cut short: %w", storage.ErrCorrupt)
	}
	return id, c, nil
}

// CompareCommitted compares the committed entries of this node's replica of group g with those that
// another node reports. A replica that is no longer a member receives no messages from a leader, so
// it has no other way to find that the group has lost entries. Call LostEntries for the result.
// CompareCommitted blocks until the comparison is done; the engine must be running.
func (e *Engine) CompareCommitted(g storage.RaftGroupID, a replica.CommittedLog) error {
	gr := e.group(g)
	if gr == nil {
		return fmt.Errorf("compare group %d: %w", g, ErrNoGroup)
	}
	if !gr.post(func(in *groupInput) { in.committedTerms = append(in.committedTerms, a) }) {
		return nil // the replica has stopped: it is damaged, or has already diverged
	}
	if err := e.await(gr.driver.call); err != nil {
		return fmt.Errorf("compare group %d: %w", g, err)
	}
	return nil
}

// LostEntries returns the committed entries that this node's replica of group g has and the group
// has lost, or nil. The caller must export them before RemoveGroup deletes them.
func (e *Engine) LostEntries(g storage.RaftGroupID) (*DivergenceError, error) {
	gr := e.group(g)
	if gr == nil {
		return nil, nil
	}
	if f := gr.failure.Load(); f != nil {
		if c, ok := errors.AsType[*DivergenceError](f.err); ok {
			return c, nil
		}
	}
	return raftlog.ParseNodeRecord(e.cfg.Log, divergenceKey(g), func(b []byte) (*DivergenceError, error) {
		id, c, err := parseDivergence(b)
		if err != nil || id != gr.replica {
			return nil, err // a record of an earlier replica does not apply
		}
		return c, nil
	})
}
