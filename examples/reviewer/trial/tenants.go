package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/cadence"
)

const (
	tenantCount, reposPerTenant  = 10, 4
	limitedTenant, invalidTenant = "tenant-3", "tenant-7"
	invalidRepos                 = 200
	minTenantPushes              = 8 * tenantCount // two repositories of each tenant in each phase
)

func tenantName(i int) string { return fmt.Sprint("tenant-", i%tenantCount) }

// phase is one part of the trial with -tenants.
type phase struct {
	name    string
	length  time.Duration
	culprit string                      // the tenant that is in trouble, if there is only one
	trouble func(context.Context) error // runs while the pushes are sent
	pushes  []tenantPush
}

// tenantPush is a valid push. Each has a branch of its own, so that the provider's record shows how often it was reviewed.
type tenantPush struct {
	branch
	tenant string
	at     time.Time
}

// createTenantGroup counts the tenants' use for a day, so that no charge expires during the trial. No limit should be reached.
// There is no debounce, because a constant delay would hide a rise of the latency.
func (o options) createTenantGroup(ctx context.Context, c *client.Client) error {
	requests, tokens := o.pushes, o.pushes*pushCost
	shared := client.SharedLimitSettings{RateLimit: new(fmt.Sprint(2*requests, "/", o.period)), Budget: new(fmt.Sprint(2*tokens, "/", o.period))}
	if _, err := c.CreateSharedLimit(ctx, "provider", shared); err != nil {
		return err
	}
	_, err := c.CreateGroup(ctx, o.groups()[0], client.GroupSettings{
		Limit: new("provider"), FairBy: new("owner"), MaxAttempts: new(5), OrderPolicy: new("skip"),
		TenantRateLimit: map[string]string{"*": fmt.Sprint(requests, "/d")}, TenantBudget: map[string]string{"*": fmt.Sprint(tokens, "/d")},
	})
	return err
}

// runTenants runs a calm phase and three with trouble. Each phase has a quarter of the pushes, and ends when these are reviewed.
func runTenants(ctx context.Context, o options) error {
	g := &gateway{model: standIn{answerTime: o.period / 60}}
	p := newProvider(g, 0) // an empty window refuses nothing
	server := &portServer{addr: "127.0.0.1:0", handler: p}
	if err := server.start(); err != nil {
		return err
	}
	defer func() { _ = server.stop() }() // the trial's result is already known
	mux := http.NewServeMux()
	mux.HandleFunc(diffRoute, serveDiff)
	forge := httptest.NewServer(mux)
	defer forge.Close()
	c, err := startCluster(ctx, o, "http://"+server.addr, forge.URL)
	if err != nil {
		return err
	}
	defer c.stop()
	fmt.Printf("%d nodes, %d workers, %d tenants\n", nodes, workers, tenantCount)

	phases := []*phase{
		{name: "calm", length: o.period, trouble: func(context.Context) error { return nil }},
		{name: "outage", length: o.outage, trouble: func(ctx context.Context) error { return g.outage(ctx, server, o.outage) }},
		{name: "429", length: o.period, culprit: limitedTenant, trouble: func(ctx context.Context) error {
			g.limited.Store(true)
			defer g.limited.Store(false)
			cadence.Sleep(ctx, o.period)
			return nil
		}},
		{name: "400", length: o.period, culprit: invalidTenant, trouble: c.pushInvalid},
	}
	// One review for each tenant comes first, so that the start of the workers does not raise the baseline.
	warmUp := &phase{name: "warm-up", trouble: phases[0].trouble}
	err = c.runPhase(ctx, o, warmUp, tenantCount)
	for _, ph := range phases {
		if err == nil {
			err = c.runPhase(ctx, o, ph, o.pushes/len(phases))
		}
	}
	if err == nil { // the invalid requests are still being tried, so stop them before the charges are read
		err = c.client.PauseTenant(ctx, o.groups()[0], invalidTenant)
	}
	if err == nil {
		err = c.awaitTenants(ctx, o, func(t client.Tenant) bool { return t.Running > 0 })
	}
	if err != nil {
		return fmt.Errorf("%w\n%s", err, c.fleet.LogTails())
	}
	return reportTenants(ctx, c.client, o, g, p.observed(), phases[0], append(phases, warmUp))
}

// runPhase sends valid pushes at a steady rate, for all tenants in turn, and waits for their reviews.
func (c *cluster) runPhase(ctx context.Context, o options, ph *phase, pushes int) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	sendsInvalid := func(tenant string) bool { return tenant == invalidTenant && tenant == ph.culprit }
	ended, start := make(chan error, 1), time.Now()
	go func() { ended <- ph.trouble(ctx) }()
	for i := range pushes {
		if sendsInvalid(tenantName(i)) {
			continue
		}
		cadence.Sleep(ctx, time.Until(start.Add(ph.length*time.Duration(i)/time.Duration(pushes))))
		x := tenantPush{tenant: tenantName(i), at: time.Now()}
		x.repo, x.name = fmt.Sprint(x.tenant, "/service-", i/tenantCount%reposPerTenant), fmt.Sprint(ph.name, "-", i)
		if err := x.push(ctx, c.client); err != nil {
			cancel()
			return errors.Join(err, <-ended)
		}
		ph.pushes = append(ph.pushes, x)
	}
	if err := <-ended; err != nil {
		return err
	}
	if err := c.awaitTenants(ctx, o, func(t client.Tenant) bool { return t.Waiting+t.Running > 0 && !sendsInvalid(t.Name) }); err != nil {
		return fmt.Errorf("phase %s: %w", ph.name, err)
	}
	fmt.Printf("%s: %d pushes in %v, finished after %v\n", ph.name, len(ph.pushes), ph.length, time.Since(start).Round(time.Second))
	return nil
}

func (c *cluster) pushInvalid(ctx context.Context) error {
	for i := range invalidRepos {
		b := branch{repo: fmt.Sprint(invalidTenant, "/broken-", i), name: invalidBranch}
		if err := b.push(ctx, c.client); err != nil {
			return err
		}
	}
	return nil
}

// awaitTenants waits until no tenant is busy.
func (c *cluster) awaitTenants(ctx context.Context, o options, busy func(client.Tenant) bool) error {
	ctx, cancel := context.WithTimeout(ctx, o.outage+2*o.period+time.Minute)
	defer cancel()
	for {
		list, err := c.client.Tenants(ctx, o.groups()[0])
		if list = slices.DeleteFunc(list, func(t client.Tenant) bool { return !busy(t) }); err == nil && len(list) == 0 {
			return nil
		}
		if !cadence.Sleep(ctx, 500*time.Millisecond) {
			return fmt.Errorf("wait for the tenants %+v: %w", list, errors.Join(err, context.Cause(ctx)))
		}
	}
}
