package whole

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/provider"
)

// A limit is easily kept by delivering nothing. These specialists check progress behind limits.

// recheckTime is the longest time without a delivery while a packet fits into the budget. A group may keep saving up for a
// cancelled or paused packet for up to a minute (docs/reference/budgets.md).
const recheckTime = time.Minute + progressTime

// spender models the budget of one group, or the budget that two groups share. No window ends during an episode.
type spender struct {
	*script
	left    int // of the budget
	burst   int // half of the budget
	groups  []*spendingGroup
	waiting []*costlyPacket
}

type spendingGroup struct {
	name           string
	paused, absent bool // absent: it has no worker
	tenants        []*spendingTenant
}

type spendingTenant struct {
	name    string
	group   *spendingGroup
	room    charges
	stopped bool // paused or held
}

// costlyPacket is the only packet of its repository.
type costlyPacket struct {
	repo     string
	tenant   *spendingTenant
	cost     int
	priority int // an index of priorityNames
}

var priorityNames = []string{"low", "normal", "high"}

// spendBudget sends cheap and costly packets, and stops or frees whatever a waiting packet depends on.
func spendBudget(e *script) {
	s := &spender{script: e, left: pick(e.w.rng, 100, 170)}
	s.burst = s.left / 2
	s.createGroups()
	for step := 0; step < 30 && !e.ended && e.w.u.ctx.Err() == nil; step++ {
		t := pick(e.w.rng, pick(e.w.rng, s.groups...).tenants...)
		if len(s.waiting) > 0 && chance(e.w.rng, 2) {
			s.disturb(pick(e.w.rng, s.waiting...))
		} else {
			p := &costlyPacket{fmt.Sprint(t.name, "/", t.group.name, "-", step), t, pick(e.w.rng, 1, 1, 5, 60, 60), pick(e.w.rng, 0, 1, 1, 2)}
			e.note("send %s, cost %d, %s", p.repo, p.cost, priorityNames[p.priority])
			e.sendTo(p.repo, priorityNames[p.priority], p.cost)
			s.waiting = append(s.waiting, p)
		}
		s.work()
	}
}

func (s *spender) createGroups() {
	names, budget := pick(s.w.rng, []string{"g"}, []string{"g", "h"}), fmt.Sprint(s.left, "/d")
	s.post("/v1/limits", map[string]any{"name": sharedLimit, "budget": budget})
	for _, name := range names {
		g, rate := &spendingGroup{name: name}, 1+s.w.rng.IntN(2)
		g.tenants = []*spendingTenant{
			{"free", g, charges{ampleRoom, ampleRoom}, false}, {"rated", g, charges{rate, ampleRoom}, false}, {"capped", g, charges{ampleRoom, 70}, false},
		}
		settings := map[string]any{
			"name": name, "repos": []string{"free/" + name + "*", "rated/" + name + "*", "capped/" + name + "*"}, "fair_by": "owner", "backoff_base": "1ms", "backoff_max": "1ms",
			"tenant_rate_limit": map[string]string{"rated": fmt.Sprint(rate, "/d")}, "tenant_budget": map[string]string{"capped": "70/d"},
		}
		if len(names) == 1 {
			settings["budget"] = budget
		} else {
			settings["limit"] = sharedLimit
		}
		s.note("create %s with the budget %s and the rate %d", name, budget, rate)
		s.post("/v1/groups", settings)
		s.groups = append(s.groups, g)
	}
	s.w.u.awaitCalm() // a partition counts from when it knows the limits
}

// disturb cancels a waiting packet, or stops or frees its tenant or its group.
func (s *spender) disturb(p *costlyPacket) {
	t, g := p.tenant, p.tenant.group
	switch action := s.w.rng.IntN(3 * len(s.groups)); {
	case action == 0:
		s.note("cancel %s", p.repo)
		s.do("DELETE", "/v1/repos/"+p.repo+"/packets/1?by=sequence", nil, &struct{}{})
		s.waiting = slices.DeleteFunc(s.waiting, func(q *costlyPacket) bool { return q == p })
	case action < 3:
		t.stopped = !t.stopped
		s.note("%s of %s paused: %v", t.name, g.name, t.stopped)
		s.post("/v1/groups/"+g.name+"/tenant/"+map[bool]string{true: "pause", false: "resume"}[t.stopped], map[string]any{"tenant": t.name})
	case g.paused || !g.absent && chance(s.w.rng, 2):
		g.paused = !g.paused
		s.note("%s paused: %v", g.name, g.paused)
		s.post("/v1/groups/"+g.name, map[string]any{"paused": g.paused})
	default:
		g.absent = !g.absent
		s.note("%s has no worker: %v", g.name, g.absent)
	}
}

