package actorstest

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/messages/envelope"
	"github.com/waystation/waystation/storage"
)

// The errors of proposals: certainly not proposed, and outcome unknown.
var (
	ErrDropped        = errors.New("fake: proposal dropped")
	ErrLeadershipLost = errors.New("fake: leadership lost")
)

// Proposer replaces the raft engine. One goroutine applies the entries to the real partitions, in
// the order in which they were proposed.
type Proposer struct {
	Deposed atomic.Bool // another node leads, and this node does not know

	mu        sync.Mutex
	machines  map[storage.RaftGroupID]StateMachine
	logs      map[storage.RaftGroupID]*fakeLog
	held      map[storage.RaftGroupID]bool // no entries are applied
	allowed   map[storage.RaftGroupID]int  // entries that are applied although held
	drop      int                          // the number of proposals still to drop
	clock     func() int64                 // log time, ms
	proposals uint64
	jobs      []func()
	wake      chan struct{}
	quit      chan struct{}
	stopping  sync.Once
	done      chan struct{}
	KeepLogs  bool // false: entries are not kept for ReadAt, as in benchmarks
}

// StateMachine is the part of actors.Partition that a Proposer drives.
type StateMachine interface {
	Group() storage.RaftGroupID
	Apply(e storage.Entry) (any, error)
	Spill(upTo uint64, budget int, read func(index uint64) ([]byte, error)) (reached uint64, copied int, err error)
	LeaderStart(term uint64)
	LeaderStop(term uint64)
}

type fakeLog struct {
	term      uint64
	last      uint64
	truncated uint64
	entries   map[uint64][]byte
	waiting   []fakeWaiter // proposed, and not applied: they are in the log
}

type fakeWaiter struct {
	entry storage.Entry
	done  func(any, error)
}

// NewProposer starts a Proposer. The caller must call Stop.
func NewProposer() *Proposer {
	f := &Proposer{
		machines: map[storage.RaftGroupID]StateMachine{}, logs: map[storage.RaftGroupID]*fakeLog{},
		held: map[storage.RaftGroupID]bool{}, allowed: map[storage.RaftGroupID]int{}, clock: func() int64 { return time.Now().UnixMilli() },
		wake: make(chan struct{}, 1), quit: make(chan struct{}), done: make(chan struct{}), KeepLogs: true,
	}
	go f.run()
	return f
}

func (f *Proposer) run() {
	defer close(f.done)
	for {
		select {
		case <-f.wake:
		case <-f.quit:
			return
		}
		for f.step() { //nolint:revive // the step is the body
		}
	}
}

func (f *Proposer) signal() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// step runs one job, or applies one entry of each raft group. It returns false if there was nothing
// to do.
func (f *Proposer) step() bool {
	f.mu.Lock()
	if len(f.jobs) > 0 {
		job := f.jobs[0]
		f.jobs = f.jobs[1:]
		f.mu.Unlock()
		job()
		return true
	}
	var todo []fakeWaiter
	var parts []StateMachine
	for g, l := range f.logs {
		if len(l.waiting) == 0 || f.held[g] && f.allowed[g] == 0 {
			continue
		}
		if f.held[g] {
			f.allowed[g]--
		}
		todo = append(todo, l.waiting[0])
		l.waiting = l.waiting[1:]
		parts = append(parts, f.machines[g])
	}
	f.mu.Unlock()
	for i, w := range todo {
		res, err := parts[i].Apply(w.entry)
		if err != nil {
			panic(fmt.Sprintf("apply: %v", err))
		}
		if w.done != nil {
			w.done(res, nil)
		}
	}
	return len(todo) > 0
}

// Propose implements actors.Proposer.
func (f *Proposer) Propose(g storage.RaftGroupID, term uint64, data []byte, done func(any, error)) {
	f.mu.Lock()
	l := f.logs[g]
	if l == nil || l.term != term || f.drop > 0 {
		if f.drop > 0 {
			f.drop--
		}
		f.mu.Unlock()
		done(nil, ErrDropped)
		return
	}
	f.proposals++
	envelope.Envelope{
		Version: envelope.Version1, Term: term, Proposal: f.proposals, TimeMs: f.clock(),
	}.Put(data)
	f.appendLocked(g, term, bytes.Clone(data), done)
	f.mu.Unlock()
	f.signal()
}

func (f *Proposer) appendLocked(g storage.RaftGroupID, term uint64, data []byte, done func(any, error)) {
	l := f.logs[g]
	l.last++
	if f.KeepLogs {
		l.entries[l.last] = data
	}
	l.waiting = append(l.waiting, fakeWaiter{storage.Entry{Index: l.last, Term: term, Data: data}, done})
}

// ReadIndex implements actors.Proposer.
func (f *Proposer) ReadIndex(g storage.RaftGroupID, done func(uint64, error)) {
	f.mu.Lock()
	l := f.logs[g]
	leads, last := l != nil && l.term != 0, uint64(0)
	if l != nil {
		last = l.last
	}
	f.jobs = append(f.jobs, func() {
		if !leads || f.Deposed.Load() {
			done(0, ErrDropped)
			return
		}
		done(last, nil)
	})
	f.mu.Unlock()
	f.signal()
}

