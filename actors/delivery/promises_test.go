package delivery

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// packetRecord is the test's knowledge of one packet.
type packetRecord struct {
	priority  repository.Priority
	delivered bool
	done      atomic.Bool // a settlement as done was acknowledged; those of two deliveries may be answered concurrently
	maybe     bool        // a settlement as done is in flight, or its outcome is unknown
	dead      bool        // the same for a settlement that may make it a dead letter
}

// over says whether the packet may be settled, as far as the test can know.
func (l *packetRecord) over() bool { return l.done.Load() || l.maybe || l.dead }

// promiseChecker drives workers, senders and faults at random, and checks the promises: order, one
// token at a time, no delivery after a settlement, and no loss.
type promiseChecker struct {
	*deliveryHarness
	rng     *rand.Rand
	repos   []string
	sent    map[string]uint64          // positions with a receipt
	lots    map[string][]*packetRecord // by repository, in the order of numbers
	token   map[string]repository.Token
	within  map[string]repository.Seq // the last number handed out under the token
	workers []*checkedWorker
	holding bool // a partition commits nothing
}

// checkedWorker is a worker with its unsettled deliveries.
type checkedWorker struct {
	*testWorker
	name string
	has  []Delivery
}

func TestPromisesToWorkers(t *testing.T) {
	for seed := range uint64(sized(4, 12)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			actorstest.Bubble(t, func(t *testing.T) {
				c := newPromiseChecker(t, seed)
				c.update(func(g *repository.GroupConfig) { g.LateDone = seed%2 == 1 })
				c.run(700)
			})
		})
	}
}

func newPromiseChecker(t *testing.T, seed uint64) *promiseChecker {
	c := &promiseChecker{
		rng: rand.New(rand.NewPCG(seed, 1)), sent: map[string]uint64{}, lots: map[string][]*packetRecord{},
		token: map[string]repository.Token{}, within: map[string]repository.Seq{},
	}
	c.deliveryHarness = newDeliveryHarness(t, func(s *harnessSettings) { s.delivery.WindowLanes = 4; s.delivery.MaintainItems = 3 })
	c.group("g", func(g *repository.GroupConfig) { g.MaxAttempts, g.MaxBatch, g.BackoffMaxMs = 4, 5, 4000 })
	for i := range 9 {
		c.repos = append(c.repos, fmt.Sprint("r", i))
	}
	for i := range 4 {
		name := ""
		if i > 0 {
			name = fmt.Sprint("w", i)
		}
		c.workers = append(c.workers, &checkedWorker{name: name})
		c.reopen(c.workers[i])
	}
	return c
}

func (c *promiseChecker) reopen(w *checkedWorker) {
	if w.testWorker != nil {
		w.Close()
	}
	w.testWorker = c.open(SessionConfig{Worker: w.name, Credit: uint32(1 + c.rng.IntN(12)), LeaseMs: 5000})
}

func (c *promiseChecker) run(steps int) {
	for range steps {
		actorstest.Pass(0)
		c.step()
	}
	for _, p := range c.relay.Partitions() {
		if _, ok := p.Leading(); !ok {
			c.proposer.Lead(p.Group())
		}
	}
	c.finish()
}

func (c *promiseChecker) step() {
	w := c.workers[c.rng.IntN(len(c.workers))]
	switch n := c.rng.IntN(100); {
	case n < 20:
		c.publishSome()
	case n < 50:
		c.takeSome(w)
	case n < 80:
		c.settleSome(w, false)
	case n < 84:
		actorstest.Pass(time.Duration(c.rng.IntN(3000)) * time.Millisecond)
	case n < 88:
		c.reopen(w)
	case n < 91 && len(w.has) > 0:
		w.renew(refOf(&w.has[c.rng.IntN(len(w.has))]))
	case n < 93:
		w.SetCredit(uint32(1 + c.rng.IntN(12)))
	case n < 96:
		c.changeLeader()
	case n < 98:
		p := c.relay.Partitions()[c.rng.IntN(2)]
		index, _, _ := p.Applied()
		c.proposer.Truncate(c.t, p.Group(), max(index, 5))
	default:
		c.proposer.DropNext(c.rng.IntN(3))
	}
}

// changeLeader takes a leadership away, with an entry in the log perhaps, or gives
// it back.
func (c *promiseChecker) changeLeader() {
	p := c.relay.Partitions()[c.rng.IntN(2)]
	if _, ok := p.Leading(); !ok {
		c.proposer.Lead(p.Group())
		return
	}
	if c.rng.IntN(2) == 0 {
		c.proposer.Hold(p.Group(), true)
		c.holding = true
		for _, w := range c.workers {
			c.settleSome(w, false)
		}
		actorstest.Pass(0)
	}
	c.proposer.Resign(p.Group())
	actorstest.Pass(time.Duration(c.rng.IntN(100)) * time.Millisecond)
	c.proposer.Hold(p.Group(), false)
	c.holding = false
	if c.rng.IntN(3) > 0 {
		c.proposer.Lead(p.Group())
	}
}

func (c *promiseChecker) publishSome() {
	repo := c.repos[c.rng.IntN(len(c.repos))]
	for range 1 + c.rng.IntN(6) {
		priority := repository.Priority(c.rng.IntN(repository.Priorities))
		f := wire.PacketFields{RepoID: repo, Producer: "p", Epoch: 1, Sequence: c.sent[repo] + 1, Priority: priority.Enum()}
		a := c.publish(actorstest.Packet(f))[0]
		if a.refusal != nil {
			return
		}
		if !a.duplicate && a.seq != repository.Seq(len(c.lots[repo])+1) {
			c.t.Fatalf("%s: position %d got the number %d, want %d", repo, f.Sequence, a.seq, len(c.lots[repo])+1)
		}
		c.sent[repo]++
		c.lots[repo] = append(c.lots[repo], &packetRecord{priority: priority})
	}
}