// work pulls at least once, so that the groups begin to save up, and continues while any packet is due.
func (s *spender) work() {
	for since := time.Now(); !s.ended; sleep(time.Second) {
		for _, g := range s.groups {
			if g.absent {
				continue
			}
			list := s.pullFrom(g.name, 10, time.Second)
			for _, d := range list { // all were leased before any refund
				s.charge(&d)
			}
			for _, d := range list {
				s.take(&d)
				since = time.Now()
			}
		}
		at := slices.IndexFunc(s.waiting, s.isDue)
		if at < 0 {
			return
		}
		if repo := s.waiting[at].repo; time.Since(since) > recheckTime {
			var lane struct{ Groups any }
			s.do("GET", "/v1/repos/"+repo, nil, &lane)
			s.requireIfCalm(since, false, "no progress: %s waits, with %d left of the budget. The nodes show %v", repo, s.left, lane.Groups)
		}
	}
}

// indexOf returns the place of a delivered packet in s.waiting. It ends the episode if the packet does not wait.
func (s *spender) indexOf(d *jsonDelivery) int {
	at := slices.IndexFunc(s.waiting, func(p *costlyPacket) bool { return p.repo == d.RepoID })
	s.require(at >= 0, "%s is delivered, but does not wait", d.RepoID)
	return at
}

func (s *spender) charge(d *jsonDelivery) {
	if at := s.indexOf(d); !s.ended {
		s.left -= s.waiting[at].cost
		s.require(s.left >= 0, "%s exceeds the budget", d.RepoID)
	}
}

// take finishes a delivered packet, keeps its lease, or holds its tenant.
func (s *spender) take(d *jsonDelivery) {
	at := s.indexOf(d)
	if s.ended {
		return
	}
	p, t := s.waiting[at], s.waiting[at].tenant
	how := pick(s.w.rng, "done", "done", "kept", "kept", "held")
	if s.note("%s: %s", p.repo, how); how == "held" {
		s.settleAs(t.group.name, d, jsonSettlement{Outcome: "retry", HoldTenant: true, Uncharged: true, RetryAfterMs: longLease.Milliseconds()})
		t.stopped = true
		s.left += p.cost // in a group with a tenant budget, an uncharged retry costs only what the worker reports
		return
	}
	if how == "done" {
		s.settleAs(t.group.name, d, jsonSettlement{Outcome: "done"})
	}
	t.room, s.waiting = charges{t.room.packets - 1, t.room.cost - p.cost}, slices.Delete(s.waiting, at, at+1)
}

// canBeServed reports whether only the group's budget can hold the packet back.
func (p *costlyPacket) canBeServed() bool {
	t := p.tenant
	return !t.group.paused && !t.group.absent && !t.stopped && t.room.packets > 0 && t.room.cost >= p.cost
}

// isDue reports whether a packet must be delivered: the burst is not over, the packet fits, and neither the group nor its tenant may save up for another packet.
func (s *spender) isDue(p *costlyPacket) bool {
	return s.left >= s.burst && p.canBeServed() && !slices.ContainsFunc(s.waiting, func(q *costlyPacket) bool {
		return q.canBeServed() && q.cost > s.left || q.tenant == p.tenant && q.cost > q.tenant.room.cost && q.priority >= p.priority
	})
}

// floodLimit checks that a backlog at a limit does not starve its tenant's next lower priority. That priority gets a fifth of its
// partition's turns, and each of the backlog's five repositories may have a partition of its own. So about 30 packets can go first.
func floodLimit(e *script) {
	const backlog = 80
	limit, settings := pick(e.w.rng, auditedLimits...), map[string]any{"name": e.group, "fair_by": "owner"}
	var value any = 1
	if !strings.HasSuffix(limit, "max_in_flight") {
		value = "2/s"
	}
	if field, ok := strings.CutPrefix(limit, "shared "); ok {
		e.post("/v1/limits", map[string]any{"name": sharedLimit, field: value})
		settings["limit"] = sharedLimit
	} else if settings[limit] = value; strings.HasPrefix(limit, "tenant_") {
		settings[limit] = map[string]string{"*": fmt.Sprint(value)}
	}
	e.post("/v1/groups", settings)
	lower, began := e.w.rng.IntN(2), time.Now()
	for i := range backlog {
		e.sendTo(fmt.Sprint("t/r", i%5), priorityNames[lower+1], 1)
	}
	e.sendTo("t/lower", priorityNames[lower], 1)
	for passed := 0; !e.ended; {
		for _, d := range e.pullFrom(e.group, 4, longestPoll) {
			if d.RepoID == "t/lower" {
				return
			}
			e.settleAs(e.group, &d, jsonSettlement{Outcome: "done"})
			passed++
		}
		e.requireIfCalm(began, passed < backlog*3/4 && time.Since(began) < episodeTime, "at %s, %d packets have overtaken a %s one", limit, passed, priorityNames[lower])
	}
}

