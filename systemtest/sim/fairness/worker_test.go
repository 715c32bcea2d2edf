package fairness

import (
	"fmt"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/systemtest/sim/shell"
)

// worker is a worker with its entry node. Like node/internal/route, it lends the credit of its idle handlers in turn to the nodes that
// may have packets. A node returns the credit for which it has none, and says when it has some again. A node may also pass the credit on.
// A handler's credit is lent again once its settlement is answered. The worker does not read ahead.
type worker struct {
	c       *cluster
	group   int
	entry   *node
	idle    int // handlers
	free    int // of those, the ones whose credit is not lent
	mayHave []bool
	next    int
}

func (c *cluster) startWorkers() {
	workers := min(oneOf(c.rand, 1, 2, 4), c.w.handlers)
	for g := range c.w.groups {
		for i := range workers {
			n := (c.w.handlers + i) / workers
			x := &worker{c: c, group: g, entry: oneOf(c.rand, c.nodes...), idle: n, free: n, mayHave: slices.Repeat([]bool{true}, len(c.nodes))}
			c.workers = append(c.workers, x)
			x.lend()
		}
	}
}

func (c *cluster) idleHandlers(group int) (n int) {
	for _, x := range c.workers {
		if x.group == group {
			n += x.idle
		}
	}
	return n
}

func (x *worker) lend() {
	credit := make([]int, len(x.mayHave))
	for x.free > 0 && slices.Contains(x.mayHave, true) {
		if x.next = (x.next + 1) % len(credit); x.mayHave[x.next] {
			credit[x.next], x.free = credit[x.next]+1, x.free-1
		}
	}
	for i, n := range x.c.nodes {
		if credit[i] > 0 {
			x.tell(n, func() { x.ask(n, credit[i]) })
		}
	}
}

// tell sends a message between the entry node and a leader's node. Their stream keeps the order, and loses nothing.
func (x *worker) tell(n *node, f func()) {
	if n == x.entry {
		x.c.after(10*time.Microsecond, f)
	} else {
		x.c.after(messageTime*3/2, f)
	}
}

// ask runs on the node that has got the credit.
func (x *worker) ask(n *node, credit int) {
	id, at := x.c.w.groups[x.group].ID, slices.Index(x.c.nodes, n)
	again := func() { x.c.after(0, func() { x.ask(n, 1) }) }
	if n.TryPass(id) {
		x.tell(n, func() {
			x.free += credit
			x.lend()
		})
		return
	}
	credit -= n.Serve(id, credit, 1, func(g *shell.Grant) {
		if g == nil {
			again()
		} else {
			x.c.partitions[g.Partition].leader.grant(x, g, again)
		}
	})
	if credit == 0 {
		return
	}
	x.tell(n, func() {
		x.free, x.mayHave[at] = x.free+credit, false
		x.lend()
	})
	if !slices.Contains(n.waiting[x.group], x) {
		n.waiting[x.group] = append(n.waiting[x.group], x)
	}
	n.Wake(id)
}

// Wake tells the waiting workers that the node has packets.
func (n *node) Wake(id repository.GroupID) {
	n.c.after(0, func() {
		if !n.IsReady(id) {
			return
		}
		for _, x := range n.waiting[id-1] {
			x.tell(n, func() {
				x.mayHave[slices.Index(n.c.nodes, n)] = true
				x.lend()
			})
		}
		n.waiting[id-1] = nil
	})
}

// grant proposes a grant. A lease survives its leader, so the worker gets it in any case.
func (l *leader) grant(x *worker, g *shell.Grant, failed func()) {
	g.Command.Session, g.Command.MaxBytes = []byte("worker"), 1<<20
	l.submit(command{l.term, func(b *repository.EntryBuilder) { b.AddGrant(&g.Command) }, func(all *repository.Results) {
		var res *repository.GrantResult
		if all != nil {
			res, all.Grants = &all.Grants[0], all.Grants[1:]
		}
		if res != nil && res.Code == repository.OK {
			x.handle(l, laneKey{x.group, string(g.Command.Repo)}, res.Token, res.Packets[0].Seq)
		} else {
			failed()
		}
		if l.leader != l {
			res = nil
		}
		g.End(res)
	}})
}

// handle runs a lane's first packet, and settles it.
func (x *worker) handle(l *leader, key laneKey, token repository.Token, seq repository.Seq) {
	c, p, packet, at := x.c, l.partitionLog, x.c.lanes[key][0], len(x.c.history)
	c.history = append(c.history, delivery{job{x.group, packet}, c.now, c.w.end})
	p.leases, x.idle = append(p.leases, key), x.idle-1
	s := &repository.Settle{Group: c.w.groups[x.group].ID, Repo: []byte(key.repo), Token: token, Kind: repository.SettleDone, Through: seq}
	if packet.fails {
		s.Kind, s.Through, s.Failed, s.Uncharged, s.HoldGroup, s.HoldTenant = repository.SettleRetry, 0, seq, true, packet.holdsGroup, !packet.holdsGroup
	}
	c.after(packet.takes+2*c.delay(l.node == x.entry), func() {
		x.idle++
		p.submit(command{add: func(b *repository.EntryBuilder) { b.AddSettle(s) }, done: func(all *repository.Results) {
			if all.Settles[0].Code != repository.OK {
				panic(fmt.Sprintf("settle %s: code %d", key.repo, all.Settles[0].Code))
			}
			all.Settles, c.history[at].to = all.Settles[1:], c.now
			if p.leases = slices.DeleteFunc(p.leases, func(l laneKey) bool { return l == key }); !packet.fails {
				c.lanes[key] = c.lanes[key][1:]
			}
			x.tell(l.node, func() {
				x.free++
				x.lend()
			})
		}})
	})
}
