package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/storage"
)

// worker processes the packets of one partition for one consumer group.
type worker struct {
	*client
	consumerGroup   repository.GroupID
	wantsRedelivery bool // the stream broke, so the next pull asks for the open leases
	held            []*heldLease
	past            []*heldLease
	endedLeases     map[leaseKey]bool
	pulls           int // unanswered pulls
	dead            bool
	nextGroup       repository.GroupID // the group to switch to, after its own was deleted
}

// leaseKey identifies a lease in endedLeases. A worker that has ended a lease may receive it again
// before its settlement arrives, but no longer relies on it.
type leaseKey struct {
	repo  string
	token repository.Token
}

// heldLease is a worker's view of a lease.
type heldLease struct {
	group      repository.GroupID
	partition  storage.RaftGroupID
	lane       *laneModel
	repo       string
	token      repository.Token
	items      []repository.Seq
	next       int           // the worker considers items[:next] settled
	validUntil time.Duration // the worker relies on the lease until then
	sent       []repository.Settle
	ended      bool // ended by a settlement or deletion; the worker may not know yet
	outcomes   map[repository.Seq]lease.SettleOutcome
	written    map[repository.Seq]uint64 // the number of output bytes written for each packet
}

func newWorker(w *world, i int) *worker {
	x := &worker{
		client:        &client{w: w, name: fmt.Sprintf("w%d", i), group: storage.RaftGroupID(1 + i%w.settings.Groups), stream: &clientStream{node: 1}},
		consumerGroup: repository.GroupID(1 + (i/w.settings.Groups)%w.settings.Consumers),
		endedLeases:   map[leaseKey]bool{},
	}
	x.anywhere = w.settings.Anonymous > 0 && (w.settings.Seed+uint64(i))%2 == 0
	x.onStreamBroken = func() { x.wantsRedelivery, x.pulls = true, 0 }
	return x
}

// consumerConfig returns a consumer group's settings, derived from the seed.
func (w *world) consumerConfig(id repository.GroupID) repository.GroupConfig {
	c := repository.DefaultGroupConfig(fmt.Sprintf("c%d", id))
	r := newRand(w.settings.Seed + uint64(id))
	c.ID, c.MaxAttempts, c.MaxBatch = id, uint64(2+r.IntN(4)), uint64(1+r.IntN(5))
	c.LeaseMs, c.BackoffBaseMs, c.BackoffMaxMs = uint64(w.settings.LeaseMs), 100, 1000
	if id > 1 && r.IntN(3) == 0 {
		c.Start = repository.StartLatest
	}
	if id > 1 && w.settings.Timed > 0 {
		w.startAtTime(&c)
	}
	if w.settings.Policies > 0 {
		c.OrderPolicy = repository.OrderPolicy(r.IntN(3))
	}
	if c.OrderPolicy == repository.OrderBlock && w.groupLevel(id) >= feature.BlockByDefault && r.IntN(2) == 0 {
		c.OrderPolicy = repository.OrderBlockUnlessRejected
	}
	w.completeQueue(&c)
	if w.catalog != nil {
		w.catalog.complete(&c)
	}
	if w.settings.Costly > 0 {
		w.completeCostly(&c)
	}
	return c
}

// startAtTime gives two in three groups a random start time within the run.
func (w *world) startAtTime(c *repository.GroupConfig) {
	r := newRand(w.settings.Seed ^ uint64(c.ID)<<32)
	if r.IntN(3) > 0 {
		c.Start, c.StartMs = repository.StartTime, startTimeMs+int64(r.IntN(1000<<r.IntN(7)))
	}
}

func (x *worker) step(o op) bool {
	if o.kind == opKillWorker {
		return x.killOrReplace(o.n)
	}
	if x.dead || len(x.stream.requests) >= maxQueuedRequests {
		return false
	}
	switch o.kind {
	case opPull:
		return x.pull("")
	case opSettle:
		if x.w.settings.Singly != 0 {
			return x.settleSingly(newRand(o.n))
		}
		return x.settle(newRand(o.n))
	case opRenew:
		return x.renew(int(o.n))
	case opWriteOutput:
		return x.writeOutput(newRand(o.n))
	case opUseForeignLease:
		return x.useForeignLease(newRand(o.n))
	}
	return false
}

// pull asks for a lease. If as names another worker, it also asks for that worker's open leases.
func (x *worker) pull(as string) bool {
	if x.pulls > 1 || len(x.held) > 3 {
		return false
	}
	if x.nextGroup != 0 {
		x.consumerGroup, x.nextGroup = x.nextGroup, 0
	}
	s := x.stream
	q := asker{session: x.name, again: cmp.Or(as, x.name), give: func(h *heldLease) bool { return x.handOut(s, h) }}
	if as == "" && !x.wantsRedelivery {
		q.again = ""
	}
	x.wantsRedelivery = false
	x.pulls++
	back := sync.OnceFunc(func() { x.pulls-- }) // after a split, several leaders answer
	group := x.consumerGroup
	x.queueRequest(clientRequest{
		arrive: func(l *process) {
			if x.anywhere {
				q = l.startReceive(x, s).asker()
			}
		},
		refuse: func() { back(); x.wantsRedelivery = x.wantsRedelivery || q.again != "" },
		serve: func(d *partitionLeader) {
			d.pull(x, group, q)
			s.queueReply(back)
		},
	})
	return true
}

