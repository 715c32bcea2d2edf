package whole

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/waystation/waystation/client"
)

// finishLimit is the time allowed to process all packets after the faults end.
const finishLimit = 30 * time.Minute

// finish processes all remaining packets and dead letters with workers that never fail, and checks
// that no packet is missing.
func (u *randomUser) finish() {
	admin := u.newJSONClient(u.random)
	u.awaitCalm()
	admin.setSharedLimits(limits{})
	for _, g := range u.groups {
		admin.setSharing(g, false)
		admin.setLimits(g, limits{})
		admin.setTenants(g, tenants{fairBy: g.tenants.current().fairBy})
		admin.resume(g)
	}
	steps := u.newGroupLedger(stepsGroup)
	steps.since, u.groups = time.Time{}, append(u.groups, steps)
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, len(u.groups))
	var clients []*client.Client
	for _, g := range u.groups {
		w := &worker{u: u, g: g, name: "last-" + g.name, rng: rand.New(rand.NewPCG(0, 0)), neverFails: true}
		c, _, err := u.dial(client.WithObserver(w.observer()))
		if err != nil {
			u.violate("dial: %v", err)
			stop()
			return
		}
		clients = append(clients, c)
		go func() { ended <- c.Work(ctx, g.name, w.handle, client.WithWorkerName(w.name)) }()
	}
	for end := time.Now().Add(finishLimit); u.noViolations() && !u.finished(clients[0]); sleep(10 * time.Second) {
		if !time.Now().Before(end) {
			u.violate("not everything was worked off in %v", finishLimit)
			u.checkOutcomes(clients[0])
			break
		}
	}
	u.checkZero("with all packets settled", zeroWhenIdle)
	stop()
	for range u.groups {
		if err := <-ended; err != nil {
			u.violate("the last work: %v", err)
		}
	}
	if u.noViolations() {
		u.checkOutcomes(clients[0])
		for _, g := range u.groups {
			u.checkHistory(g)
		}
		u.checkSharedLimit()
		u.checkReplicasAgree()
	}
	for _, c := range clients {
		c.Close()
	}
	u.checkZero("without clients", zeroWhenAlone)
}

// The finished method redrives all dead letters. It returns true if there were no dead letters and no packet is waiting.
func (u *randomUser) finished(c *client.Client) bool {
	all := u.idle(c) // check this first, because a waiting packet can still expire and become a dead letter
	for _, g := range u.groups {
		letters, _, err := c.DeadLetters(context.Background(), client.DeadLetterQuery{Group: g.name, Limit: 1000})
		if err != nil {
			u.violate("list dead letters: %v", err)
			return false
		}
		for _, l := range letters {
			u.checkDeadLetter(g, &l)
		}
		if len(letters) > 0 {
			u.redrive(u.random, c, client.DeadLetterQuery{Group: g.name}, g)
		}
		all = all && len(letters) == 0
	}
	return all
}

// idle reports whether the relay shows no waiting packet for any group.
func (u *randomUser) idle(c *client.Client) bool {
	repos := slices.Clone(u.repos)
	for _, p := range u.allPackets() {
		if p.send.Unordered {
			repos = append(repos, p.repo())
		}
	}
	for _, repo := range repos {
		info, err := c.Repository(context.Background(), repo)
		if client.ErrorCode(err) == client.CodeNotFound {
			continue
		}
		if err != nil {
			u.violate("ask for %s: %v", repo, err)
			return false
		}
		for _, g := range info.Groups {
			if g.Waiting > 0 {
				return false
			}
		}
	}
	return true
}

// checkDeadLetter checks the reason of a dead letter whose packet has a receipt (P7).
func (u *randomUser) checkDeadLetter(g *groupLedger, l *client.DeadLetter) {
	u.ledger.mu.Lock()
	p := u.ledger.bySequence[packetKey{l.RepoID, l.Sequence}]
	u.ledger.mu.Unlock()
	if p != nil && l.RedriveOf == 0 {
		u.checkReason(g, p, l.Reason, l.At)
	}
}

// maybeDiscarded reports whether a packet could have been a dead letter that a discard matched.
func (g *groupLedger) maybeDiscarded(p *sentPacket) bool {
	for _, q := range g.discards {
		w := g.stateOf(p)
		why := map[string]bool{
			"": true, "attempts": w.failed, "rejected": w.reportedDead, "poison": true, "parked": g.settings.everParked,
			"expired": g.settings.everHadTTL || p.send.TimeToLive > 0,
		}
		if why[q.Reason] && (q.RepoID == "" || q.RepoID == p.send.RepoID) && (q.Sequence == 0 || q.Sequence == p.sequence) {
			return true
		}
	}
	return false
}

// checkHistory checks the guarantees that can be verified only with the complete list of a group's handler calls.
func (u *randomUser) checkHistory(g *groupLedger) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, l := range g.limits {
		u.checkLimits(g.name, "", l.value, g.callsWithin(l.span))
	}
	for _, x := range g.tenants {
		u.checkTenants(g, x)
	}
	for _, x := range g.readings {
		u.checkReading(g, x)
	}
	u.checkHolds(g)
	u.checkSteps(g)
}
