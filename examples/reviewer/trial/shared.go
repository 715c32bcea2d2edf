package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
)

// tenants lists the owners of the repositories, with their limits for each period in each group. The second tenant runs
// out of tokens, and the third out of requests. One group's tenants together could use up the provider's limits, so only
// the shared limit keeps that group from starving the other.
var tenants = []struct {
	name             string
	requests, tokens int
}{{"acme", 40, 32_000}, {"globex", 20, 5_000}, {"initech", 4, 10_000}}

// minGroupShare is the percentage of the requests that each of the two groups must get while work waits.
const minGroupShare = 40

// createSharingGroups creates the provider's limits as a shared limit, and the groups that use it.
func (o options) createSharingGroups(ctx context.Context, c *client.Client, s client.GroupSettings) error {
	perPeriod := func(n int) string { return fmt.Sprint(n, "/", o.period) }
	s.Limit, s.FairBy, s.TenantRateLimit, s.TenantBudget = new("provider"), new("owner"), map[string]string{}, map[string]string{}
	for _, t := range tenants {
		s.TenantRateLimit[t.name], s.TenantBudget[t.name] = perPeriod(t.requests), perPeriod(t.tokens)
	}
	_, err := c.CreateSharedLimit(ctx, *s.Limit, client.SharedLimitSettings{RateLimit: new(perPeriod(requestLimit)), Budget: new(perPeriod(tokenLimit))})
	for _, group := range o.groups() {
		if err == nil {
			_, err = c.CreateGroup(ctx, group, s)
		}
	}
	return err
}

// checkShares checks that no group has starved, and that no tenant has exceeded its limits.
func (o options) checkShares(check func(ok bool, format string, args ...any), seen *observation, lastPush time.Time) {
	contested := seen.only(func(r request) bool { return r.at.Before(lastPush) })
	for _, group := range o.groups() {
		own := contested.only(func(r request) bool { return r.group == group })
		share := 100 * float64(len(own.requests)) / float64(len(contested.requests))
		check(share >= minGroupShare, "%s made %.1f %% of the requests while work waited", group, share)
		for _, t := range tenants {
			requests, tokens := seen.only(func(r request) bool { return r.group == group && strings.HasPrefix(r.repo, t.name+"/") }).peak(o.period - o.grace)
			check(requests <= t.requests && tokens <= t.tokens, "  %s used at most %d of its %d requests and %d of its %d tokens", t.name, requests, t.requests, tokens, t.tokens)
		}
	}
}

// peak returns the highest number of requests, and the highest number of tokens, in any time window of the given length.
func (o *observation) peak(window time.Duration) (requests, tokens int) {
	for _, r := range o.requests {
		recent, sum := o.within(r.at, window)
		requests, tokens = max(requests, len(recent)), max(tokens, sum)
	}
	return requests, tokens
}