// handOut sends a lease's packets from a node to the worker. It returns false if the stream is broken.
func (x *worker) handOut(s *clientStream, h *heldLease) bool {
	if s.broken {
		return false
	}
	h.lane.recordHandout(h)
	x.w.planWork(h)
	s.queueReply(func() { x.onGrant(h) })
	return true
}

// onGrant keeps a lease that has arrived.
func (x *worker) onGrant(h *heldLease) {
	for _, old := range x.held {
		if old.group == h.group && old.repo == h.repo && old.token == h.token {
			old.add(h.items) // the lease was redelivered or has grown
			return
		}
	}
	if f, ended := h.lane.endedLeases[h.token]; ended && f.kind != repository.SettleExpire {
		h.ended = true // another holder of the token ended it before it arrived
	}
	x.held = append(x.held, h)
}

func (x *worker) drop(h *heldLease) {
	h.validUntil = 0
	for i, o := range x.held {
		if o == h {
			x.held = append(append([]*heldLease(nil), x.held[:i]...), x.held[i+1:]...)
			x.past = append(x.past, h)
		}
	}
	if len(x.past) > 6 {
		x.past = append([]*heldLease(nil), x.past[1:]...)
	}
}

// settle sends a random settlement for a held lease, or for a past lease.
func (x *worker) settle(r *rand.Rand) bool {
	if len(x.past) > 0 && (len(x.held) == 0 || r.IntN(4) == 0) && !x.healing {
		h := x.past[r.IntN(len(x.past))]
		s := repository.Settle{Group: h.group, Repo: []byte(h.repo), Token: h.token, Kind: repository.SettleDone, Through: h.items[r.IntN(len(h.items))]}
		if len(h.sent) > 0 && r.IntN(2) == 0 {
			s = h.sent[r.IntN(len(h.sent))]
		}
		x.endedLeases[leaseKey{h.repo, h.token}] = true
		x.send(h, s)
		return true
	}
	if len(x.held) == 0 {
		return false
	}
	h := x.held[r.IntN(len(x.held))]
	s := repository.Settle{Group: h.group, Repo: []byte(h.repo), Token: h.token, Kind: repository.SettleDone}
	h.next += r.IntN(len(h.items) - h.next + 1)
	if x.healing {
		h.next = len(h.items)
	}
	if h.next > 0 {
		s.Through = h.items[h.next-1]
	}
	rest := len(h.items) - h.next
	switch k := r.IntN(8); {
	case rest == 0:
	case k == 0:
		s.Kind, s.Failed, s.Error = repository.SettleDead, h.items[h.next], []byte("never")
	case k < 3:
		s.Kind, s.Failed, s.Error = repository.SettleRetry, h.items[h.next], []byte("not now")
	case k == 3:
		s.Kind = repository.SettleRelease
	case k == 4 && r.IntN(3) == 0:
		s.Kind, s.Failed = repository.SettleRetry, h.items[len(h.items)-1] // refused unless it is the next packet
	case s.Through == 0:
		return false
	}
	h.sent = append(h.sent, s)
	x.send(h, s)
	if rest == 0 || s.Kind != repository.SettleDone {
		x.endedLeases[leaseKey{h.repo, h.token}] = true
		x.drop(h) // the worker no longer relies on the lease
	}
	return true
}

func (x *worker) send(h *heldLease, s repository.Settle) {
	st := x.stream
	x.queueRequest(clientRequest{
		repo:   h.repo,
		refuse: func() { x.drop(h) },
		serve: func(d *partitionLeader) {
			d.noteFailure(laneKey{s.Group, h.repo}, s.Token, s.Kind != repository.SettleDone)
			d.settles = append(d.settles, settleCommand{s, func(res *repository.SettleOutcome) {
				var out *repository.SettleOutcome
				if res != nil { // copy it: the leader reuses its memory
					c := *res
					out = &c
				}
				st.queueReply(func() { x.onSettled(h, &s, out) })
			}})
		},
	})
}

func (x *worker) onSettled(h *heldLease, s *repository.Settle, out *repository.SettleOutcome) {
	if out == nil {
		x.w.trace("%s unknown", x.name)
		x.drop(h)
		return
	}
	x.w.trace("%s settled %d", x.name, out.Code)
	for _, seq := range h.items {
		if out.Code == repository.OK && seq <= s.Through {
			x.w.oracle.checkSettlementAck(h, seq)
		}
	}
	if out.Code != repository.OK || out.Ended {
		x.drop(h)
	}
}

// renew renews one of the held leases, chosen by n.
func (x *worker) renew(n int) bool {
	if len(x.held) == 0 {
		return false
	}
	return x.sendRenewal(x.held[n%len(x.held)])
}

func (x *worker) sendRenewal(h *heldLease) bool {
	s, sent := x.stream, x.w.now
	x.queueRequest(clientRequest{
		repo:   h.repo,
		refuse: func() {},
		serve: func(d *partitionLeader) {
			d.renew(h.group, h.repo, h.token, func(ok bool) {
				s.queueReply(func() {
					x.w.trace("%s renewed %v", x.name, ok)
					switch {
					case !ok:
						x.drop(h)
					case x.endedLeases[leaseKey{h.repo, h.token}]:
					case x.holds(h): // otherwise it was settled meanwhile
						h.validUntil = max(h.validUntil, sent+time.Duration(x.w.settings.LeaseMs)*time.Millisecond)
					}
				})
			})
		},
	})
	return true
}

func (x *worker) holds(h *heldLease) bool {
	for _, o := range x.held {
		if o == h {
			return true
		}
	}
	return false
}
