// Package shell drives the scheduler core (actors/fair) in the simulators. It stands in for the goroutines, timers and calls of
// actors/delivery, and decides nothing itself. Everything runs in the caller's goroutine.
//
// It leaves out variants, and the answer from a node's own replica when a partition has had no leader for 5 s.
package shell

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/fair"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/partition"
)

// World is what surrounds a Node. It must not call a function before the method that took it has returned.
type World interface {
	Now() fair.Time
	Layout() partition.Layout
	After(time.Duration, func())
	// Send calls receive with a partition's leader, or with nil if it has none. The message may be lost, late or repeated.
	Send(to repository.PartitionID, receive func(*Leader))
	// Reply calls receive on this node, and is as unreliable as Send.
	Reply(from *Leader, receive func())
	// Wake says that a group has new lanes.
	Wake(repository.GroupID)
}

// Node has a Scheduler for each group, and the partitions that it leads.
type Node struct {
	world   World
	seed    uint64
	groups  []*group
	leaders []*Leader
	queue   []func() // see do
}

// NewNode returns a Node that leads nothing.
func NewNode(w World, seed uint64) *Node { return &Node{world: w, seed: seed} }

type group struct {
	*fair.Scheduler
	node   *Node
	cfg    *repository.GroupConfig
	pace   fair.Pace
	paced  loop
	rounds loop
}

func (n *Node) group(id repository.GroupID) *group {
	if at := slices.IndexFunc(n.groups, func(g *group) bool { return g.cfg.ID == id }); at >= 0 {
		return n.groups[at]
	}
	return nil
}

// TryPass reports whether a worker should first ask the other nodes.
func (n *Node) TryPass(id repository.GroupID) bool { return n.IsReady(id) && n.group(id).TryPass() }

// configure creates or updates a group, and returns it.
func (n *Node) configure(cfg *repository.GroupConfig) *group {
	g := n.group(cfg.ID)
	if g == nil {
		g = &group{Scheduler: fair.NewScheduler(cfg, nil, n.seed), node: n, cfg: cfg}
		g.rounds, g.paced = loop{node: n, step: g.beginRound}, loop{node: n, step: func() { n.world.Wake(cfg.ID) }}
		n.groups = append(n.groups, g)
	} else if cfg.Version > g.cfg.Version {
		g.cfg = cfg
		g.SetConfig(cfg)
		n.world.Wake(cfg.ID)
	}
	return g
}

// do runs f, and then all that it causes on this node. A call from within waits until the present function has returned.
func (n *Node) do(f func()) {
	if n.queue = append(n.queue, f); len(n.queue) > 1 {
		return
	}
	for i := 0; i < len(n.queue); i++ {
		n.queue[i]()
		for _, g := range n.groups {
			g.flush()
		}
	}
	n.queue = n.queue[:0]
}

func (g *group) flush() {
	lanes, round := g.Flush(func(w *fair.Window, e fair.Effects) {
		p := w.Owner.(*part)
		if e.Step {
			p.borrowing.wake()
		}
		if e.Page {
			p.paging.wake()
		}
	})
	if lanes > 0 {
		g.node.world.Wake(g.cfg.ID)
	}
	if round {
		g.rounds.wake()
	}
}

// loop stands for a goroutine that takes a step whenever it is woken or its timer fires.
type loop struct {
	node    *Node
	step    func()
	queued  bool
	busy    bool          // it waits for a command or a round, and ignores all else
	stopped bool          // its term has ended
	timerAt time.Duration // 0 if no timer is set
}

func (l *loop) wake() {
	if l.queued {
		return
	}
	l.queued = true
	l.node.do(func() {
		if l.queued = false; !l.busy && !l.stopped {
			l.step()
		}
	})
}

// resume ends a wait with f, and takes the next step.
func (l *loop) resume(f func()) {
	l.node.do(func() {
		f()
		l.busy = false
		l.wake()
	})
}

func (l *loop) sleep(d time.Duration) {
	at := l.node.world.Now().Mono + max(d, time.Millisecond)
	if l.timerAt != 0 && l.timerAt <= at {
		return
	}
	l.timerAt = at
	l.node.world.After(max(d, time.Millisecond), func() {
		if l.timerAt == at {
			l.timerAt = 0
			l.wake()
		}
	})
}

// call sends a request to a partition's leader. The function serve passes the answer as a function, or nil to refuse. Either that
// answer or fail is called, once.
func (n *Node) call(to repository.PartitionID, timeout time.Duration, serve func(l *Leader, answer func(func())), fail func()) {
	open := true
	end := func(f func()) {
		if f == nil {
			f = fail
		}
		if open {
			open = false
			n.do(f)
		}
	}
	n.world.After(timeout, func() { end(nil) })
	n.world.Send(to, func(l *Leader) {
		if l == nil {
			end(nil)
			return
		}
		l.node.do(func() { serve(l, func(f func()) { n.world.Reply(l, func() { end(f) }) }) })
	})
}
