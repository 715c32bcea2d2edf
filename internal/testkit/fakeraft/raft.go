// Package fakeraft replaces the raft engine in tests of the packages above it. Each raft group has one
// log, and its leader changes only when the test says so. Only tests may import it.
package fakeraft

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/storage"
)

// The errors of proposals: certainly not proposed, and outcome unknown.
var (
	ErrDropped        = errors.New("fake: proposal dropped")
	ErrLeadershipLost = errors.New("fake: leadership lost")
)

// Raft holds the logs of a cluster. One goroutine applies the entries to the real partitions of every
// node, in the order in which they were proposed.
type Raft struct {
	Deposed atomic.Bool // simulates a leader that has been replaced and does not know it yet

	mu        sync.Mutex
	machines  map[storage.RaftGroupID][]StateMachine // each slice is indexed by node
	logs      map[storage.RaftGroupID]*fakeLog
	held      map[storage.RaftGroupID]bool // no entries are applied
	allowed   map[storage.RaftGroupID]int  // entries that are applied although held
	drop      int                          // the number of proposals still to drop
	proposals uint64
	jobs      []func()
	wake      chan struct{}
	quit      chan struct{}
	stopping  sync.Once
	done      chan struct{}
	KeepLogs  bool // false: entries are not kept for ReadAt, as in benchmarks
}

// StateMachine is the part of actors.Partition that a Raft drives.
type StateMachine interface {
	Group() storage.RaftGroupID
	Apply(e storage.Entry) (any, error)
	Spill(upTo uint64, budget int, read func(index uint64) ([]byte, error)) (reached uint64, copied int, err error)
	LeaderStart(term uint64)
	LeaderStop(term uint64)
}

const nobody = -1

type fakeLog struct {
	leader    int // the leading node's index, or -1
	term      uint64
	last      uint64
	truncated uint64
	entries   map[uint64][]byte
	waiting   []fakeWaiter // proposed, and not applied: they are in the log
}

type fakeWaiter struct {
	entry    storage.Entry
	proposer int
	done     func(any, error)
}

// New starts a Raft. The caller must call Stop.
func New() *Raft {
	f := &Raft{
		machines: map[storage.RaftGroupID][]StateMachine{}, logs: map[storage.RaftGroupID]*fakeLog{},
		held: map[storage.RaftGroupID]bool{}, allowed: map[storage.RaftGroupID]int{},
		wake: make(chan struct{}, 1), quit: make(chan struct{}), done: make(chan struct{}), KeepLogs: true,
	}
	go f.run()
	return f
}

func (f *Raft) run() {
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

func (f *Raft) signal() { cadence.Wake(f.wake) }

// step runs one job, or applies one entry of each raft group. It returns false if there was nothing
// to do.
func (f *Raft) step() bool {
	f.mu.Lock()
	if len(f.jobs) > 0 {
		job := f.jobs[0]
		f.jobs = f.jobs[1:]
		f.mu.Unlock()
		job()
		return true
	}
	var todo []fakeWaiter
	var replicas [][]StateMachine
	for g, l := range f.logs {
		if len(l.waiting) == 0 || f.held[g] && f.allowed[g] == 0 {
			continue
		}
		if f.held[g] {
			f.allowed[g]--
		}
		todo = append(todo, l.waiting[0])
		l.waiting = l.waiting[1:]
		replicas = append(replicas, f.machines[g])
	}
	f.mu.Unlock()
	for i, w := range todo {
		for node, p := range replicas[i] {
			res, err := p.Apply(w.entry)
			if err != nil {
				panic(fmt.Sprintf("apply: %v", err))
			}
			if node == w.proposer && w.done != nil {
				w.done(res, nil)
			}
		}
	}
	return len(todo) > 0
}

func (f *Raft) appendLocked(g storage.RaftGroupID, data []byte, done func(any, error)) {
	l := f.logs[g]
	l.last++
	if f.KeepLogs {
		l.entries[l.last] = data
	}
	l.waiting = append(l.waiting, fakeWaiter{storage.Entry{Index: l.last, Term: l.term, Data: data}, l.leader, done})
}

// ReadAt implements actors.Proposer.
func (f *Raft) ReadAt(g storage.RaftGroupID, index uint64, off, n int, dst []byte) ([]byte, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.logs[g]
	if index > l.last {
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
func (f *Raft) Hold(g storage.RaftGroupID, v bool) {
	f.mu.Lock()
	f.held[g] = v
	f.mu.Unlock()
	f.signal()
}

// Allow lets n entries of a held group be applied.
func (f *Raft) Allow(g storage.RaftGroupID, n int) {
	f.mu.Lock()
	f.allowed[g] += n
	f.mu.Unlock()
	f.signal()
}

// LastIndex is the index of the last entry of a group.
func (f *Raft) LastIndex(g storage.RaftGroupID) uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.logs[g].last
}

// Leader returns the node that leads a raft group, and its term.
func (f *Raft) Leader(g storage.RaftGroupID) (node int, term uint64, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.logs[g]
	return l.leader, l.term, l.leader != nobody
}

// Resign leaves a raft group without a leader. Proposals in flight fail with an unknown outcome, but their
// entries stay in the log and are applied later.
func (f *Raft) Resign(g storage.RaftGroupID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.logs[g]
	if l.leader == nobody {
		return
	}
	p, term := f.machines[g][l.leader], l.term
	l.leader = nobody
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
	f.signal()
}

// Stop ends the goroutine. It may be called twice.
func (f *Raft) Stop() {
	f.stopping.Do(func() { close(f.quit) })
	<-f.done
}

// Proposals is the number of entries that were proposed.
func (f *Raft) Proposals() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.proposals
}

// Unapplied is the number of entries that wait to be applied.
func (f *Raft) Unapplied(g storage.RaftGroupID) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.logs[g].waiting)
}

// DropNext drops the next n proposals.
func (f *Raft) DropNext(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.drop = n
}

// EntryReader returns a function that reads the entries of p's log.
func (f *Raft) EntryReader(p StateMachine) func(uint64) ([]byte, error) {
	return func(i uint64) ([]byte, error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		return f.logs[p.Group()].entries[i], nil
	}
}

// DamageLastEntry changes the content "intact" in the last entry of the log.
func (f *Raft) DamageLastEntry(p StateMachine) {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.logs[p.Group()]
	l.entries[l.last] = bytes.ReplaceAll(l.entries[l.last], []byte("intact"), []byte("broken"))
}

// InheritLogs takes over the logs of a stopped Raft, to simulate a restart.
func (f *Raft) InheritLogs(old *Raft) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.logs = old.logs
}

// StartLogAt gives a raft group an empty log that is truncated up to index, as after a snapshot.
func (f *Raft) StartLogAt(g storage.RaftGroupID, index uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.logs[g] = &fakeLog{leader: nobody, term: index, last: index, truncated: index, entries: map[uint64][]byte{}}
}

// VoidNextEntry moves the first unapplied entry into another term, so that Apply voids it.
func (f *Raft) VoidNextEntry(g storage.RaftGroupID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.logs[g].waiting[0].entry.Term++
}
