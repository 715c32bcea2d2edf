package server

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// provider simulates the external service that the workers of the group "g" call.
type provider struct {
	mu             sync.Mutex
	calls          []providerCall
	inFlight, peak int
}

type providerCall struct {
	repo string
	at   time.Time
}

// serve runs a worker on node f until the test ends. For each packet, the worker records one call and runs the handler.
func (p *provider) serve(f *fixture, handle func(*client.Delivery) error) {
	p.serveWith(f, 4, handle)
}

func (p *provider) serveWith(f *fixture, handlers int, handle func(*client.Delivery) error) {
	p.serveGroup(f, "g", handlers, handle)
}

func (p *provider) serveGroup(f *fixture, group string, handlers int, handle func(*client.Delivery) error, options ...client.WorkOption) {
	c := testkit.Must(client.Dial(f.ctx, f.cfg.Listen, client.WithDialer(func(ctx context.Context, target string) (net.Conn, error) {
		return f.run.hooks.Network.Dial(ctx, "tcp", target)
	})))
	ctx, stop := context.WithCancel(f.t.Context())
	var worker sync.WaitGroup
	worker.Go(func() {
		_ = c.Work(ctx, group, func(_ context.Context, d *client.Delivery) error { // Work returns when the test ends or the node stops
			p.mu.Lock()
			p.calls, p.inFlight = append(p.calls, providerCall{d.RepoID, time.Now()}), p.inFlight+1
			p.peak = max(p.peak, p.inFlight)
			p.mu.Unlock()
			defer func() { p.mu.Lock(); p.inFlight--; p.mu.Unlock() }()
			return handle(d)
		}, append(options, client.WithConcurrency(handlers))...)
	})
	f.t.Cleanup(func() { stop(); worker.Wait(); c.Close() })
}

func takes(d time.Duration) func(*client.Delivery) error {
	return func(*client.Delivery) error { <-time.After(d); return nil }
}

func (p *provider) log() []providerCall {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.calls)
}

// busiest returns the highest number of calls in any interval of the given length.
func (p *provider) busiest(period time.Duration) (most int) {
	log, first := p.log(), 0
	for i := range log {
		for log[i].at.Sub(log[first].at) >= period {
			first++
		}
		most = max(most, i-first+1)
	}
	return most
}

// sendCosts publishes n packets to each repository. Each packet has the given cost.
func (f *fixture) sendCosts(cost, n int, repos ...string) {
	f.t.Helper()
	for _, repo := range repos {
		f.postOK("/v1/packets", `{"packets":[`+strings.Repeat(fmt.Sprintf(`,{"repo_id":%q,"cost":%d}`, repo, cost), n)[1:]+`]}`)
	}
}

// spreadRepos returns n repository names per partition. Consecutive names belong to different partitions.
func (f *fixture) spreadRepos(n int) []string { return f.spreadReposWithPrefix("s", n) }

// spreadReposWithPrefix is spreadRepos for names that start with the given prefix.
func (f *fixture) spreadReposWithPrefix(prefix string, n int) (list []string) {
	for i, partitions := 0, len(f.relay.Partitions()); len(list) < n*partitions; i++ {
		if repo := fmt.Sprint(prefix, i); int(f.relay.PartitionOf([]byte(repo))) == len(list)%partitions {
			list = append(list, repo)
		}
	}
	return list
}

// wantWaitsFor checks that the group waits for the given limit. The repository's status, the group list and the metrics must all report that limit.
func wantWaitsFor(nodes []*fixture, repo, reason, limit string) {
	f := nodes[0]
	f.t.Helper()
	status := testkit.Must(f.rpc.GetRepository(f.ctx, &waystationv1.GetRepositoryRequest{RepoId: repo})).GetGroups()[0].GetStatus()
	counts := testkit.Must(f.rpc.ListGroups(f.ctx, &waystationv1.ListGroupsRequest{Counts: true})).GetGroups()[0].GetCounts()
	exported := slices.ContainsFunc(nodes, func(f *fixture) bool {
		return f.series(`waystation_actors_group_limited{group="g",limit="`+limit+`",namespace="default"}`) == 1
	})
	testkit.Equal(f.t, status.GetText(), []any{status.GetReason(), counts.GetLimitedBy(), counts.GetHeldUntil() != nil, exported}, []any{reason, limit, limit == "held", true})
}

