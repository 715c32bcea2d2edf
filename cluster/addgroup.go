package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/waystation/waystation/cluster/entrycache"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// AddGroup starts this node's replica of group g, with sm as its state machine. An existing replica
// resumes from its log and state. A new replica creates the group as its only voter: its record is
// synced first, and it leads as soon as the engine runs. AddGroup blocks on the disk.
//
// If log and state are inconsistent or damaged, the error is ErrQuarantined. The group is then
// registered but stopped: its Status has the reason, and RemoveGroup deletes it so that a new
// replica can replace it.
func (e *Engine) AddGroup(g storage.RaftGroupID, id storage.ReplicaID, sm StateMachine) error {
	return e.addGroup(g, id, sm, false)
}

// JoinGroup is AddGroup for a new replica of an existing group. The replica starts empty and does
// not vote until its leader has sent it a snapshot. The leader does so after a configuration change
// has added the replica as a learner. The data of a removed replica of the group is deleted first;
// sm must be unused. Like AddGroup, JoinGroup may be called again after a restart.
func (e *Engine) JoinGroup(g storage.RaftGroupID, id storage.ReplicaID, sm StateMachine) error {
	return e.addGroup(g, id, sm, true)
}

func (e *Engine) addGroup(g storage.RaftGroupID, id storage.ReplicaID, sm StateMachine, join bool) error {
	e.addMu.RLock()
	defer e.addMu.RUnlock()
	gr, err := e.prepare(g, id, sm, join)
	if err != nil && !errors.Is(err, ErrQuarantined) {
		return fmt.Errorf("add group %d: %w", g, err)
	}
	if err := e.register(gr); err != nil {
		return fmt.Errorf("add group %d: %w", g, err)
	}
	if err != nil {
		gr.fail(err)
		return fmt.Errorf("add group %d: %w", g, err)
	}
	e.sendStartupChecks(gr)
	gr.post(func(in *groupInput) { in.campaign = gr.status.Load().SoleVoter })
	e.truncator.timed.arm()
	e.scrubber.wake()
	e.collector.wake()
	if gr.sizes.retained() > e.cfg.GroupLogBytes {
		e.truncator.wake()
	}
	return nil
}

// prepare builds a group that is not running yet. With ErrQuarantined it returns the group too, so
// that the caller can register it as stopped.
func (e *Engine) prepare(g storage.RaftGroupID, id storage.ReplicaID, sm StateMachine, join bool) (*raftGroup, error) {
	if e.group(g) != nil {
		return nil, errAlreadyRunning
	}
	gr := &raftGroup{engine: e, id: g, replica: id, sm: sm, cache: entrycache.New(e.cfg.FollowerCacheBytes), applyTimer: applyTimer{origin: time.Now()}}
	gr.applier = newApplier(gr)
	gr.status.Store(&publishedStatus{})
	start, err := e.reconcile(gr, join)
	if err != nil {
		return gr, quarantineIfCorrupt(err)
	}
	if err := e.checkFreshReplica(gr, start.Fresh && join); err != nil {
		return gr, err
	}
	if err := gr.checkDetached(); err != nil {
		return gr, quarantineIfCorrupt(err)
	}
	gr.applied.Store(start.Applied)
	gr.conf = start.Conf
	if gr.appliedPos, err = e.appliedPosition(g, start); err != nil {
		return gr, quarantineIfCorrupt(err)
	}
	gr.sizes.init(start.Truncated.Index+1, start.Applied, e.cfg.Log.Bytes(g), max(1, min(e.cfg.GroupLogBytes/16, e.cfg.SettledLogBytes/64)))
	c := e.coreConfig(gr, start)
	if c.Acked, err = StoredAcked(e.cfg.Log, g); err != nil {
		return nil, err
	}
	if gr.core, err = replica.New(c); err != nil {
		return nil, err
	}
	gr.persistedAcked, gr.persistedCommit = c.Acked, start.HardState.Commit
	gr.publishStatus(true)
	return gr, nil
}

// reconcile determines the point from which a replica can start, and brings log and state to that
// point.
func (e *Engine) reconcile(gr *raftGroup, join bool) (replica.Start, error) {
	found, err := readStored(e.cfg.Log, gr.id, gr.sm.Applied)
	if found.Recorded && gr.replica < found.Replica { // the stored data, damaged or not, belongs to a newer replica
		return replica.Reconcile(gr.replica, found)
	}
	if err != nil {
		return replica.Start{}, err
	}
	found.Join = join
	why, err := storedQuarantine(e.cfg.Log, gr.id, gr.replica)
	if err != nil { // the caller quarantines the replica if the record is damaged
		return replica.Start{}, err
	}
	if why != "" {
		return replica.Start{}, fmt.Errorf("%w before: %s", ErrQuarantined, why)
	}
	start, err := replica.Reconcile(gr.replica, found)
	if err != nil {
		return start, err
	}
	if start.Fresh && found.Recorded {
		if err := e.deleteReplicaData(gr); err != nil {
			return start, err
		}
	}
	return start, e.persistStart(gr, start)
}