// ReadAt implements actors.Proposer.
func (f *Proposer) ReadAt(g storage.RaftGroupID, index uint64, off, n int, dst []byte) ([]byte, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.logs[g]
	if l == nil || index > l.last {
		return dst, storage.ErrUnavailable
	}
	if index <= l.truncated {
		return dst, storage.ErrCompacted
	}
	data := l.entries[index]
	if off < 0 || off+n > len(data) {
		return dst, storage.ErrRange
	}
	return append(dst, data[off:off+n]...), nil
}

// Hold pauses or resumes applying the entries of a raft group.
func (f *Proposer) Hold(g storage.RaftGroupID, v bool) {
	f.mu.Lock()
	f.held[g] = v
	f.mu.Unlock()
	f.signal()
}

// Allow lets n entries of a held group be applied.
func (f *Proposer) Allow(g storage.RaftGroupID, n int) {
	f.mu.Lock()
	f.allowed[g] += n
	f.mu.Unlock()
	f.signal()
}

// LastIndex is the index of the last entry of a group.
func (f *Proposer) LastIndex(g storage.RaftGroupID) uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.logs[g].last
}

// Lead makes this node the leader of a raft group in a new term. It applies the term's empty entry,
// and then calls LeaderStart.
func (f *Proposer) Lead(g storage.RaftGroupID) {
	f.mu.Lock()
	l := f.logs[g]
	if l == nil {
		l = &fakeLog{last: 5, truncated: 5, entries: map[uint64][]byte{}}
		f.logs[g] = l
	}
	p := f.machines[g]
	l.term = max(l.term, l.lastTerm()) + 1
	term := l.term
	f.appendLocked(g, term, nil, func(any, error) { p.LeaderStart(term) })
	f.mu.Unlock()
	f.signal()
}

func (l *fakeLog) lastTerm() uint64 { return l.last } // any number that only grows

// Resign ends this node's leadership. Proposals in flight fail with an unknown outcome, but their
// entries stay in the log and are applied later.
func (f *Proposer) Resign(g storage.RaftGroupID) {
	f.mu.Lock()
	l, p := f.logs[g], f.machines[g]
	term := l.term
	l.term = 0
	var failed []func(any, error)
	for i := range l.waiting {
		if l.waiting[i].done != nil {
			failed = append(failed, l.waiting[i].done)
			l.waiting[i].done = nil
		}
	}
	f.jobs = append(f.jobs, func() {
		p.LeaderStop(term)
		for _, done := range failed {
			done(nil, ErrLeadershipLost)
		}
	})
	f.mu.Unlock()
	f.signal()
}

// Truncate spills and truncates a group's log up to index.
func (f *Proposer) Truncate(t testing.TB, g storage.RaftGroupID, index uint64) {
	t.Helper()
	read := func(i uint64) ([]byte, error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		return f.logs[g].entries[i], nil
	}
	for reached := uint64(0); reached < index; {
		var err error
		if reached, _, err = f.machines[g].Spill(index, 1<<16, read); err != nil {
			t.Fatalf("spill: %v", err)
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.logs[g]
	for i := l.truncated + 1; i <= index; i++ {
		delete(l.entries, i)
	}
	l.truncated = max(l.truncated, index)
}

// Stop ends the goroutine. It may be called twice.
func (f *Proposer) Stop() {
	f.stopping.Do(func() { close(f.quit) })
	<-f.done
}

// Proposals is the number of entries that were proposed.
func (f *Proposer) Proposals() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.proposals
}

// Unapplied is the number of entries that wait to be applied.
func (f *Proposer) Unapplied(g storage.RaftGroupID) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.logs[g].waiting)
}

// DropNext drops the next n proposals.
func (f *Proposer) DropNext(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.drop = n
}

// EntryReader returns a function that reads the entries of p's log.
func (f *Proposer) EntryReader(p StateMachine) func(uint64) ([]byte, error) {
	return func(i uint64) ([]byte, error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		return f.logs[p.Group()].entries[i], nil
	}
}

// DamageLastEntry changes the content "intact" in the last entry of the log.
func (f *Proposer) DamageLastEntry(p StateMachine) {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.logs[p.Group()]
	l.entries[l.last] = bytes.ReplaceAll(l.entries[l.last], []byte("intact"), []byte("broken"))
}

// Attach makes p the state machine of its raft group. It must be called before the first Lead.
func (f *Proposer) Attach(p StateMachine) { f.machines[p.Group()] = p }

// InheritLogs takes over the logs of a stopped Proposer, as after a restart.
func (f *Proposer) InheritLogs(old *Proposer) { f.logs = old.logs }

// StartLogAt gives a raft group an empty log that is truncated up to index, as after a snapshot.
func (f *Proposer) StartLogAt(g storage.RaftGroupID, index uint64) {
	f.logs[g] = &fakeLog{last: index, truncated: index, entries: map[uint64][]byte{}}
}

// VoidNextEntry moves the first unapplied entry into another term, so that Apply voids it.
func (f *Proposer) VoidNextEntry(g storage.RaftGroupID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.logs[g].waiting[0].entry.Term++
}
