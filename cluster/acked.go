package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
)

// Each node remembers what the replicas of other nodes acknowledged (replica.Acked), so
// that it can tell them when they start: a data folder that was rolled back is then
// found out before it votes. The memory is exact while the process runs. It is written
// into the log about once a second while there is news, and at a clean end, together
// with the groups' commit indexes.

// persistAckedEveryTicks is how many ticks pass between two looks at what is to be written.
const persistAckedEveryTicks = 20

// ackedKey is where the log keeps a group's list.
func ackedKey(g storage.GroupID) []byte {
	return binary.BigEndian.AppendUint32([]byte("acked/"), uint32(g))
}

const ackedVersion = 1

// AppendAcked lays a list out, for the log and for other nodes: version u8, and for
// each replica its id, term and index, each a uvarint.
func AppendAcked(b []byte, list []replica.Acked) []byte {
	b = append(b, ackedVersion)
	for _, a := range list {
		b = binary.AppendUvarint(b, uint64(a.Replica))
		b = binary.AppendUvarint(b, a.Term)
		b = binary.AppendUvarint(b, a.Index)
	}
	return b
}

// ErrAcked says that a list cannot be read.
var ErrAcked = errors.New("unreadable list of what replicas acknowledged")

// ParseAcked reads what AppendAcked wrote.
func ParseAcked(b []byte) ([]replica.Acked, error) {
	if len(b) == 0 || b[0] != ackedVersion {
		return nil, fmt.Errorf("%w: %d bytes", ErrAcked, len(b))
	}
	var list []replica.Acked
	for b = b[1:]; len(b) > 0; {
		var fields [3]uint64
		for i := range fields {
			v, n := binary.Uvarint(b)
			if n <= 0 {
				return nil, fmt.Errorf("%w: cut short", ErrAcked)
			}
			fields[i], b = v, b[n:]
		}
		list = append(list, replica.Acked{Replica: storage.ReplicaID(fields[0]), Term: fields[1], Index: fields[2]})
	}
	return list, nil
}

// StoredAcked returns what log has of the promises that replicas of other nodes made
// in group g.
func StoredAcked(log *storage.Log, g storage.GroupID) ([]replica.Acked, error) {
	b, err := log.Node(ackedKey(g))
	if errors.Is(err, storage.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read what other replicas of group %d acknowledged: %w", g, err)
	}
	return ParseAcked(b)
}

// Acked returns what this node knows of the promises of other nodes' replicas, of all
// groups: replica ids are unique in a cluster.
func (e *Engine) Acked() (all []replica.Acked) {
	for _, g := range e.allGroups() {
		all = append(all, g.status.Load().Acked...)
	}
	return all
}

// Remind tells the engine what another node knows of the promises that replicas of
// this one made. With Config.Held a replica that has less on disk is quarantined, as
// long as it does not take part yet. It does not block.
func (e *Engine) Remind(known []replica.Acked) {
	e.mu.Lock()
	for _, a := range known {
		e.ownAcked, _ = replica.MergeAcked(e.ownAcked, a)
	}
	e.mu.Unlock()
	for _, g := range e.allGroups() {
		g.postOwnAcked(known)
	}
}

// checkFreshReplica says that a replica may begin with nothing. It may not if another node knows that it has acknowledged something: the data folder
// was made, or copied, before that, and the replica would vote without what it had.
func (e *Engine) checkFreshReplica(g *group, fresh bool) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	i := slices.IndexFunc(e.ownAcked, func(a replica.Acked) bool { return a.Replica == g.replica && a.Index > 0 })
	if !fresh || i < 0 {
		return nil
	}
	a := e.ownAcked[i]
	return fmt.Errorf("%w: it had entries up to %d in term %d on disk, and the folder knows nothing of it", ErrRolledBack, a.Index, a.Term)
}

func (g *group) postOwnAcked(known []replica.Acked) {
	for _, a := range known {
		if a.Replica == g.replica {
			g.post(func(in *groupInput) { in.ownAcked = append(in.ownAcked, a) })
		}
	}
}

// Admit lets replicas take part that were held, see Config.Held: all nodes were asked
// that can be reached. It does not block.
func (e *Engine) Admit() {
	e.admitted.Store(true)
	for _, g := range e.allGroups() {
		g.post(func(in *groupInput) { in.admit = true })
	}
}

// sendStartupChecks tells a group that has just been added what the engine was told before.
func (e *Engine) sendStartupChecks(g *group) {
	e.mu.Lock()
	known := slices.Clone(e.ownAcked)
	e.mu.Unlock()
	g.postOwnAcked(known)
	if e.admitted.Load() {
		g.post(func(in *groupInput) { in.admit = true })
	}
}

// runStartupChecks has a held replica compare what it has with what it is said to have had.
func (d *raftDriver) runStartupChecks(g *group, in *groupInput) error {
	for _, a := range in.ownAcked {
		if err := g.core.Reminded(a); err != nil {
			return err
		}
	}
	for _, a := range in.committedTerms {
		if err := g.core.Compare(a); err != nil {
			return err
		}
	}
	if in.admit {
		g.core.Admit()
	}
	return nil
}

// persistAcked has written what is new since the last time.
func (e *Engine) persistAcked() {
	for _, g := range e.allGroups() {
		s := g.status.Load()
		if s.Alone || g.failure.Load() != nil {
			continue
		}
		if s.Commit != g.persistedCommit {
			g.persistedCommit = s.Commit
			g.post(func(in *groupInput) { in.persistCommit = true })
		}
		if !slices.Equal(s.Acked, g.persistedAcked) {
			g.persistedAcked = s.Acked
			e.writer.enqueueSynced(func(b *storage.LogBatch) { b.PutNode(ackedKey(g.id), AppendAcked(nil, s.Acked)) }, nil)
		}
	}
}

// persistAckedAtStop writes at a clean end what keepAcked has not. The loops have ended.
func (e *Engine) persistAckedAtStop(groups []*group) error {
	batch, changed := e.cfg.Log.NewBatch(), false
	for _, g := range groups {
		if g.core == nil || g.failure.Load() != nil || g.core.Alone() {
			continue
		}
		if list := g.core.Status().Acked; !slices.Equal(list, g.persistedAcked) {
			batch.PutNode(ackedKey(g.id), AppendAcked(nil, list))
			changed = true
		}
	}
	if !changed {
		batch.Discard()
		return nil
	}
	return batch.Commit(true)
}
