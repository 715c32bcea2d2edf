package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
)

// Contradicted says which committed entries a replica has that its group has forgotten.
type Contradicted = replica.Contradicted

// divergenceKey is where the log keeps what a replica has that its group has forgotten,
// until that is set aside.
func divergenceKey(g storage.GroupID) []byte {
	return binary.BigEndian.AppendUint32([]byte("missing/"), uint32(g))
}

const divergenceVersion = 1

// appendDivergence lays the record out: version u8, then as uvarints the replica, the first
// entry, whether earlier ones may be missing too (1) or not (0), the last that is known
// to be committed, the last one, the leader that has others, and its term.
func appendDivergence(b []byte, id storage.ReplicaID, c *Contradicted) []byte {
	before := uint64(0)
	if c.Before {
		before = 1
	}
	b = append(b, divergenceVersion)
	for _, v := range []uint64{uint64(id), c.From, before, c.Commit, c.Last, uint64(c.Leader), c.Term} {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func parseDivergence(b []byte) (id storage.ReplicaID, c *Contradicted, err error) {
	if len(b) == 0 || b[0] != divergenceVersion {
		return 0, nil, fmt.Errorf("read which entries are missing elsewhere: %d bytes: %w", len(b), storage.ErrCorrupt)
	}
	var v [7]uint64
	for b, i := b[1:], 0; i < len(v); i++ {
		field, n := binary.Uvarint(b)
		if n <= 0 {
			return 0, nil, fmt.Errorf("read which entries are missing elsewhere: cut short: %w", storage.ErrCorrupt)
		}
		v[i], b = field, b[n:]
	}
	return storage.ReplicaID(v[0]), &Contradicted{
		From: v[1], Before: v[2] == 1, Commit: v[3], Last: v[4], Leader: storage.ReplicaID(v[5]), Term: v[6],
	}, nil
}

// Compare has this node's replica of group g compare its committed entries with those of its group, as replicas of other nodes know them.
// One that is a member no longer hears of no leader, and would not find out otherwise that its group has forgotten some. See Missing
// afterwards. It blocks until that is done; the engine must run.
func (e *Engine) Compare(g storage.GroupID, a replica.Agreed) error {
	gr := e.group(g)
	if gr == nil {
		return fmt.Errorf("compare group %d: %w", g, ErrNoGroup)
	}
	if !gr.post(func(in *groupInput) { in.committedTerms = append(in.committedTerms, a) }) {
		return nil // it has stopped: it is damaged, or was compared
	}
	if err := e.await(gr.driver.call); err != nil {
		return fmt.Errorf("compare group %d: %w", g, err)
	}
	return nil
}

// Missing returns which entries this node's replica of group g has that the group has
// forgotten, nil if there are none. They must be set aside before RemoveGroup deletes
// them.
func (e *Engine) Missing(g storage.GroupID) (*Contradicted, error) {
	gr := e.group(g)
	if gr == nil {
		return nil, nil
	}
	if f := gr.failure.Load(); f != nil {
		if c, ok := errors.AsType[*Contradicted](f.err); ok {
			return c, nil
		}
	}
	b, err := e.cfg.Log.Node(divergenceKey(g))
	if errors.Is(err, storage.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read which entries of group %d are missing elsewhere: %w", g, err)
	}
	id, c, err := parseDivergence(b)
	if err != nil || id != gr.replica {
		return nil, err // of an earlier replica, which is gone
	}
	return c, nil
}