// sendPoison judges failures as the forwarder does. While the service works for another tenant, each packet that always
// fails must become a dead letter, so that the good packet behind it runs.
func sendPoison(e *script) {
	e.post("/v1/groups", map[string]any{"name": e.group, "fair_by": "owner", "order_policy": "skip", "max_attempts": 2, "backoff_max": "2s"})
	bad := map[string]provider.Failure{}
	for i := range 2 + e.w.rng.IntN(4) {
		repo := fmt.Sprint(pick(e.w.rng, "a", "a", "b"), "/", i)
		bad[repo] = pick(e.w.rng, provider.Failure{Cause: provider.Unclear, Status: http.StatusInternalServerError},
			provider.Failure{Cause: provider.Unclear}, provider.Failure{Cause: provider.Rejected, Status: http.StatusBadRequest})
		e.note("%s always gets the status %d", repo, bad[repo].Status)
		e.sendTo(repo, "normal", 1)
		e.sendTo(repo, "normal", 1)
	}
	c, _, err := e.w.u.dialTo(e.w.u.cluster.addresses(), e.w.account)
	if e.ended = e.ended || err != nil; err != nil {
		return
	}
	defer c.Close()
	var worker sync.WaitGroup
	var ran sync.Map // the repositories whose good packet has run
	judge, began := &provider.Judge{Grace: 5 * time.Second, HoldGroup: chance(e.w.rng, 2)}, time.Now()
	ctx, stop := context.WithCancel(context.Background())
	defer worker.Wait()
	defer stop()
	worker.Go(func() {
		e.w.u.checkError("work", c.Work(ctx, e.group, func(ctx context.Context, d *client.Delivery) error {
			if f, ok := bad[d.RepoID]; ok && d.Sequence == 1 {
				f.Err = errWork
				return judge.Settle(ctx, d, time.Now(), &f)
			}
			ran.Store(d.RepoID, true)
			return judge.Settle(ctx, d, time.Now(), nil)
		}))
	})
	for left := slices.Sorted(maps.Keys(bad)); len(left) > 0 && !e.ended; sleep(2 * time.Second) {
		e.requireIfCalm(began, time.Since(began) < episodeTime, "the bad packets of %v are still retried, with HoldGroup %v", left, judge.HoldGroup)
		e.sendTo("healthy/r", "normal", 1)
		left = slices.DeleteFunc(left, func(repo string) bool { _, ok := ran.Load(repo); return ok })
	}
}

// sendCostly sends costly packets for one tenant, or one group of a shared budget, while the cheap packets of others use half of each period's
// budget. Each costly packet must be delivered within a few periods.
func sendCostly(e *script) {
	const period = 4 * time.Second
	budget, others, began := fmt.Sprint("1000/", period), pick(e.w.rng, 1, 11, 60), time.Now()
	groups := pick(e.w.rng, []string{"g"}, []string{"g", "h"})
	if len(groups) == 1 {
		e.post("/v1/groups", map[string]any{"name": "g", "fair_by": "owner", "budget": budget})
	} else {
		e.post("/v1/limits", map[string]any{"name": sharedLimit, "budget": budget})
		e.post("/v1/groups", map[string]any{"name": "g", "repos": []string{"costly/*"}, "limit": sharedLimit})
		e.post("/v1/groups", map[string]any{"name": "h", "repos": []string{"!costly/*"}, "limit": sharedLimit})
	}
	var sent time.Time // zero while no costly packet waits
	for step, delivered := 0, 0; delivered < 3 && !e.ended; step++ {
		if sent.IsZero() && step%10 == 0 {
			e.sendTo("costly/r", "normal", 950)
			sent = time.Now()
		}
		e.sendTo(fmt.Sprint("t", step%others, "/r"), "normal", 50)
		for _, g := range groups {
			for _, d := range e.pullFrom(g, 10, period/10) {
				if e.settleAs(g, &d, jsonSettlement{Outcome: "done"}); d.RepoID == "costly/r" {
					sent, delivered = time.Time{}, delivered+1
				}
			}
		}
		sleep(time.Until(began.Add(time.Duration(step) * period / 10)))
		e.requireIfCalm(began, sent.IsZero() || time.Since(sent) < 5*period, "costly packet %d starves beside %d tenants in %v", delivered+1, others, groups)
	}
}