func TestRateLimitIsExactWhenALeaderIsKilled(t *testing.T) {
	for _, home := range []bool{true, false} {
		withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
			nodes[0].postOK("/v1/groups", `{"name":"g","rate_limit":20,"rate_period":"1m"}`)
			at := int(repository.Pool{Group: testkit.Must(nodes[0].delivery.GroupID("g"))}.Home(3))
			if !home {
				at = (at + 1) % 3
			}
			survivors := survivorsOf(nodes, at)
			var p provider
			repos := survivors[0].spreadRepos(2)
			survivors[0].sendCosts(1, 20, repos...)
			for _, f := range survivors {
				p.serve(f, takes(time.Second))
			}
			advance(30 * time.Second)
			wantWaitsFor(nodes, repos[0], "rate_limited", "rate_limit")
			advance(33 * time.Second) // advance into the limit's second period, while packets are in flight
			killLeaderOf(t, nodes, at)
			advance(100 * time.Second)
			wantBetween(t, "calls", len(p.log()), 53, 60)
			testkit.Equal(t, "the most in a minute", p.busiest(time.Minute), 20)
		})
	}
}

func TestOnePartitionGetsTheWholeRateLimit(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f := nodes[1]
		f.postOK("/v1/groups", `{"name":"g","rate_limit":30}`)
		f.sendCosts(1, 400, f.repoIn(0))
		var p provider
		p.serve(f, takes(0))
		advance(10 * time.Second)
		if n, most := len(p.log()), p.busiest(time.Second); n < 280 || most > 30 {
			t.Fatalf("%d calls in ten seconds, at most %d in one", n, most)
		}
	})
}

func TestMaxInFlightHoldsForAllWorkers(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f := nodes[0]
		f.postOK("/v1/groups", `{"name":"g","max_in_flight":2}`)
		repos := f.spreadRepos(3)
		f.sendCosts(1, 3, repos...)
		var p provider
		for _, f := range nodes {
			p.serve(f, takes(time.Second))
		}
		advance(500 * time.Millisecond)
		idle := slices.IndexFunc(repos, func(repo string) bool {
			return !slices.ContainsFunc(p.log(), func(c providerCall) bool { return c.repo == repo })
		})
		wantWaitsFor(nodes, repos[idle], "max_in_flight", "max_in_flight")
		advance(14 * time.Second)
		testkit.Equal(t, "calls, and the most at once", []int{len(p.log()), p.peak}, []int{27, 2})
	})
}

func TestPullsWithoutWaitWorkOffALimitedGroup(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f := nodes[0]
		f.postOK("/v1/groups", `{"name":"g","max_in_flight":1}`)
		f.sendCosts(1, 2, f.spreadRepos(1)...)
		for range 6 {
			list, _ := f.postOK("/v1/groups/g/pull", `{}`)["deliveries"].([]any)
			if len(list) != 1 {
				t.Fatalf("pulled %v", list)
			}
			d, _ := list[0].(map[string]any)
			body := fmt.Sprintf(`{"settlements":[{"repo_id":%q,"sequence":%q,"lease_token":%q,"outcome":"done"}]}`, d["repo_id"], d["sequence"], d["lease_token"])
			testkit.Equal(t, "settle", f.post("/v1/groups/g/settle", body).Code, http.StatusOK)
		}
	})
}

func TestCheapPacketsDoNotStarveAnExpensiveOne(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f := nodes[0]
		f.postOK("/v1/groups", `{"name":"g","budget":1000}`)
		repos := f.spreadRepos(2)
		f.sendCosts(50, 100, repos[:5]...)
		var p provider
		for _, f := range nodes {
			p.serve(f, takes(200*time.Millisecond))
		}
		advance(2 * time.Second)
		f.sendCosts(990, 1, repos[5])
		advance(4 * time.Second)
		log := p.log()
		at := slices.IndexFunc(log, func(c providerCall) bool { return c.repo == repos[5] })
		testkit.Equal(t, "delivered between cheap packets", at > 0 && at < len(log)-1, true)
	})
}

func TestRealCostIsRefundedOrCharged(t *testing.T) {
	for cost, calls := range map[uint32]int{10: 6, 50: 2} { // a call starts only if its estimated cost fits into the remaining budget
		withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
			f := nodes[0]
			f.postOK("/v1/groups", `{"name":"g","budget":100,"budget_period":"1h"}`)
			repos := f.spreadRepos(1)
			var p provider
			p.serve(f, func(d *client.Delivery) error { d.SetCost(cost); return nil })
			for i := range 9 {
				f.sendCosts(45, 1, repos[i%3])
				advance(300 * time.Millisecond)
			}
			testkit.Equal(t, fmt.Sprint("calls that cost ", cost), len(p.log()), calls)
			wantWaitsFor(nodes, repos[0], "budget", "budget")
		})
	}
}

func TestReportedCostStopsAllNodes(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f := nodes[0]
		f.postOK("/v1/groups", `{"name":"g","budget":1000,"budget_period":"1m"}`)
		f.sendCosts(1, 1, f.spreadRepos(10)...)
		var p provider
		p.serveWith(f, 1, func(d *client.Delivery) error {
			if len(p.log()) == 6 { // the other partitions have borrowed a share by now
				d.SetCost(1000)
			}
			return takes(time.Second)(d)
		})
		advance(15 * time.Second)
		if n := len(p.log()); n < 6 || n > 7 { // a seventh call may start before the reported cost takes effect
			t.Errorf("%d calls, of which the sixth cost the whole budget", n)
		}
	}, withOneCopy)
}

