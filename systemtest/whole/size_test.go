package whole

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
)

var trafficNodes = flag.Int("nodes", 0, "size of the cluster whose messages TestTraffic counts; 0: skip that test")

// TestTraffic prints the messages between the nodes of a cluster with two partitions for each node. docs/operate/sizing.md has the results.
func TestTraffic(t *testing.T) {
	if *trafficNodes == 0 {
		t.Skip("a measurement: run `make sim-traffic`")
	}
	testkit.Bubble(t, func(t *testing.T) {
		c := newWatchedCluster(t, *trafficNodes)
		defer c.stop()
		c.printTraffic("idle", 30*time.Second) // the longest period of any loop that sends

		at := c.net.card(clientHost)
		user, err := client.Dial(t.Context(), c.machines[0].addr(grpcPort),
			client.WithDialer(func(ctx context.Context, addr string) (net.Conn, error) { return at.dial(ctx, "tcp", addr) }))
		testkit.NoError(t, err)
		defer user.Close()
		var tasks sync.WaitGroup
		defer tasks.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		_, err = user.CreateGroup(ctx, "g", client.GroupSettings{})
		testkit.NoError(t, err)
		tasks.Go(func() { _ = user.Work(ctx, "g", func(context.Context, *client.Delivery) error { return nil }) })
		sleep(2 * time.Second)
		c.printTraffic("one worker waits", 5*time.Second)

		c.limitNamespace(`{"disk_bytes": "1GiB", "limits": {"packets_per_second": 1000}}`)
		tasks.Go(func() {
			for ; ctx.Err() == nil; sleep(20 * time.Millisecond) {
				_, _ = user.Publish(ctx, &client.Packet{RepoID: "r", Content: []byte("x")}) // fails only at the end
			}
		})
		sleep(2 * time.Second)
		c.printTraffic("one sender with 50 packets a second, a rate limit and a disk limit", 5*time.Second)
	})
}

// newWatchedCluster starts a cluster whose messages are counted, and returns once its replicas have stopped moving.
func newWatchedCluster(t *testing.T, nodes int) *cluster {
	c, moves := &cluster{t: t, net: newNetwork(), secrets: &secrets{}}, &moveCounter{}
	c.net.traffic = newTraffic()
	rng, logger := rand.New(rand.NewPCG(1, 1)), slog.New(slog.NewTextHandler(moves, nil))
	for range nodes {
		m := c.addMachine(rng, logger)
		m.partitions, m.heapLimit = 2*nodes, 12<<30
		m.start()
		m.awaitReady()
	}
	for moves.Swap(0) > 0 {
		sleep(10 * time.Second)
	}
	return c
}

// moveCounter is a log that counts the changes of the placement map.
type moveCounter struct{ atomic.Int64 }

func (m *moveCounter) Write(line []byte) (int, error) {
	m.Add(int64(bytes.Count(line, []byte("placement map updated"))))
	return len(line), nil
}

func (c *cluster) limitNamespace(settings string) {
	r, err := c.secrets.httpClient(c.net).Post(c.machines[0].url("/v1/namespaces/default"), "application/json", strings.NewReader(settings))
	testkit.NoError(c.t, err)
	defer r.Body.Close()
	testkit.Equal(c.t, "status of the new limits", r.StatusCode, http.StatusOK)
}

// printTraffic counts the messages for some time, and prints the rate of each kind.
func (c *cluster) printTraffic(title string, d time.Duration) {
	c.net.traffic.take()
	sleep(d)
	sent, open := c.net.traffic.take()
	const all = "total"
	for s, n := range maps.Clone(sent) {
		sent[sender{s.host, all}] += n
	}
	sum, most := map[string]int{}, map[string]int{}
	for s, n := range sent {
		sum[s.kind], most[s.kind] = sum[s.kind]+n, max(most[s.kind], n)
	}
	fmt.Printf("\n%d nodes, %s\n%-24s %10s %10s\n", len(c.machines), title, "messages a second", "mean node", "busiest")
	for _, kind := range slices.Sorted(maps.Keys(sum)) {
		fmt.Printf("%-24s %10.1f %10.1f\n", kind, float64(sum[kind])/d.Seconds()/float64(len(c.machines)), float64(most[kind])/d.Seconds())
	}
	fmt.Println("open streams of all nodes:", open)
}
