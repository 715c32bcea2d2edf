// Command trial runs the reviewer example on three nodes and six workers, kills a leader, and checks the requests that
// the provider has received. Run it in a checkout, because it builds the worker. docs/integrations/reviewer.md explains it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/systemtest/production"
)

// The provider's limits for each period, and the size of the trial.
const (
	requestLimit = 50
	tokenLimit   = 40_000

	nodes, workers = production.Nodes, 6
)

type options struct {
	period, grace    time.Duration
	outage           time.Duration
	pushes, branches int
	minUse, maxRatio float64
	url              string
	shared, tenants  bool
}

func main() {
	log.SetFlags(0)
	production.RunIfNode()
	var o options
	flag.DurationVar(&o.period, "period", time.Minute, "the period of the provider's limits; all other times scale with it")
	flag.DurationVar(&o.grace, "grace", 0, "how much the provider shortens its window, for a machine so busy that requests arrive late")
	flag.IntVar(&o.pushes, "pushes", 500, "the number of pushes")
	flag.IntVar(&o.branches, "branches", 20, "the number of branches; a repository has two")
	flag.Float64Var(&o.minUse, "min-use", 90, "the `percentage` of the tighter limit that must be used while work waits")
	flag.StringVar(&o.url, "url", "", "the `URL` of a real model's API, up to /chat/completions; the limits still apply")
	flag.BoolVar(&o.shared, "shared", false, "let two groups share the provider, and give each of three tenants its own limits")
	flag.BoolVar(&o.tenants, "tenants", false, "run ten tenants through an outage, one tenant's 429s and another's invalid requests")
	flag.DurationVar(&o.outage, "outage", 5*time.Minute, "with -tenants, how long the provider is down")
	flag.Float64Var(&o.maxRatio, "max-ratio", 0, "with -tenants, fail if one tenant's trouble multiplies the others' p99 by more than this; 0 only reports it")
	flag.Parse()
	if err := run(o); err != nil {
		log.Fatal(err)
	}
}

func run(o options) error {
	switch {
	case o.period < time.Second || o.grace < 0 || o.grace >= o.period:
		return errors.New("-period must be at least 1s, and -grace between 0s and the period")
	case o.branches < 1 || o.pushes < o.branches:
		return errors.New("-branches must be between 1 and -pushes")
	case o.tenants && (o.shared || o.url != "" || o.outage <= 0 || o.pushes < minTenantPushes):
		return fmt.Errorf("-tenants needs a positive -outage and at least %d pushes, and works with neither -shared nor -url", minTenantPushes)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if o.tenants {
		return runTenants(ctx, o)
	}
	model, err := o.model()
	if err != nil {
		return err
	}
	p := newProvider(model, o.period-o.grace)
	mux := http.NewServeMux()
	mux.Handle("POST /chat/completions", p)
	mux.HandleFunc(diffRoute, serveDiff)
	server := httptest.NewServer(mux)
	defer server.Close()

	cluster, err := startCluster(ctx, o, server.URL, server.URL)
	if err != nil {
		return err
	}
	defer cluster.stop()
	fmt.Printf("%d nodes, %d workers; the provider allows %d requests and %d tokens in %v\n", nodes, workers, requestLimit, tokenLimit, o.period-o.grace)
	branches, err := cluster.push(ctx, o)
	lastPush := time.Now()
	for _, group := range o.groups() {
		if err == nil {
			err = cluster.awaitReviews(ctx, group, 3*o.period+5*time.Minute)
		}
	}
	if err != nil {
		return fmt.Errorf("%w\n%s", err, cluster.fleet.LogTails())
	}
	return report(ctx, cluster.client, o, p.observed(), branches, lastPush)
}

// model returns the handler for the requests that are within the limits.
func (o options) model() (http.Handler, error) {
	if o.url == "" {
		return standIn{answerTime: o.period / 30}, nil
	}
	target, err := url.Parse(o.url)
	if err != nil || target.Host == "" {
		return nil, fmt.Errorf("-url: %q is not a URL such as http://127.0.0.1:8080/v1", o.url)
	}
	return &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }}, nil
}

func (o options) groups() []string {
	if o.shared {
		return []string{"reviewers", "auditors"}
	}
	return []string{"reviewers"}
}

// createGroups uses the settings from docs/integrations/reviewer.md, with the durations scaled to o.period.
func (o options) createGroups(ctx context.Context, c *client.Client) error {
	if o.tenants {
		return o.createTenantGroup(ctx, c)
	}
	s := client.GroupSettings{NewestBy: new("meta:branch"), Debounce: new(o.period / 60), DebounceMax: new(o.period / 6)}
	s.MaxAttempts, s.OrderPolicy = new(5), new("skip")
	if o.shared {
		return o.createSharingGroups(ctx, c, s)
	}
	s.RateLimit, s.RatePeriod, s.Budget, s.BudgetPeriod = new(requestLimit), &o.period, new(tokenLimit), &o.period
	_, err := c.CreateGroup(ctx, o.groups()[0], s)
	return err
}