func TestPrioritiesShareSlotsOnAllNodes(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f := nodes[0]
		f.postOK("/v1/groups", `{"name":"g","max_in_flight":4}`)
		var p provider
		// send publishes packets to repositories whose names begin with the priority. It returns the number of calls so far.
		send := func(priority string, n int) int {
			var list []string
			for i := range n {
				list = append(list, fmt.Sprintf(`{"repo_id":"%s%d","priority":%[1]q}`, priority, i))
			}
			f.postOK("/v1/packets", `{"packets":[`+strings.Join(list, ",")+`]}`)
			return len(p.log())
		}
		letters := func(from, n int) (s string) {
			for end := time.Now().Add(time.Minute); len(p.log()) < from+n; advance(100 * time.Millisecond) {
				if time.Now().After(end) {
					t.Fatalf("only %d calls of %d", len(p.log()), from+n)
				}
			}
			for _, c := range p.log()[from : from+n] {
				s += c.repo[:1]
			}
			return s
		}
		send("low", 400)
		for _, f := range nodes {
			p.serveWith(f, 2, takes(50*time.Millisecond))
		}
		letters(0, 20)
		if got := letters(send("high", 1), 16); !strings.Contains(got, "h") {
			t.Errorf("the calls after one urgent packet are %s", got)
		}
		send("high", 250)
		got := letters(send("normal", 100)+20, 210) // the ideal is 160 packets of high, 40 of normal and 10 of low priority
		if h, n, l := strings.Count(got, "h"), strings.Count(got, "n"), strings.Count(got, "l"); h < 130 || n < 20 || l < 3 || l > 25 {
			t.Errorf("%d high, %d normal and %d low: %s", h, n, l, got)
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		testkit.Equal(t, "the most calls at once", p.peak, 4)
	}, withOneCopy) // with more replicas, one node would lead all partitions
}

func TestHoldReachesAllNodesAndEndsWithOneTrial(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f := nodes[0]
		f.postOK("/v1/groups", `{"name":"g"}`)
		repos := f.spreadRepos(4)
		var p provider
		for _, f := range nodes {
			p.serve(f, func(d *client.Delivery) error {
				if len(p.log()) == 1 {
					return client.HoldGroup(errInjected, 10*time.Second)
				}
				return takes(2 * time.Second)(d)
			})
		}
		f.sendCosts(1, 1, repos[0])
		advance(time.Second)
		f.sendCosts(1, 1, repos[1:]...)
		advance(8 * time.Second)
		testkit.Equal(t, "calls during the hold", len(p.log()), 1)
		wantWaitsFor(nodes, repos[1], "held", "held")
		advance(2500 * time.Millisecond)
		testkit.Equal(t, "calls with the trial", len(p.log()), 2)
		advance(2 * time.Second)
		testkit.Equal(t, "calls after it", len(p.log()), 4)
		advance(10 * time.Second)
		testkit.Equal(t, "calls in the end", len(p.log()), 13)
	})
}

func TestDebounceIsNamedAsTheReason(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		f.postOK("/v1/groups", `{"name":"g","newest_by":"repo","debounce":"30s"}`)
		f.sendCosts(1, 1, "r")
		status := testkit.Must(f.rpc.GetRepository(f.ctx, &waystationv1.GetRepositoryRequest{RepoId: "r"})).GetGroups()[0].GetStatus()
		counts := testkit.Must(f.rpc.ListGroups(f.ctx, &waystationv1.ListGroupsRequest{Counts: true})).GetGroups()[0].GetCounts()
		testkit.Equal(t, "reason, wait, count", []any{status.GetReason(), time.Until(status.GetUntil().AsTime()).Round(time.Second), counts.GetDebounced()},
			[]any{"debounced", 30 * time.Second, uint64(1)})
		f.wantMetrics(`waystation_debounced_packets{group="g",namespace="default"} 1`)
	})
}

func TestLimitsInJSONAsPeopleWriteThem(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		g := f.postOK("/v1/groups", `{"name":"g","rate_limit":1.250,"budget":"40k TPM","max_in_flight":"1,000","worker_rate":"120/min"}`)
		testkit.Equal(t, "settings", fmt.Sprintln(g["rate_limit"], g["rate_period"], g["budget"], g["budget_period"], g["max_in_flight"], g["worker_rate"]), "2 1.6s 40000 1m0s 1000 2\n")
		f.postRefused("/v1/groups/g", `{"budget":"40,5/m"}`, http.StatusBadRequest, "groups of three")
	})
}
