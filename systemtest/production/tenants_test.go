package production_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/systemtest/production"
)

func TestActivityNamesRunningPacketsAndTenants(t *testing.T) {
	t.Parallel()
	team := testkit.Must(cluster.NewTeam(t.Context()))
	testkit.Must(team.Run(t.Context(), "group", "create", "g", "--fair-by", "meta:customer", "--tenant-weight", "acme=3", "--lease", "1h"))
	c := testkit.Must(team.Dial(t.Context()))
	defer c.Close()
	for i := range 5 {
		testkit.Must(c.Publish(t.Context(), &client.Packet{RepoID: fmt.Sprint("r", i), Metadata: map[string]string{"customer": "acme"}}))
	}
	awaitAnswer(t, team, "POST", "/v1/groups/g/pull", `{"max":1,"worker":"w1","wait_ms":30000}`, `"r0"`)
	testkit.Must(c.Publish(t.Context(), &client.Packet{RepoID: "without a tenant"}))
	for _, want := range []string{
		`{"repo_id":"r0","sequence":"1","worker":"w1",`, `"running_count":"1",`,
		`[{"name":"acme","weight":3,"running":"1","waiting":"4"},{"name":"","weight":1,"running":"0","waiting":"1"}]`,
	} {
		awaitAnswer(t, team, "GET", "/v1/groups/g/activity", "", want)
	}
}

const (
	floodHandlers = 32
	packetWork    = 50 * time.Millisecond
	// A killed leader stalls about 25 samples. The phase is long enough that they stay well below 1 % of all, and do not decide p99.
	floodPhase = 120 * time.Second
	// paidPackets is twice what the handlers can finish in a phase, so the paid tenant stays busy.
	paidPackets = 2 * floodHandlers * int(floodPhase/packetWork)
)

// BenchmarkTenantFlood measures what one tenant's flood does to fifty tenants that each send a packet a second. It
// runs them once without the flood, and once with it and a second busy tenant of weight 3. Each phase kills a leader.
func BenchmarkTenantFlood(b *testing.B) {
	x := &floodRun{b: b, cluster: testkit.Must(production.Start(b.Context(), b.TempDir()))}
	b.Cleanup(x.cluster.Stop)
	testkit.Must(x.cluster.Team.Run(b.Context(), "group", "create", "g", "--fair-by", "owner", "--tenant-weight", "paid=3"))
	x.client = testkit.Must(x.cluster.Team.Dial(b.Context()))
	b.Cleanup(func() { _ = x.client.Close() })
	for b.Loop() {
		x.measure("quiet")
		x.flood("flood", 100_000, 10)
		x.flood("paid", paidPackets/10, 10)
		handled := x.measure("flood")
		b.ReportMetric(float64(handled["paid"])/float64(handled["flood"]), "paid/flood")
	}
	b.ReportMetric(0, "ns/op")
}

type floodRun struct {
	b       *testing.B
	cluster *production.Cluster
	client  *client.Client
}

func (x *floodRun) send(ctx context.Context, repo string, sending *sync.WaitGroup) {
	sending.Add(1)
	p := &client.Packet{RepoID: repo, Content: time.Now().AppendFormat(nil, time.RFC3339Nano)}
	testkit.NoError(x.b, x.client.PublishAsync(ctx, p, func(_ client.Receipt, err error) {
		defer sending.Done()
		if err != nil {
			x.b.Error(err)
		}
	}))
}

func (x *floodRun) flood(tenant string, repos, each int) {
	var sending sync.WaitGroup
	for i := range repos * each {
		x.send(x.b.Context(), fmt.Sprint(tenant, "/", i/each), &sending)
	}
	sending.Wait()
}

// measure runs the workers and the small tenants for one phase. It reports the time from sending to the handler's
// start, and how busy the handlers were. It returns the number of packets of each tenant.
func (x *floodRun) measure(phase string) (handled map[string]int) {
	ctx, cancel := context.WithTimeout(x.b.Context(), floodPhase)
	defer cancel()
	var running sync.WaitGroup
	var mu sync.Mutex
	var waits []time.Duration
	var busy time.Duration
	handled = map[string]int{}
	running.Go(func() {
		_ = x.client.Work(ctx, "g", func(_ context.Context, d *client.Delivery) error {
			begun := time.Now()
			time.Sleep(packetWork)
			mu.Lock()
			defer mu.Unlock()
			tenant, _, _ := strings.Cut(d.RepoID, "/")
			if handled[tenant]++; strings.HasPrefix(tenant, phase+"-") {
				waits = append(waits, begun.Sub(testkit.Must(time.Parse(time.RFC3339Nano, string(d.Content)))))
			}
			busy += time.Since(begun)
			return nil
		}, client.WithConcurrency(floodHandlers))
	})
	running.Go(func() {
		cadence.Sleep(ctx, floodPhase/2)
		x.killLeader()
	})
	cadence.Sleep(ctx, 2*time.Second) // let the worker connect
	for i := 0; cadence.Sleep(ctx, time.Second/50); i++ {
		x.send(x.b.Context(), fmt.Sprint(phase, "-", i%50, "/api"), &running)
	}
	running.Wait()
	slices.Sort(waits)
	for name, at := range map[string]int{"p50": 50, "p90": 90, "p99": 99} {
		x.b.ReportMetric(float64(waits[len(waits)*at/100].Milliseconds()), phase+"-"+name+"-ms")
	}
	x.b.ReportMetric(float64(slices.Max(waits).Milliseconds()), phase+"-max-ms")
	x.b.ReportMetric(100*float64(busy)/float64(floodHandlers*floodPhase), phase+"-busy-%")
	return handled
}

// killLeader kills the leader of the first partition, and starts it again five seconds later.
func (x *floodRun) killLeader() {
	var status struct {
		Nodes      []struct{ ID, Name string }
		Partitions []struct{ Leader string }
	}
	out, err := x.cluster.Root.Run(x.b.Context(), "status", "--output", "json")
	if err == nil {
		err = json.Unmarshal([]byte(out), &status)
	}
	for _, n := range status.Nodes {
		if n.ID == status.Partitions[0].Leader {
			if err = x.cluster.Node(n.Name).KillAndRestart(x.b.Context(), 5*time.Second); err == nil {
				return
			}
		}
	}
	x.b.Errorf("kill a leader: %v\n%s", err, out)
}
