package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/namespace"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/admin/keys"
	"github.com/waystation/waystation/node/internal/member"
	"github.com/waystation/waystation/storage"
)

// Recover restarts a cluster that has permanently lost its majority, from the data folders of
// stopped nodes. The node of dirs[0] continues as the only voter of every group, in the same
// cluster, and all other nodes are removed. Each group continues from its most complete copy. Data
// that only the lost nodes had acknowledged is lost.
//
// The new databases are built beside the old ones, and replace them only when complete. The old
// databases stay in the data folder. The next call restarts or completes an interrupted recovery.
//
// The partitions in empty restart without data; use this if no readable copy exists. retention is
// the cluster's new packet retention; 0 keeps the old one.
func Recover(dirs []string, empty []uint, retention time.Duration, logger *slog.Logger) (*Plan, error) {
	return withSurvivors(dirs, logger, func(all survivingFolders) (*Plan, error) { return all.recover(empty, retention, logger) })
}

// withSurvivors opens the surviving data folders, calls f, and closes the folders.
func withSurvivors(dirs []string, logger *slog.Logger, f func(survivingFolders) (*Plan, error)) (p *Plan, err error) {
	all, err := openSurvivors(dirs, logger)
	if err == nil {
		p, err = f(all)
		err = cmp.Or(err, all.close())
	}
	if err != nil {
		return nil, fmt.Errorf("recover: %w", err)
	}
	return p, nil
}

func (all survivingFolders) recover(empty []uint, retention time.Duration, logger *slog.Logger) (*Plan, error) {
	p, sources, err := all.plan(empty)
	if err != nil {
		return nil, err
	}
	first := all[0]
	to, err := openStores(filepath.Join(first.dir, recoveringDir), logger)
	if err != nil {
		return nil, err
	}
	r := &recovery{dataStores: to, first: first, sources: sources, retention: retention, logger: logger}
	err = r.build()
	if err = errors.Join(err, to.close()); err != nil {
		return nil, errors.Join(err, os.RemoveAll(filepath.Join(first.dir, recoveringDir)))
	}
	if err := first.closeStores(); err != nil {
		return nil, err
	}
	p.Before = filepath.Join(first.dir, beforeDir+time.Now().UTC().Format("20060102T150405.000Z"))
	if err := markComplete(first.dir, filepath.Base(p.Before)); err != nil {
		return nil, err
	}
	p.Done, p.GivenUp, p.Overdue, p.Keys = true, r.removed, r.overdue, r.keys
	return p, swapDatabases(first.dir, filepath.Base(p.Before))
}

// recovery builds the new databases.
type recovery struct {
	*dataStores
	first   *survivingFolder
	sources []groupSource
	logger  *slog.Logger
	groups  []meta.ConsumerGroup
	removed []Member
	keys    []*waystationv1.Key

	namespaces []meta.Namespace
	collected  map[[2]uint64]bool // the ids and versions in groups and namespaces

	retention time.Duration
	overdue   Overdue
}

// build copies each group's state, applies its log to the end, and moves the group to an index that
// was never used.
func (r *recovery) build() error {
	for g := range r.sources {
		if r.sources[g].empty {
			continue
		}
		if err := r.copyState(storage.RaftGroupID(g)); err != nil {
			return fmt.Errorf("%s: take the copy of %s: %w", r.sources[g].from.dir, groupName(storage.RaftGroupID(g)), err)
		}
	}
	if err := r.replay(); err != nil {
		return err
	}
	made, err := r.rewriteMeta()
	if err != nil {
		return err
	}
	if r.keys, err = keys.Restored(&made); err != nil {
		return err
	}
	for g := range r.sources[1:] {
		if err := r.reposition(storage.RaftGroupID(g)+1, made.Replicas[g+1]); err != nil {
			return fmt.Errorf("move %s: %w", groupName(storage.RaftGroupID(g)+1), err)
		}
	}
	if err := r.putMeta(made, r.newPosition(meta.MetaGroup)); err != nil {
		return err
	}
	b := r.first.membership
	b.Replica, b.Founder = made.Replicas[0], true
	return errors.Join(identity.Save(r.log, r.first.id), member.SaveMembership(r.log, b), r.state.Flush())
}

