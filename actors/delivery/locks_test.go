package delivery

import (
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

func TestSharedTypesTakeTheirLocks(t *testing.T) {
	var service Service
	workers := newWorkerRegistry(func() time.Duration { return 0 })
	var worker *workerRecord
	for _, x := range []struct {
		name string
		mu   sync.Locker
		call func()
	}{
		{"Service.session", &service.mu, func() { service.findSession(workerKey{}) }},
		{"roster.enter", &workers.mu, func() { worker = workers.acquire(workerKey{}, "g", false) }},
		{"roster.connect", &workers.mu, func() { workers.connect(worker, &WorkerDescription{}, "") }},
		{"roster.after", &workers.mu, func() { workers.listAfter(&WorkerQuery{Limit: 1}) }},
		{"roster.disconnect", &workers.mu, func() { workers.disconnect(worker, false) }},
		{"roster.exit", &workers.mu, func() { workers.release(worker) }},
		{"roster.drop", &workers.mu, func() { workers.removeGroup(0) }},
	} {
		actorstest.Equal(t, x.name+" waits for its lock", actorstest.WaitsForLock(x.mu, x.call), true)
	}
}

func TestSessionsAndLeadersTakeTheirLocks(t *testing.T) {
	withManualService(t, func(c *repository.GroupConfig) { c.RateLimit, c.WorkerRate = 1000, 1000 }, func(t *testing.T, m *manualService) {
		h := m.open(SessionConfig{LargeLeases: true})
		s, g, pl, v := h.s, m.g, m.leader, m.g.variants
		l, other, own := m.lease(h, "r", 1), &openLease{s: s}, &s.worker.limiter
		type calls map[string]func()
		for mu, list := range map[sync.Locker]calls{
			&m.mu: {
				"spawn": func() { m.spawn(func() {}) }, "groupFor": func() { m.groupFor(*g.cfg.Load()) }, "allGroups": func() { m.allGroups() },
				"UpdateGroup": func() { m.UpdateGroup(repository.GroupConfig{}) }, "updateSettings": func() { m.updateSettings(nil) },
				"UnusedFor": func() { m.UnusedFor(9) }, "ForgetGroup": func() { m.ForgetGroup(9) },
			},
			&pl.mu: {
				"isLeading": func() { pl.isLeading() }, "isServing": func() { pl.isServing() }, "endTerm": func() { pl.endTerm(9) },
				"WithoutWorkers": func() { pl.WithoutWorkers(nil) }, "MaintenanceDone": func() { pl.MaintenanceDone(nil) },
				"ensureWindow": func() { pl.ensureWindow(g) }, "addLanes": func() { pl.addLanes(nil) }, "takeLanes": func() { pl.takeLanes(g, 0, 0, nil) },
				"finishLane": func() { pl.finishLane(m.w, &lease.ReadyLane{}, dropLane, 0) }, "wakeForWaitingLanes": pl.wakeForWaitingLanes,
				"suspendAdopted": func() { pl.suspendAdopted(nil) }, "registerLease": func() { pl.registerLease(other, 9) },
				"findLease": func() { pl.findLease(1, "r") }, "extendLease": func() { pl.extendLease(other) }, "expireLeases": func() { pl.expireLeases(0) },
				"retryExpiry": func() { pl.retryExpiry(other) }, "removeLease": func() { pl.removeLease(other) }, "countLeases": func() { pl.countLeases() },
				"queueRenewal": func() { _ = pl.queueRenewal(1, &LeaseRef{"x", 1}, renewRequest{}) }, "runRenewals": func() { pl.runRenewals(0) },
				"finishRound": func() { pl.finishRound(9, nil) }, "applyRenewal": func() { _, _ = pl.applyRenewal(&renewRequest{l: other}) },
				"claimEarly": func() { pl.claimEarly(m.w, "x") }, "rerouteLanes": func() { pl.rerouteLanes(g) }, "takeVariantLanes": func() { pl.takeVariantLanes(g, 0, 0, nil) },
			},
			&g.mu: {
				"acquireSession": func() { g.acquireSession(s.name, true) }, "hasWorkers": func() { g.hasWorkers() }, "isStopped": func() { g.isStopped() },
				"addWaiting": s.addWaiting, "removeWaiting": func() { g.removeWaiting(s) }, "wake": func() { g.wake(1) }, "resetStickySessions": g.resetStickySessions,
				"reserveForEarlyGrant": func() { g.reserveForEarlyGrant(0) }, "describeSessions": func() { g.describeSessions(&diagnosis.Facts{}) },
				"UnusedFor": func() { m.UnusedFor(1) }, "findSession": func() { m.findSession(workerKey{group: 1}) }, "unref": (&session{g: g}).unref,
			},
			&s.mu: {
				"TakeDemandStatus": func() { h.TakeDemandStatus() }, "Held": func() { h.Held() }, "Ask": func() { h.Ask(0) }, "Pending": func() { h.Pending() },
				"dequeue": func() { h.dequeue(0, 0, nil) }, "candidate": func() { s.candidate() }, "reserveEarly": func() { s.reserveEarly(0) },
				"unconfirmedRefusal": func() { _ = h.unconfirmedRefusal(false) }, "isConnected": func() { s.isConnected() }, "wake": s.wake,
				"post": func() { s.post(nil) }, "leasedPackets": func() { s.leasedPackets() }, "markAlive": s.markAlive, "markSilent": s.markSilent,
				"unreserve": func() { s.unreserve(nil, 0) }, "returnOpenAsk": s.returnOpenAsk, "signalReturned": s.signalReturned,
				"wantsReadySignal": func() { s.wantsReadySignal() }, "signalReady": func() { s.signalReady() }, "Release": (&Connection{s: s}).Release,
				"Drain": (&Connection{s: s}).Drain, "SetCredit": func() { (&Connection{s: s}).SetCredit(0) }, "detach": func() { s.detach(&Connection{}, nil) },
			},
			&l.mu: {
				"pending": func() { l.pending() }, "expiryKind": func() { l.expiryKind() }, "leasedPackets": func() { s.leasedPackets() },
				"firstUnsettled": func() { g.firstUnsettled(&Settlement{Repo: "r", Token: l.token}) }, "applyRenewal": func() { _, _ = pl.applyRenewal(&renewRequest{l: l}) },
			},
			&g.limiter.mu: {
				"recheck": g.limiter.recheck, "take": func() { g.limiter.take(s, 1) }, "hasTokens": func() { g.limiter.hasTokens(s) },
				"exhausted": func() { g.limiter.exhausted() }, "refund": func() { g.limiter.refund(1) }, "remove": func() { g.limiter.remove(s) }, "onTimer": g.limiter.onTimer,
			},
			&own.mu: {
				"take": func() { own.take(s, 1) }, "hasTokens": func() { own.hasTokens(s) }, "exhausted": func() { own.exhausted(s) }, "refund": func() { own.refund(s, 1) },
				"onTimer": own.onTimer, "adaptRate": func() { s.adaptRate(0, 0, 0, false) }, "rate": func() { s.rate() },
			},
			&v.mu: {
				"isMatched": func() { v.isMatched("r") }, "addMatched": func() { v.addMatched("r") }, "refresh": v.refresh, "addSilent": func() { v.addSilent("x", 1) },
				"disconnect": func() { v.disconnect("x", 0) }, "countersOf": func() { v.countersOf(false) },
			},
			&g.turns.mu:        {"returnTurn": func() { g.returnTurn(0) }},
			&s.worker.speed.mu: {"batchSize": func() { s.batchSize() }},
		} {
			for name, call := range list {
				actorstest.Equal(t, name+" waits for its lock", actorstest.WaitsForLock(mu, call), true)
			}
		}
	})
}