// appliedPosition returns the index and term of the last applied entry.
func (e *Engine) appliedPosition(g storage.RaftGroupID, s replica.Start) (storage.LogPosition, error) {
	if s.Applied == s.Truncated.Index {
		return s.Truncated, nil
	}
	term, err := e.cfg.Log.Term(g, s.Applied)
	return storage.LogPosition{Index: s.Applied, Term: term}, err
}

func (e *Engine) coreConfig(g *raftGroup, start replica.Start) replica.Config {
	c := replica.DefaultConfig()
	c.Group, c.ID = g.id, g.replica
	c.Start, c.Log, c.Cache = start, e.cfg.Log, g.cache
	c.ElectionTicks, c.HeartbeatTicks = e.cfg.ElectionTicks, e.cfg.HeartbeatTicks
	c.HoldAtStart, c.StartedAt = e.cfg.HoldAtStart, uint64(max(0, e.cfg.Clock()/1000))
	c.DelayCommits = e.cfg.ReadOnFollowers == nil || !e.cfg.ReadOnFollowers(g.id)
	c.Window = func(r storage.ReplicaID) int64 { return e.links.Window(g.id, r) }
	c.Logger = raftLogger{log: e.cfg.Logger.With("group", g.id)}
	return c
}

// readStored reads the metadata that log and state hold about a group.
func readStored(log *raftlog.Log, g storage.RaftGroupID, applied func() (uint64, []byte, error)) (replica.StoredState, error) {
	r, recorded, err := storedRecord(log, g)
	if err != nil {
		return replica.StoredState{}, err
	}
	f := replica.StoredState{Recorded: recorded, Replica: r.Replica, Tombstone: recorded && r.State != storage.ReplicaLive, Truncated: r.Truncated}
	if err := log.Damaged(g); err != nil {
		return f, err
	}
	if f.HardState, err = log.HardState(g); err != nil {
		return f, err
	}
	if _, f.Last.Index = log.Bounds(g); f.Last.Index > 0 {
		if f.Last.Term, err = log.Term(g, f.Last.Index); err != nil {
			return f, err
		}
	}
	if f.InstallMarker, err = installMarker(log, g, f.Replica); err != nil {
		return f, err
	}
	if f.Terms, err = raftlog.ParseNodeRecord(log, termsKey(g), replica.ParseTerms); err != nil {
		return f, err
	}
	if f.Applied, f.Conf, err = applied(); err != nil {
		return f, fmt.Errorf("read applied index: %w", err)
	}
	return f, nil
}

// storedRecord returns the record of this node's most recent replica of group g, if the node has ever had such a replica.
func storedRecord(log *raftlog.Log, g storage.RaftGroupID) (r storage.ReplicaRecord, found bool, err error) {
	records, err := log.Replicas()
	if err != nil {
		return r, false, fmt.Errorf("read replica records: %w", err)
	}
	for _, r := range records {
		if r.Group == g {
			return r, true, nil
		}
	}
	return r, false, nil
}

// groupKey returns the key under which this node stores a record about group g.
func groupKey(prefix string, g storage.RaftGroupID) []byte {
	return binary.BigEndian.AppendUint32([]byte(prefix), uint32(g))
}

// termsKey is the log key of a group's replica.Terms.
func termsKey(g storage.RaftGroupID) []byte { return groupKey("terms/", g) }

// installMarker returns the position of a snapshot whose install was interrupted, or zero.
func installMarker(log *raftlog.Log, g storage.RaftGroupID, id storage.ReplicaID) (storage.LogPosition, error) {
	all, err := log.InstallMarkers()
	for _, i := range all {
		if i.Group == g && i.Replica == id {
			return i.To, err
		}
	}
	return storage.LogPosition{}, err
}

// persistStart syncs the records that must be on disk before a replica runs: the creation record of
// a new replica, which may vote from then on, or the end of an interrupted snapshot install.
func (e *Engine) persistStart(gr *raftGroup, s replica.Start) error {
	if err := e.dropStaged(gr); err != nil {
		return err
	}
	batch := e.cfg.Log.NewBatch()
	switch {
	case s.Fresh:
		batch.PutReplica(storage.ReplicaRecord{Group: gr.id, Replica: gr.replica, State: storage.ReplicaLive, Truncated: s.Truncated})
		batch.SetHardState(gr.id, s.HardState)
	case s.RedoInstallLog:
		batch.Reset(gr.id, s.Truncated, s.HardState)
	case s.DropInstallMarker:
		batch.DropInstallMarker(gr.id)
	default:
		batch.Discard()
		return nil
	}
	if err := batch.Commit(true); err != nil {
		return e.fatalIfSyncFailed(fmt.Errorf("record replica %d: %w", gr.replica, err))
	}
	return nil
}
