package storage

import (
	"bytes"
	"fmt"
	"time"
)

// Stage collects a group's records outside the state, until State.Install replaces the group's
// records with them. Installing a snapshot takes four steps. Each must be durable before the next,
// so that the next start can recover from a crash between any two:
//
//  1. NewStage, Add and Seal. These do not change the state.
//  2. LogBatch.PutInstallMarker, committed with sync.
//  3. State.Install, while the group applies no entries.
//  4. LogBatch.Reset, committed with sync.
//
// At startup, for each marker in Log.InstallMarkers: if the state's applied index has reached the
// marker's, repeat step 4; otherwise call LogBatch.DropInstallMarker. In both cases, then call
// State.DropStage.
//
// A Stage is not safe for concurrent use.
type Stage struct {
	kv      KVStage
	lastKey []byte
	size    RangeSize
}

// NewStage drops the group's current stage and returns an empty one. The caller must call either
// Discard, or Seal and then Install or DropStage. Only a sealed stage survives a restart.
func (s *State) NewStage(g RaftGroupID) (*Stage, error) {
	kv, err := s.kv.NewStage(g)
	if err != nil {
		return nil, fmt.Errorf("stage group %d: %w", g, err)
	}
	return &Stage{kv: kv}, nil
}

// Add copies a record into the stage, and may block on the disk. It returns ErrOrder unless keys
// ascend.
func (t *Stage) Add(key, value []byte) error {
	if t.size.Keys > 0 && bytes.Compare(key, t.lastKey) <= 0 {
		return fmt.Errorf("stage key %x after %x: %w", key, t.lastKey, ErrOrder)
	}
	if err := t.kv.Add(key, value); err != nil {
		return fmt.Errorf("stage key %x: %w", key, err)
	}
	t.lastKey = append(t.lastKey[:0], key...)
	t.size.add(key, value)
	return nil
}

// Bytes returns the total length of the keys and values added.
func (t *Stage) Bytes() uint64 { return t.size.Bytes }

// Seal blocks until the stage is durable. No records can be added afterwards.
func (t *Stage) Seal() error {
	if err := t.kv.Seal(); err != nil {
		return fmt.Errorf("seal stage: %w", err)
	}
	return nil
}

// Discard drops the stage, sealed or not. It returns ErrClosed if the stage was already replaced or
// dropped.
func (t *Stage) Discard() error {
	if err := t.kv.Discard(); err != nil {
		return fmt.Errorf("discard stage: %w", err)
	}
	return nil
}

// DiscardInSteps is Discard for a stage that may hold gigabytes. It frees the files of an unsealed
// stage in small steps, and calls after as CleanupPacer.AfterRemoval is called. Once after has
// returned false, the rest is freed at once.
func (t *Stage) DiscardInSteps(after func(bytes int64, took time.Duration) bool) error {
	if kv, ok := t.kv.(*pebbleStage); ok {
		kv.removeTables(after)
	}
	return t.Discard()
}

// Install atomically replaces all keys in [lower, upper) with the group's sealed stage, and drops
// the stage. It blocks until the change is durable. The range must not be written during the call;
// other ranges stay usable. A crash leaves the old or the new content, never a mixture.
//
// It returns ErrNotFound without a sealed stage, and ErrRange if the stage has keys outside the
// range. ErrCorrupt means that the state is damaged at a boundary of the range; the state is then
// unchanged.
func (s *State) Install(g RaftGroupID, lower, upper []byte) error {
	defer s.noteReplaced(lower, upper)
	err := s.drain(lower, upper)
	if err == nil {
		err = s.kv.Install(g, lower, upper)
	}
	if err != nil {
		return fmt.Errorf("install stage of group %d: %w", g, err)
	}
	s.invalidateIters(lower, upper)
	return nil
}

// Staged reports whether the group has a sealed stage, possibly from before a restart.
func (s *State) Staged(g RaftGroupID) bool { return s.kv.Staged(g) }

// DropStage drops the group's stage, sealed or not, if there is one.
func (s *State) DropStage(g RaftGroupID) error {
	if err := s.kv.DropStage(g); err != nil {
		return fmt.Errorf("drop stage of group %d: %w", g, err)
	}
	return nil
}
