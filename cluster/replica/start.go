package replica

import (
	"fmt"

	"github.com/waystation/waystation/internal/invariant"
	"github.com/waystation/waystation/storage"
)

// InitialPosition returns the position after which the log of a new group starts. It is not zero,
// so that a joining replica, whose empty log starts at zero, is never mistaken for one that is up
// to date and always gets a snapshot.
func InitialPosition() storage.LogPosition { return storage.LogPosition{Index: 5, Term: 5} }

// StoredState is the metadata of one replica that is read from disk at startup.
type StoredState struct {
	// Recorded is set if a creation record exists. Replica, Tombstone and Truncated come from that
	// record.
	Recorded  bool
	Replica   storage.ReplicaID
	Tombstone bool
	Truncated storage.LogPosition
	// HardState is the last hard state written, or zero.
	HardState storage.HardState
	// Last is the last entry of the log, or Truncated if the log is empty.
	Last storage.LogPosition
	// Applied is the state's applied index, or 0. Conf is the state's configuration as encoded by
	// Conf.Marshal, or empty if it never changed.
	Applied uint64
	Conf    []byte
	// InstallMarker is the marker of an interrupted snapshot install, or zero.
	InstallMarker storage.LogPosition
	// Terms is the last AppendJob.Terms written, or nil.
	Terms Terms
	// Join marks a new replica of an existing group, which starts empty and waits for a snapshot.
	// It is ignored once the replica is recorded.
	Join bool
}

// Start is the state from which a replica starts.
type Start struct {
	// Fresh means that the creation record and HardState must be synced before the replica runs.
	// The data of a removed replica must be deleted first.
	Fresh bool
	// RedoInstallLog means that a snapshot was installed in the state but not in the log. InstallLog must be
	// repeated, with Truncated and HardState, before the replica runs.
	RedoInstallLog bool
	// DropInstallMarker means that a snapshot was not installed, and its marker must be removed. Staged data is
	// deleted in any case.
	DropInstallMarker bool
	Truncated         storage.LogPosition
	HardState         storage.HardState
	Last              storage.LogPosition
	Applied           uint64
	Conf              Conf
	Terms             Terms
}

// Reconcile decides whether replica id can start from f, and from which point. It returns
// ErrQuarantined if log and state are inconsistent: the replica may have lost votes or acknowledged
// entries.
func Reconcile(id storage.ReplicaID, f StoredState) (Start, error) {
	if f.Recorded && f.Tombstone {
		if !f.Join || id <= f.Replica {
			return Start{}, fmt.Errorf("start replica %d: %w", id, ErrTombstone)
		}
		// A removed replica was here. The caller deletes its data before it records the new one.
		f = StoredState{Join: true}
	}
	if !f.Recorded {
		return startFresh(id, f)
	}
	if id < f.Replica {
		// Replica ids only grow, so the caller's placement map is older than this disk. Reporting
		// the stored replica as damaged would get it deleted.
		return Start{}, fmt.Errorf("start replica %d: replica %d has replaced it: %w", id, f.Replica, ErrTombstone)
	}
	if f.Replica != id {
		return Start{}, fmt.Errorf("start replica %d: the log belongs to replica %d: %w", id, f.Replica, ErrQuarantined)
	}
	s := Start{DropInstallMarker: f.InstallMarker.Index != 0}
	if s.DropInstallMarker && f.Applied >= f.InstallMarker.Index {
		s.RedoInstallLog, s.DropInstallMarker = true, false
		f = afterInstall(f)
	}
	applied := f.Applied
	if applied == 0 && f.Truncated == InitialPosition() {
		applied = f.Truncated.Index
	}
	conf, err := ParseConf(f.Conf)
	if err != nil {
		return Start{}, fmt.Errorf("start replica %d: %w: %w", id, err, ErrQuarantined)
	}
	if len(f.Conf) == 0 && f.Truncated.Index != 0 {
		conf = SoleVoter(id) // the group was created here and never changed
	}
	if why := describeGap(f, applied); why != "" {
		if invariant.Broken(invariant.Reset) {
			s = plantedReset(f, applied)
			s.Conf = conf
			return s, nil
		}
		return Start{}, fmt.Errorf("start replica %d: %s: %w", id, why, ErrQuarantined)
	}
	s.Truncated, s.HardState, s.Last, s.Applied, s.Conf = f.Truncated, f.HardState, f.Last, applied, conf
	s.Terms = f.Terms.forLogEnding(f.Last)
	// The commit index is written lazily and may be behind the state's applied index. Raft panics
	// if more is applied than committed.
	if !invariant.Broken(invariant.CommitBehind) {
		s.HardState.Commit = max(s.HardState.Commit, applied)
	}
	return s, nil
}

// afterInstall returns f as it will be once the log is reset to the snapshot. Raising the term and
// clearing the vote is safe: if the hard state of the snapshot's term was not written, the replica
// has neither voted nor acknowledged in that term.
func afterInstall(f StoredState) StoredState {
	f.Truncated, f.Last = f.InstallMarker, f.InstallMarker
	f.HardState.Commit = f.InstallMarker.Index
	if f.HardState.Term < f.InstallMarker.Term {
		f.HardState.Term, f.HardState.Vote = f.InstallMarker.Term, 0
	}
	return f
}

func startFresh(id storage.ReplicaID, f StoredState) (Start, error) {
	if f.Applied != 0 || f.HardState != (storage.HardState{}) || f.Last.Index != 0 {
		return Start{}, fmt.Errorf("start replica: state applied to %d, last entry %d, but no creation record: %w",
			f.Applied, f.Last.Index, ErrQuarantined)
	}
	if f.Join {
		return Start{Fresh: true, Terms: Terms(nil).forLogEnding(storage.LogPosition{})}, nil
	}
	p := InitialPosition()
	return Start{
		Fresh: true, Truncated: p, Last: p, Applied: p.Index, Conf: SoleVoter(id), Terms: Terms(nil).forLogEnding(p),
		HardState: storage.HardState{Term: p.Term, Commit: p.Index},
	}, nil
}

// describeGap describes an inconsistency between log and state, or returns "".
func describeGap(f StoredState, applied uint64) string {
	switch {
	case f.Last.Index < f.Truncated.Index:
		return fmt.Sprintf("the log ends at %d, before it begins at %d", f.Last.Index, f.Truncated.Index+1)
	case applied < f.Truncated.Index:
		return fmt.Sprintf("the state is applied to %d, but the log begins at %d", applied, f.Truncated.Index+1)
	case applied > f.Last.Index:
		return fmt.Sprintf("the state is applied to %d, but the log ends at %d", applied, f.Last.Index)
	case f.HardState.Commit > f.Last.Index:
		return fmt.Sprintf("entries to %d were committed, but the log ends at %d", f.HardState.Commit, f.Last.Index)
	case f.HardState.Term < f.Last.Term:
		return fmt.Sprintf("the recorded term %d is behind the last entry's term %d", f.HardState.Term, f.Last.Term)
	}
	return ""
}