// newPosition returns the index and term at which a group continues.
func (r *recovery) newPosition(g storage.RaftGroupID) storage.LogPosition {
	c := r.sources[g].copy
	return storage.LogPosition{Index: c.Last.Index + Jump, Term: c.Term + 1}
}

// copyState copies a group's records into the new state, unchanged.
func (r *recovery) copyState(g storage.RaftGroupID) error {
	from := r.sources[g].from.state
	return r.stageRecords(g, from, func(_, v []byte) ([]byte, bool) { return v, true }, func(stage *storage.Stage, lower, upper []byte) error {
		if err := stage.Seal(); err != nil {
			return err
		}
		return r.state.Install(g, lower, upper)
	})
}

// reposition installs a partition as the new replica id at its new position.
func (r *recovery) reposition(g storage.RaftGroupID, id storage.ReplicaID) error {
	at := r.newPosition(g)
	if r.sources[g].empty {
		return r.createEmpty(g, id, at)
	}
	old, failed := newOverdueCounter(r.retention), error(nil)
	change := func(k, v []byte) ([]byte, bool) {
		if failed == nil {
			v, failed = old.CountRecord(k, v)
		}
		return repository.RebaseRecord(k, v, at.Index)
	}
	return r.stageRecords(g, r.state, change, func(stage *storage.Stage, _, _ []byte) error {
		if failed != nil {
			return errors.Join(failed, stage.Discard())
		}
		r.overdue.add(old)
		return r.install(stage, storage.ReplicaRecord{Group: g, Replica: id, Truncated: at})
	})
}

// createEmpty installs a partition that has only its log position.
func (r *recovery) createEmpty(g storage.RaftGroupID, id storage.ReplicaID, at storage.LogPosition) error {
	stage, err := r.state.NewStage(g)
	if err != nil {
		return err
	}
	p := repository.PartitionID(g - 1)
	if err := errors.Join(stage.Add(repository.EmptyPartitionRecord(p, at.Index)), stage.Add(repository.EmptySpillRecord(p, at.Index))); err != nil {
		return errors.Join(err, stage.Discard())
	}
	return r.install(stage, storage.ReplicaRecord{Group: g, Replica: id, Truncated: at})
}

// stageRecords passes each record of a group through change, stages the records that change keeps,
// and then calls end to install them.
func (r *recovery) stageRecords(
	g storage.RaftGroupID, from *storage.State, change func(k, v []byte) ([]byte, bool), end func(stage *storage.Stage, lower, upper []byte) error,
) error {
	lower, upper := keyRange(g)
	snapshot := from.SnapshotRange(lower, upper)
	stage, err := r.state.NewStage(g)
	if err == nil {
		added := error(nil)
		err = snapshot.Scan(lower, upper, func(k, v []byte) bool {
			if v, keep := change(k, v); keep {
				added = stage.Add(k, v)
			}
			return added == nil
		})
		err = errors.Join(err, added)
		if err != nil {
			err = errors.Join(err, stage.Discard())
		}
	}
	if err = errors.Join(err, snapshot.Close()); err != nil {
		return err
	}
	return end(stage, lower, upper)
}

// replay applies the partitions' logs, verifies all payloads, and collects the consumer groups.
func (r *recovery) replay() error {
	c := actors.DefaultConfig()
	c.Partitions, c.HashSeed = int(r.first.membership.Partitions), r.first.membership.HashSeed
	relay, err := actors.NewRelay(c, offlineProposer{}, r.state, r.logger, prometheus.NewRegistry())
	if err != nil {
		return err
	}
	r.collected = map[[2]uint64]bool{}
	for _, p := range relay.Partitions() {
		x := r.sources[p.Group()]
		if x.empty {
			continue
		}
		if err = x.copy.Replay(x.from.log, p); err == nil {
			err = r.checkPartition(p)
		}
		if err != nil {
			err = fmt.Errorf("%s: %w: leave this folder out, if another one has %s, %s", x.from.dir, err, groupName(p.Group()), noCopyRemedy(p.Group()))
			break
		}
	}
	limited, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return errors.Join(err, relay.Stop(limited))
}

