package whole

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net/http"
	"time"

	"github.com/waystation/waystation/client"
)

// allowance tracks the use of an hourly limit. An episode is shorter than an hour, so no charge expires. A limit of 0 means unlimited.
type allowance struct{ limit, used int }

func (a *allowance) lacks(n int) bool { return a.limit > 0 && a.used+n > a.limit }

// mayDelay reports whether n does not fit, or the burst is over.
func (a *allowance) mayDelay(n int) bool { return a.lacks(n) || a.limit > 0 && 2*a.used > a.limit }

func (e *pushEpisode) limitSettings() map[string]any {
	return map[string]any{"rate_limit": fmt.Sprint(e.rate.limit, "/h"), "budget": fmt.Sprint(e.budget.limit, " per hour")}
}

// highestCost returns the highest cost among the packets that are next in their lanes, or 0 if there is no such packet.
func (e *pushEpisode) highestCost() (cost int) {
	for _, l := range e.lanes {
		if q := l.next(); q != nil {
			cost = max(cost, int(q.send.Cost), 1)
		}
	}
	return cost
}

// work settles the leased packet. If no packet is leased, it gets a packet.
func (e *pushEpisode) work() {
	if e.lease != nil {
		e.settle(pick(e.w.rng, "done", "done", "done", "next", "next", "next", "dead", "retry", "release", "release", "hold"))
	} else if e.makeRoom() {
		for try := 0; try < 6 && e.lease == nil && !e.ended; try++ { // retry, because a pull may return nothing during a fault
			e.pull(15 * time.Second)
		}
		e.require(e.lease != nil || !e.resumed, "nothing is delivered after the resume")
		e.require(e.lease != nil, "nothing is delivered, with the rate %+v and the budget %+v", e.rate, e.budget)
	}
}

// makeRoom lets a stopped group continue. It raises an exhausted limit a little, or resumes the group if a worker has paused it. It
// reports whether the next pull must return a packet.
func (e *pushEpisode) makeRoom() bool {
	cost := e.highestCost()
	if !e.held && !e.rate.mayDelay(1) && !e.budget.mayDelay(cost) || cost == 0 {
		return cost > 0
	}
	if e.held {
		e.w.u.awaitCalm()
	}
	if e.pull(300 * time.Millisecond); e.lease != nil {
		return false // the pull has returned a packet that still fitted
	}
	e.count(e.held, "stopped by a hold")
	e.count(!e.held, "stopped by a limit")
	if e.rate.mayDelay(1) {
		e.rate.limit = 2*e.rate.used + 1 + e.w.rng.IntN(6)
	}
	if e.budget.mayDelay(cost) {
		e.budget.limit = e.budget.used + max(e.budget.used, cost) + e.w.rng.IntN(10)
	}
	settings := e.limitSettings()
	if e.held {
		settings["paused"], e.held, e.resumed = false, false, true
	}
	e.note("set %v", settings)
	e.do("POST", "/v1/groups/"+e.group, settings, &struct{}{})
	return true
}

func (e *pushEpisode) pull(wait time.Duration) {
	var got struct{ Deliveries []jsonDelivery }
	e.do("POST", "/v1/groups/"+e.group+"/pull", map[string]any{"max": 1, "wait_ms": wait.Milliseconds(), "lease_ms": episodeTime.Milliseconds(), "worker": "pusher"}, &got)
	for _, d := range got.Deliveries {
		e.take(d.delivery())
	}
}

// The take method compares a delivery with the model, and counts the delivery against the model's limits.
func (e *pushEpisode) take(d *client.Delivery) {
	l, cost := e.lane(d.RepoID), max(int(d.Cost), 1)
	q := l.next()
	e.note("get %.24s #%d", d.RepoID, d.Sequence)
	e.require(q != nil && q.seq == d.Sequence && bytes.Equal(q.send.Content, d.Content), "the wrong packet is delivered: %v wait", l.waiting)
	e.require(!e.held, "a held group gets a packet")
	e.require(!e.rate.lacks(1) && !e.budget.lacks(cost), "a packet exceeds the rate %+v or the budget %+v", e.rate, e.budget)
	if e.ended {
		return
	}
	if n, oldest := l.replaced(q.controlledPacket); d.RedriveOf == 0 && !e.sought { // after a seek, the node may count superseded packets again
		e.require(d.Superseded == n && (n == 0 || maps.Equal(d.SupersededMetadata, oldest.send.Metadata)),
			"it replaces %d packets from %v, instead of %d from #%d", d.Superseded, d.SupersededMetadata, n, oldest.seq)
		e.count(n > 0, "replaced packets counted")
	}
	if n := e.newest; n.debounce > 0 && n.debounceMax == 0 && q.value(n) != "" {
		e.require(time.Since(q.acceptedAt) >= n.debounce-logTimeUnit, "its debounce has not ended")
		e.count(time.Since(q.acceptedAt) < 2*n.debounce, "debounced")
	}
	e.count(e.resumed, "delivered after a resume")
	e.lease, l.leased, e.resumed = d, true, false
	e.rate.used, e.budget.used = e.rate.used+1, e.budget.used+cost
}