func (c *promiseChecker) takeSome(w *checkedWorker) {
	list := w.Take(1+c.rng.IntN(8), nil)
	for i := range list {
		c.judge(&list[i])
	}
	w.has = append(w.has, list...)
}

// judge checks one delivery against the promises.
func (c *promiseChecker) judge(x *Delivery) {
	lots := c.lots[x.Repo]
	if int(x.Seq) > len(lots) {
		c.t.Fatalf("%s %d was never sent", x.Repo, x.Seq)
	}
	l := lots[x.Seq-1]
	switch before := c.token[x.Repo]; {
	case l.done.Load():
		c.t.Fatalf("%s %d is delivered after its settlement", x.Repo, x.Seq)
	case x.Token < before:
		c.t.Fatalf("%s %d is delivered under %d, after %d", x.Repo, x.Seq, x.Token, before)
	case x.Token > before:
		c.token[x.Repo], c.within[x.Repo] = x.Token, 0
	case x.Seq <= c.within[x.Repo] && !x.Redelivered:
		c.t.Fatalf("%s %d comes after %d under one token", x.Repo, x.Seq, c.within[x.Repo])
	}
	c.within[x.Repo] = x.Seq
	if l.delivered {
		return
	}
	l.delivered = true
	for seq, earlier := range lots[:x.Seq-1] {
		if earlier.priority == l.priority && !earlier.delivered && !earlier.over() {
			c.t.Fatalf("%s %d is delivered before %d", x.Repo, x.Seq, seq+1)
		}
	}
}

// settleSome settles some of a worker's deliveries, out of order. With all, it settles every one as
// done.
func (c *promiseChecker) settleSome(w *checkedWorker, all bool) {
	var list []Settlement
	var kept []Delivery
	for i := range w.has {
		x := &w.has[i]
		switch n := c.rng.IntN(20); {
		case all || n < 12:
			list = append(list, done(x))
		case n < 14:
			list = append(list, retry(x, "no"))
		case n < 15:
			list = append(list, dead(x, "no"))
		default:
			kept = append(kept, *x)
		}
	}
	if !all && c.rng.IntN(8) > 0 {
		c.rng.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	}
	for i := range list {
		l := c.lots[list[i].Repo][list[i].Seq-1]
		l.maybe = l.maybe || list[i].Outcome == OutcomeDone
		l.dead = l.dead || list[i].Outcome != OutcomeDone
	}
	w.has = kept
	if len(list) == 0 {
		return
	}
	calm, answered := !c.holding, make([]atomic.Bool, len(list))
	w.Settle(list, func(part []SettleReply) {
		for _, x := range part {
			if answered[x.Index].Swap(true) {
				c.t.Errorf("one settlement of %s %d is answered twice", x.Repo, x.Seq)
			}
			if calm && x.Refusal == refuse.Loading {
				c.t.Errorf("%s %d cannot be settled yet, although its partition has nothing left to do", x.Repo, x.Seq)
			}
			if list[x.Index].Outcome == OutcomeDone && x.Refusal == nil {
				c.lots[x.Repo][x.Seq-1].done.Store(true)
			}
		}
	})
	actorstest.Pass(0)
}

// finish processes the remaining packets without faults, and checks that none was lost.
func (c *promiseChecker) finish() {
	c.proposer.DropNext(0)
	for idle := 0; idle < 30; idle++ {
		actorstest.Pass(time.Second)
		for _, w := range c.workers {
			w.SetCredit(20)
			c.takeSome(w)
			if len(w.has) > 0 {
				idle = 0
			}
			c.settleSome(w, true)
		}
	}
	for _, repo := range c.repos {
		for i, l := range c.lots[repo] {
			if l.done.Load() {
				continue
			}
			info := c.lookup(repo, repository.Seq(i+1))
			s := info.Groups[0].State
			finished := s == "done"
			if s != "dead" && (!finished || !l.maybe) {
				c.t.Errorf("%s %d is %s at the end: %+v", repo, i+1, s, l)
			}
		}
	}
	actorstest.Pass(time.Second)
	c.leaks()
}

// leaks checks that no state is left over.
func (c *promiseChecker) leaks() {
	for _, k := range c.service.liveLeaders() {
		k.mu.Lock()
		if len(k.leases) > 0 || k.deadlines.Len() > 0 {
			c.t.Errorf("%d leases and %d deadlines are left", len(k.leases), k.deadlines.Len())
		}
		k.mu.Unlock()
	}
	g := c.service.allGroups()[0]
	g.mu.Lock()
	names := make([]string, 0, len(g.sessions))
	for name := range g.sessions {
		names = append(names, name)
	}
	g.mu.Unlock()
	slices.Sort(names)
	if len(names) != len(c.workers) {
		c.t.Errorf("sessions at the end: %v", names)
	}
	for _, w := range c.workers {
		if n := w.Held(); n != 0 {
			s := w.s
			c.t.Errorf("%s holds %d packets at the end; %d grants under way reserve %d; queue of %d, leases %v, running %v, poked %v",
				w.Name(), n, s.grantsInFlight, s.reserved, s.queue.Len(), s.leases != nil, s.running, s.wakeRequested)
		}
	}
}
