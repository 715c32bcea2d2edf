package meta

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/storage"
)

// Store is the cluster.StateMachine of the meta group (raft group 0). View and Leading may be
// called from any goroutine.
type Store struct {
	state *storage.State
	view  atomic.Pointer[View]

	mu          sync.Mutex
	term        uint64 // the term in which this node leads, or 0
	termChanged chan struct{}
	viewChanged chan struct{} // closed when the next view is published
	watchers    []func(*View)
}

// Open loads meta's state. It returns a *storage.CorruptError for an unreadable record.
func Open(state *storage.State) (*Store, error) {
	s := &Store{state: state, termChanged: make(chan struct{}), viewChanged: make(chan struct{})}
	if _, err := readApplied(state); err != nil {
		return nil, fmt.Errorf("open meta: %w", err)
	}
	if err := s.Installed(); err != nil {
		return nil, err
	}
	return s, nil
}

// View returns the currently applied state. After a restart the view may lack changes that were
// acknowledged earlier; it has them all once this node leads.
func (s *Store) View() *View { return s.view.Load() }

// Watch calls f with the current view before it returns, and then with every new view. The later
// calls run on the apply loop, so f must return quickly.
func (s *Store) Watch(f func(*View)) {
	s.mu.Lock()
	s.watchers = append(s.watchers, f)
	s.mu.Unlock()
	f(s.View())
}

// Leading returns the term in which this node leads the meta group, 0 if it
// does not, and a channel that is closed when that changes.
func (s *Store) Leading() (term uint64, changed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.term, s.termChanged
}

// Applied implements cluster.StateMachine.
func (s *Store) Applied() (uint64, []byte, error) { return s.AppliedIn(s.state) }

// AppliedIn implements cluster.StateMachine.
func (s *Store) AppliedIn(r storage.Reader) (uint64, []byte, error) {
	applied, err := readApplied(r)
	if err != nil {
		return 0, nil, err
	}
	conf, err := readConf(r)
	return applied, conf, err
}

// ApplyConf implements cluster.StateMachine.
func (s *Store) ApplyConf(e storage.Entry, conf []byte) error {
	return s.commit(e.Index, []Record{{tablePrefix(tableConf), append([]byte{}, conf...)}}) // never pass nil, because a nil value deletes the record
}

// commit stores an entry's records and the new applied index.
func (s *Store) commit(index uint64, records []Record) error {
	b := s.state.NewBatch()
	for _, r := range append(records, appliedRecord(index)) {
		if r.Value == nil {
			b.Delete(r.Key)
			continue
		}
		b.Set(r.Key, r.Value)
	}
	if err := b.Commit(); err != nil {
		return fmt.Errorf("apply meta entry %d: %w", index, err)
	}
	return nil
}

// KeyRange implements cluster.StateMachine. Meta's keys sort after all other keys.
func (s *Store) KeyRange() (lower, upper []byte) { return []byte{0xff, 0xff}, []byte{0xff, 0xff, 0xff} }

// Installed implements cluster.StateMachine.
func (s *Store) Installed() error {
	v, err := readView(s.state)
	if err != nil {
		return fmt.Errorf("open meta: %w", err)
	}
	s.publish(v)
	return nil
}

// Apply implements cluster.StateMachine. The result is a Result, or nil for
// an entry that opens a term.
func (s *Store) Apply(e storage.Entry) (any, error) {
	out := ApplyEffects{View: s.View()}
	var result any
	if len(e.Data) > 0 {
		var err error
		if out, err = s.computeOutcome(e); err != nil {
			return nil, err
		}
		result = out.Result
	}
	if err := s.commit(e.Index, out.Records); err != nil {
		return nil, err
	}
	if old := s.View(); old != out.View {
		s.publish(out.View)
	}
	return result, nil
}

// ApplyToView applies an entry to the view only, and does not write the state. Apply must not be
// called on this Store afterwards.
func (s *Store) ApplyToView(e storage.Entry) error {
	if len(e.Data) == 0 {
		return nil
	}
	out, err := s.computeOutcome(e)
	if err == nil {
		s.publish(out.View)
	}
	return err
}

func (s *Store) computeOutcome(e storage.Entry) (ApplyEffects, error) {
	env, body, err := envelope.Parse(e.Data)
	if err != nil {
		return ApplyEffects{}, fmt.Errorf("apply meta entry %d: %w", e.Index, err)
	}
	if env.Term != e.Term {
		// The entry was appended in a different term than it was proposed in. Its proposer was told
		// that the outcome is unknown, and no longer waits for it.
		return refused(s.View(), ErrWrongTerm), nil
	}
	c, err := decodeCommand(env.Kind, body)
	if err != nil {
		return ApplyEffects{}, fmt.Errorf("apply meta entry %d: %w", e.Index, err)
	}
	return Apply(s.View(), c, ApplyContext{TimeMs: env.TimeMs, State: s.state}, s.producerEpoch)
}

func (s *Store) publish(v *View) {
	s.view.Store(v)
	s.mu.Lock()
	watchers := s.watchers
	close(s.viewChanged)
	s.viewChanged = make(chan struct{})
	s.mu.Unlock()
	for _, f := range watchers {
		f(v)
	}
}

// Await blocks until the view satisfies ok, or until ctx ends.
func (s *Store) Await(ctx context.Context, ok func(*View) bool) {
	for {
		s.mu.Lock()
		changed := s.viewChanged // read before the view, so that no later change is missed
		s.mu.Unlock()
		if ok(s.View()) || !cadence.Receive(ctx, changed) {
			return
		}
	}
}

// Spill implements cluster.StateMachine: the state refers to no entry.
func (s *Store) Spill(upTo uint64, _ int, _ func(uint64) ([]byte, error)) (uint64, int, error) {
	return upTo, 0, nil
}

// SpilledView implements cluster.StateMachine.
func (s *Store) SpilledView(r storage.Reader, _ func(uint64) ([]byte, error)) storage.Reader {
	return r
}

// SpillableIndex implements cluster.StateMachine.
func (s *Store) SpillableIndex(upTo uint64, _ bool) (uint64, error) { return upTo, nil }

// Durable implements cluster.StateMachine.
func (s *Store) Durable(r storage.Reader, upTo uint64) (bool, error) {
	applied, err := readApplied(r)
	return applied >= upTo, err
}

// LeaderStart implements cluster.StateMachine.
func (s *Store) LeaderStart(term uint64) { s.setLeaderTerm(term) }

// LeaderStop implements cluster.StateMachine.
func (s *Store) LeaderStop(uint64) { s.setLeaderTerm(0) }

func (s *Store) setLeaderTerm(term uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.term = term
	close(s.termChanged)
	s.termChanged = make(chan struct{})
}

func (s *Store) producerEpoch(name string) (uint64, error) {
	epoch, found, err := readValue(s.state, producerKey(name), "producer", (*decoder).Uint64)
	if err != nil && !found {
		return 0, fmt.Errorf("read producer: %w", err)
	}
	return epoch, err
}