// settlement builds a settlement whose texts contain the packet's content, to test that an erase also removes these texts.
func (e *pushEpisode) settlement(how string) (s jsonSettlement, next []client.Packet) {
	d := e.lease
	s = jsonSettlement{RepoID: d.RepoID, Sequence: d.Sequence, LeaseToken: d.LeaseToken, Outcome: how}
	switch how {
	case "next":
		for range 1 + e.w.rng.IntN(2) {
			p := e.newPacket(newest{by: byBranch}.valueOf(&client.Packet{Metadata: d.Metadata}))
			p.PacketID, p.Kind, p.Cost = "", stepKind, 0
			next = append(next, p)
		}
		s.then(next...)
		fallthrough
	case "done":
		s.Outcome, s.Result, s.Cost = "done", d.Content, pick[uint32](e.w.rng, 0, 1)
	case "hold":
		s.Outcome, s.HoldGroup, s.RetryAfterMs = "retry", true, (24 * time.Hour).Milliseconds()
	case "release":
		s.Started = pick(e.w.rng, nil, nil, new(true))
	default:
		s.Error = string(d.Content)
	}
	return s, next
}

func (e *pushEpisode) settle(how string) {
	s, next := e.settlement(how)
	l, cost, from := e.lane(s.RepoID), max(int(e.lease.Cost), 1), time.Now()
	e.note("%s (%d steps, cost %d, started %v)", how, len(next), s.Cost, s.Started != nil)
	for range pick(e.w.rng, 1, 1, 1, 2) { // sometimes send the settlement twice, which must have no further effect
		status := e.do("POST", "/v1/groups/"+e.group+"/settle", map[string]any{"settlements": []jsonSettlement{s}}, &struct{}{}, http.StatusConflict)
		e.require((status == http.StatusOK) == l.leased || how == "release", "the settlement has the status %d", status)
	}
	if e.lease = nil; !l.leased || e.ended {
		return
	}
	p := l.waiting[0]
	switch l.leased = false; how {
	case "done", "next":
		e.done(l)
		for _, step := range next {
			e.accept(l, step, p.age, from)
		}
		if s.Cost != 0 {
			e.budget.used -= cost - int(s.Cost)
		}
	case "hold":
		e.held = true
	case "release":
		if s.Started == nil {
			e.rate.used, e.budget.used = e.rate.used-1, e.budget.used-cost
			e.count(e.rate.limit+e.budget.limit > 0, "returned unstarted")
		}
	default:
		if e.count(!l.fail(e.newest), "superseded: last attempt"); len(l.dead) > 16 {
			sleep(20 * time.Second) // wait until the node has parked the later packets in the background
			e.w.u.awaitCalm()
		}
	}
	e.supersede()
}

func (e *pushEpisode) done(l *pushLane) {
	l.waiting[0].doneAt = time.Now()
	l.settleHead("done", "result")
}

// workOnce processes one packet, like `work --max 1`. If the worker leases further packets without starting them, they must not count against any limit.
func (e *pushEpisode) workOnce() {
	from := time.Now()
	if e.lease != nil || !e.w.u.calm(from, from) || !e.makeRoom() {
		return
	}
	var got *client.Delivery
	e.note("work once")
	e.call(func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
		defer cancel()
		return e.c.Work(ctx, e.group, func(_ context.Context, d *client.Delivery) error {
			got = d
			d.SetResult(d.Content)
			return nil
		}, client.WithMaxPackets(1))
	})
	e.ended = e.ended || !e.w.u.calm(from, time.Now()) // a fault may lose a lease, which still counts against the limits
	if e.require(got != nil, "a worker gets nothing, with the rate %+v and the budget %+v", e.rate, e.budget); !e.ended {
		e.take(got)
	}
	if e.lease = nil; !e.ended {
		e.done(e.lane(got.RepoID))
	}
}

// workOff processes the remaining packets, and checks that exactly the waiting packets are delivered.
func (e *pushEpisode) workOff() {
	for e.redrive(); !e.ended && (e.lease != nil || e.highestCost() > 0); {
		if e.lease != nil {
			e.settle("done")
		} else {
			e.work()
		}
	}
	e.rate.limit, e.budget.limit, e.held = 0, 0, false
	e.do("POST", "/v1/groups/"+e.group, map[string]any{"rate_limit": 0, "budget": 0, "paused": false}, &struct{}{})
	e.pull(e.newest.debounce + 100*time.Millisecond)
}

// pushForLater checks that a push which is not due yet leaves an earlier push of its branch alone. The model knows no delays, so
// this ends the episode.
func (e *pushEpisode) pushForLater() {
	e.setNewest(newest{by: byBranch, stop: e.newest.stop})
	e.send(e.newPacket("main"), age{})
	later := e.newPacket("main")
	later.DeliverAfter = 20 * time.Hour
	e.publish(&later)
	e.note("send a push for later")
	for try := 0; try < 6 && e.lease == nil && !e.ended; try++ {
		e.pull(15 * time.Second)
	}
	e.require(e.lease != nil, "a push that is not due keeps a due one from running")
	e.count(true, "delayed push supersedes nothing")
}

// pushSteadily pushes to one branch at intervals shorter than the debounce time. It checks that a push is still delivered after the
// maximum debounce time. Before each of these pushes, it also pushes to a new branch.
func (e *pushEpisode) pushSteadily() {
	n := newest{by: byBranch, debounce: 2 * time.Second, debounceMax: 4 * time.Second, stop: e.newest.stop}
	e.setNewest(n)
	for from := time.Now(); !e.ended && e.w.u.calm(from, time.Now()); {
		e.require(time.Since(from) < n.debounceMax+2*n.debounce, "a branch that is pushed steadily never runs")
		e.send(e.newPacket(fmt.Sprint("topic-", len(e.history))), age{})
		e.send(e.newPacket("main"), age{})
		for e.pull(700 * time.Millisecond); e.lease != nil; e.pull(300 * time.Millisecond) {
			if n.valueOf(&client.Packet{Metadata: e.lease.Metadata}) == "main" {
				e.count(true, "debounce ended by its bound")
				return
			}
			e.settle("done")
		}
	}
}
