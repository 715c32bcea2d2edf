package backup

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/storage"
)

// ErrPartitionCount means that a backup cannot be divided into that many partitions.
var ErrPartitionCount = errors.New("invalid number of partitions")

// doubledTo returns the layout with count partitions that doublings lead to. If count is 0, it returns l.
func doubledTo(l partition.Layout, count int) (partition.Layout, error) {
	var valid []string
	for next := l; next.Count() <= partition.MaxCount; next = next.Doubled() {
		if count == 0 || count == next.Count() {
			return next, nil
		}
		valid = append(valid, strconv.Itoa(next.Count()))
	}
	return l, fmt.Errorf("--partitions %d: %w: the backup has %d, which can only be doubled: want one of %s",
		count, ErrPartitionCount, l.Count(), strings.Join(valid, ", "))
}

// newPartitions are the partitions in the state of a data folder that is being built. All their payloads are spilled, and they have
// no replicas yet. A restore or a recovery adds whichever partitions it has, and divide turns them into those of one layout.
type newPartitions struct {
	*dataStores
	layout   partition.Layout
	hashSeed uint64
	at       map[partition.ID]storage.LogPosition // where each partition's log continues
}

// divide replaces each partition that is retired or sealed by its heirs. An heir that is there already has newer records, and stays.
func (n *newPartitions) divide() error {
	for id := range n.at {
		seal, err := repository.Split{Parent: id}.SealIndex(applied.Reader(n.state))
		if err != nil {
			return err
		}
		if seal != 0 {
			n.layout = including(n.layout, n.layout.Children(id)[0])
		}
	}
	for id := range n.layout.NextParent() { // a child has a higher id than its parent
		if _, ok := n.at[id]; !ok {
			continue
		}
		if err := n.split(id); err != nil {
			return fmt.Errorf("split %s: %w", groupName(n.layout, meta.RaftGroupOf(id)), err)
		}
	}
	return nil
}

func (n *newPartitions) split(parent partition.ID) (err error) {
	if err := n.raiseLevel(parent); err != nil {
		return err
	}
	var stages [2]*storage.Stage
	children := n.layout.Children(parent)
	for half, child := range children {
		if _, newer := n.at[child]; !newer {
			if stages[half], err = n.state.NewStage(meta.RaftGroupOf(child)); err != nil {
				return err
			}
			defer stages[half].Discard() //nolint:errcheck // it fails once the stage is installed
		}
	}
	if err := n.fillStages(parent, stages); err != nil {
		return err
	}
	for half, child := range children {
		if stages[half] != nil {
			if err := n.installRecords(meta.RaftGroupOf(child), stages[half]); err != nil {
				return err
			}
			n.at[child] = n.at[parent]
		}
	}
	delete(n.at, parent)
	nothing, err := n.state.NewStage(meta.RaftGroupOf(parent))
	if err != nil {
		return err
	}
	return n.installRecords(meta.RaftGroupOf(parent), nothing)
}

func (n *newPartitions) fillStages(parent partition.ID, stages [2]*storage.Stage) error {
	snapshot := n.state.SnapshotRange(repository.KeyRange(parent))
	cursor := snapshot.NewCursor()
	split := repository.Split{Layout: n.layout, Parent: parent, HashSeed: n.hashSeed}
	err := split.Divide(&repository.SpilledView{Partition: parent, State: applied.Reader(cursor)}, func(half int, key, value []byte) error {
		if stages[half] == nil {
			return nil
		}
		return stages[half].Add(key, value)
	})
	cursor.Close()
	return errors.Join(err, snapshot.Close())
}

// raiseLevel brings a partition to the feature level of splits. It applies the entry that an upgrade would, because some levels
// convert records. The entry has the partition's own time, so that nothing expires.
func (n *newPartitions) raiseLevel(id partition.ID) error {
	m, err := repository.New(id, applied.Reader(n.state), repository.Options{})
	if err != nil {
		return err
	}
	c, at := m.Config(), n.at[id]
	if c.Version == 0 || c.FeatureLevel >= feature.Splits { // without a version, the partition has no records yet
		return nil
	}
	c.Version, c.FeatureLevel = c.Version+1, feature.Splits
	var b repository.EntryBuilder
	b.Reset(nil)
	b.AddConfigure(&c)
	entry := b.Bytes()
	envelope.Envelope{Version: envelope.Version1, Term: at.Term, TimeMs: m.LogTime()}.Put(entry)
	at.Index++
	n.at[id] = at
	var effects repository.Effects
	if err := m.Apply(at.Index, at.Term, entry, &effects); err != nil {
		return err
	}
	return applied.Commit(n.state, &effects)
}

// createReplicas makes the divided partitions, and then meta, live replicas.
func (n *newPartitions) createReplicas(made *meta.RebootstrapResult, metaAt storage.LogPosition) error {
	for _, g := range made.Cluster.LiveGroups()[1:] {
		if err := n.putReplica(storage.ReplicaRecord{Group: g, Replica: made.Replicas[g], Truncated: n.at[meta.PartitionOf(g)]}); err != nil {
			return err
		}
	}
	return n.putMeta(made, metaAt)
}

// markSplits makes versions that know no splits refuse a data folder that has some.
func markSplits(dataDir string, l partition.Layout) error {
	if l.Splits == 0 {
		return nil
	}
	return storage.RaiseStateFormat(nil, filepath.Join(dataDir, stateDir), storage.StateFormatOf(feature.Splits))
}