// checkPartition reads every payload that a partition refers to, and collects its namespaces and
// consumer groups.
func (r *recovery) checkPartition(p *actors.Partition) error {
	if _, err := p.Check(r.state, func(int) error { return nil }); err != nil {
		return err
	}
	return p.View(func(m *repository.View) error {
		m.Depths(func(g *repository.GroupConfig, _ [repository.Priorities]uint64, _ uint64) {
			if r.isNew(uint32(g.ID), g.Version) {
				r.groups = append(r.groups, meta.ConsumerGroup{ID: uint32(g.ID), Name: g.Name, Version: uint32(g.Version), Settings: g.Append(nil)})
			}
		})
		r.collectNamespaces(m)
		return nil
	})
}

func (r *recovery) collectNamespaces(m *repository.View) {
	var ids []namespace.ID
	m.EachNamespace(func(id namespace.ID, version uint64) {
		if version > 0 && r.isNew(uint32(id), version) {
			ids = append(ids, id)
		}
	})
	for _, id := range ids {
		c, _, _ := m.Namespace(id)
		r.namespaces = append(r.namespaces, meta.Namespace{ID: id, Version: uint32(c.Version), Settings: c.Append(nil)})
	}
}

// isNew reports whether no earlier partition had this version of a group or a namespace. Both take
// their ids from one counter.
func (r *recovery) isNew(id uint32, version uint64) bool {
	key := [2]uint64{uint64(id), version}
	seen := r.collected[key]
	r.collected[key] = true
	return !seen
}

// rewriteMeta computes the meta records of the same cluster with a single node.
func (r *recovery) rewriteMeta() (meta.RebootstrapResult, error) {
	x := r.sources[meta.MetaGroup]
	store, err := meta.Open(r.state)
	if err == nil {
		err = x.copy.Replay(x.from.log, store)
	}
	if err != nil {
		return meta.RebootstrapResult{}, fmt.Errorf("%s: %w", x.from.dir, err)
	}
	var old []meta.Record
	lower, upper := keyRange(meta.MetaGroup)
	err = r.state.Scan(lower, upper, func(k, v []byte) bool {
		old = append(old, meta.Record{Key: slices.Clone(k), Value: slices.Clone(v)})
		return true
	})
	if err != nil {
		return meta.RebootstrapResult{}, err
	}
	node, known := store.View().Node(r.first.id.Node)
	if !known {
		node = meta.Node{ID: r.first.id.Node, Name: r.first.membership.Node, Version: config.Version()}
	}
	node.Features = meta.Supported()
	node.Boot, node.Life = r.first.id.Boot, r.first.id.Life
	r.removed = otherMembers(store.View(), node.ID)
	var gone []string
	for _, n := range r.removed {
		gone = append(gone, n.Name)
	}
	return meta.Rebootstrap(old, meta.RebootstrapOptions{
		Node: node, Applied: r.newPosition(meta.MetaGroup).Index, NowMs: time.Now().UnixMilli(), Groups: r.groups, Namespaces: r.namespaces,
		Why: fmt.Sprintf("recovered on node %s, loss accepted; given up: %s", node.Name, strings.Join(gone, ", ")),
	})
}

// offlineProposer is the actors.Proposer during a recovery. It refuses proposals and log reads: all
// payloads are spilled.
type offlineProposer struct{}

var errOffline = errors.New("nothing is replicated while a data folder is recovered")

// Propose implements actors.Proposer.
func (offlineProposer) Propose(_ storage.RaftGroupID, _ uint64, _ []byte, done func(any, error)) {
	done(nil, errOffline)
}

// ReadIndex implements actors.Proposer.
func (offlineProposer) ReadIndex(_ storage.RaftGroupID, done func(uint64, error)) {
	done(0, errOffline)
}

// ReadAt implements actors.Proposer.
func (offlineProposer) ReadAt(_ storage.RaftGroupID, _ uint64, _, _ int, dst []byte) ([]byte, error) {
	return dst, storage.ErrCompacted
}
