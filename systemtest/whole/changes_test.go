package whole

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
)

// These specialists change a group while it is at work.

// changeLease changes the lease of a group whose worker is connected, and then freezes that worker. Its packet must come back
// after the new lease, and not after the old one.
func changeLease(e *script) {
	leases, began := []time.Duration{5 * time.Second, 2 * time.Minute}, time.Now()
	if chance(e.w.rng, 2) {
		slices.Reverse(leases)
	}
	e.post("/v1/groups", map[string]any{"name": e.group, "lease": leases[0].String(), "backoff_base": "1ms", "backoff_max": "1ms"})
	c, card, err := e.w.u.dialTo(e.w.u.cluster.addresses(), e.w.account)
	if e.requireIfCalm(began, err == nil, "connect a worker: %v", err); err != nil {
		return
	}
	var worker sync.WaitGroup
	ctx, stop := context.WithCancel(context.Background())
	defer worker.Wait()
	defer c.Close()
	defer card.unplug()
	defer stop()
	worker.Go(func() {
		_ = c.Work(ctx, e.group, func(context.Context, *client.Delivery) error { // only the other worker's view counts
			card.freeze(true)
			<-ctx.Done()
			return ctx.Err()
		})
	})
	sleep(2 * time.Second)
	e.post("/v1/groups/"+e.group, map[string]any{"lease": leases[1].String()})
	sleep(5 * time.Second)
	e.sendTo("r", "normal", 1)
	sleep(time.Second)
	back := false
	for end := time.Now().Add(2 * progressTime); time.Now().Before(end) && !back && !e.ended; {
		back = len(e.pullFrom(e.group, 1, longestPoll)) > 0
	}
	e.requireIfCalm(began, back == (leases[1] < leases[0]), "after the leases %v, the packet is back: %v", leases, back)
}

// leaveLimit takes a group with a backlog out of a shared budget. The other group must get most of what was not used.
func leaveLimit(e *script) {
	const budget = 40
	began := time.Now()
	e.post("/v1/limits", map[string]any{"name": sharedLimit, "budget": fmt.Sprint(limitWithBurst(budget), "/d")})
	for _, g := range []string{"g", "h"} {
		e.post("/v1/groups", map[string]any{"name": g, "repos": []string{g + "/*"}, "limit": sharedLimit})
		for i := range budget {
			e.sendTo(fmt.Sprint(g, "/", i), "normal", 1)
		}
	}
	used := len(e.pullFrom("g", 1, longestPoll))
	if chance(e.w.rng, 2) {
		e.do("DELETE", "/v1/groups/g", nil, &struct{}{})
	} else {
		e.post("/v1/groups/g", map[string]any{"limit": ""})
	}
	for n := 1; n > 0; used += n {
		n = len(e.pullFrom("h", budget, longestPoll))
	}
	e.requireIfCalm(began, used >= budget*3/4 && used <= budget, "the groups have got %d of a budget of %d", used, budget)
}
