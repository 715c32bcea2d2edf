package cluster

import (
	"fmt"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// StoredReplica describes a replica as it is stored in a data folder on which no engine runs.
type StoredReplica struct {
	Group   storage.RaftGroupID
	Replica storage.ReplicaID
	// Applied is the last entry applied to the state. Commit is the last entry that this replica
	// knows to be committed.
	Applied, Commit uint64
	// The log holds the entries in (Truncated, Last]. Those after Commit may have been committed
	// without this replica's knowledge.
	Truncated, Last storage.LogPosition
	Term            uint64
	// Conf is the configuration as of Commit.
	Conf replica.Conf
	// TimeMs is the log time of the last entry that has one, in milliseconds since the Unix epoch,
	// or 0. It is roughly when this replica last heard from its leader.
	TimeMs int64
	// Quarantined is the reason why the replica was quarantined, or "". The records of a
	// quarantined replica may be damaged.
	Quarantined string
}

// FindStoredReplica describes the stored replica of group g. applied reads the state's applied
// index and configuration. FindStoredReplica writes nothing. It returns ErrNoGroup if there is no
// replica or the replica is still empty, and ErrQuarantined if its data cannot be trusted.
func FindStoredReplica(log *raftlog.Log, g storage.RaftGroupID, applied func() (uint64, []byte, error)) (StoredReplica, error) {
	f, err := readStored(log, g, applied)
	if err != nil {
		return StoredReplica{}, fmt.Errorf("copy of group %d: %w", g, quarantineIfCorrupt(err))
	}
	if !f.Recorded || f.Tombstone {
		return StoredReplica{}, fmt.Errorf("copy of group %d: %w", g, ErrNoGroup)
	}
	s, err := replica.Reconcile(f.Replica, f)
	if err != nil {
		return StoredReplica{}, fmt.Errorf("copy of group %d: %w", g, err)
	}
	if s.Conf.Empty() {
		return StoredReplica{}, fmt.Errorf("copy of group %d: the replica is still empty: %w", g, ErrNoGroup)
	}
	why, err := storedQuarantine(log, g, f.Replica)
	if err != nil {
		return StoredReplica{}, fmt.Errorf("copy of group %d: %w", g, quarantineIfCorrupt(err))
	}
	c := StoredReplica{
		Quarantined: why, Group: g, Replica: f.Replica, Applied: s.Applied, Commit: s.HardState.Commit, Truncated: s.Truncated, Last: s.Last,
		Term: max(s.HardState.Term, s.Last.Term), Conf: s.Conf,
	}
	if c.Last.Index < c.Truncated.Index {
		c.Last = c.Truncated
	}
	if c.TimeMs, err = c.lastTime(log); err != nil {
		return StoredReplica{}, err
	}
	err = c.EachUnapplied(log, c.applyConfChange)
	return c, err
}

// EachUnapplied visits the entries that are not applied yet, committed or not.
func (c StoredReplica) EachUnapplied(log *raftlog.Log, visit func(storage.Entry) error) error {
	for next := c.Applied + 1; next <= c.Last.Index; {
		ents, err := log.Entries(c.Group, next, c.Last.Index+1, replayBytes)
		if err != nil {
			return fmt.Errorf("copy of group %d: %w", c.Group, quarantineIfCorrupt(err))
		}
		for _, e := range ents {
			if err := visit(e); err != nil {
				return err
			}
		}
		next += uint64(len(ents))
	}
	return nil
}

// applyConfChange updates c.Conf if e is a committed configuration change.
func (c *StoredReplica) applyConfChange(e storage.Entry) error {
	if e.Index > c.Commit || !replica.IsConfChange(&e) {
		return nil
	}
	change, err := replica.ConfChange(&e)
	if err != nil {
		return fmt.Errorf("copy of group %d: %w", c.Group, err)
	}
	c.Conf, _ = c.Conf.Next(change) // a refused change leaves Conf as it is
	return nil
}

// BetterThan reports whether c is a better source for a recovery than o. A replica that is not
// quarantined wins; otherwise the more up-to-date log wins.
func (c StoredReplica) BetterThan(o StoredReplica) bool {
	if whole := c.Quarantined == ""; whole != (o.Quarantined == "") {
		return whole
	}
	if c.Last.Term != o.Last.Term {
		return c.Last.Term > o.Last.Term
	}
	return c.Last.Index > o.Last.Index
}

// maxUntimedEntries limits how far lastTime searches backwards.
const maxUntimedEntries = 256

func (c StoredReplica) lastTime(log *raftlog.Log) (int64, error) {
	for i, n := c.Last.Index, 0; i > c.Truncated.Index && n < maxUntimedEntries; i, n = i-1, n+1 {
		ents, err := log.Entries(c.Group, i, i+1, 0)
		if err != nil {
			return 0, fmt.Errorf("copy of group %d: %w", c.Group, quarantineIfCorrupt(err))
		}
		if replica.IsConfChange(&ents[0]) {
			continue
		}
		if env, _, err := envelope.Parse(ents[0].Data); err == nil {
			return env.TimeMs, nil
		}
	}
	return 0, nil
}

// Replay reads the log in steps of replayBytes, and spills in steps of replaySpillBytes.
const (
	replayBytes      = 4 << 20
	replaySpillBytes = 64 << 20
)

// Replay applies all unapplied entries of c's log, committed or not, to sm, whose state must be a
// copy of c's. It then spills all payloads that the state refers to, so that the state no longer
// needs the log. Configuration changes only advance the applied index. Replay blocks on the disk.
func (c StoredReplica) Replay(log *raftlog.Log, sm StateMachine) error {
	err := c.EachUnapplied(log, func(e storage.Entry) error {
		if err := catchPanic(func() error { return c.replayOne(e, sm) }); err != nil {
			return fmt.Errorf("replay group %d: apply entry %d: %w", c.Group, e.Index, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	read := func(index uint64) ([]byte, error) {
		ents, err := log.Entries(c.Group, index, index+1, 0)
		if err != nil {
			return nil, err
		}
		return ents[0].Data, nil
	}
	for {
		reached, _, err := sm.Spill(c.Last.Index, replaySpillBytes, read)
		if err != nil {
			return fmt.Errorf("replay group %d: spill: %w", c.Group, quarantineIfCorrupt(err))
		}
		if reached >= c.Last.Index {
			return c.spillDetached(log, sm)
		}
	}
}

// spillDetached spills all detached entries of sm, whose files are in the given log.
func (c StoredReplica) spillDetached(log *raftlog.Log, machine StateMachine) error {
	sm, ok := machine.(Detacher)
	if !ok {
		return nil
	}
	read := func(index uint64) ([]byte, error) {
		place, err := placeOf(sm, nil, index)
		if err != nil {
			return nil, err
		}
		return log.ReadDetached(c.Group, index, place, 0, int(place.Size), nil)
	}
	ranges, err := sm.DetachedRanges(nil)
	for _, x := range ranges {
		for s := (detachedSpill{sm, x.First}); s.next <= x.Last && err == nil; {
			_, _, err = s.Spill(x.Last, replaySpillBytes, read)
		}
	}
	if err != nil {
		return fmt.Errorf("replay group %d: spill: %w", c.Group, quarantineIfCorrupt(err))
	}
	return nil
}

func (c StoredReplica) replayOne(e storage.Entry, sm StateMachine) error {
	if replica.IsConfChange(&e) {
		return sm.ApplyConf(e, c.Conf.Marshal())
	}
	_, err := sm.Apply(e)
	return err
}
