package whole

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
)

// A worker with default settings gets large leases of a backlog, and their packets in order.
func TestBacklogArrivesInLargeLeases(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		withCluster(t, nodes, config.Default().Seed, func(t *testing.T, c *cluster) {
			const depth = 80
			var repos []string
			for i := range 8 {
				repos = append(repos, fmt.Sprint("acme/r", i))
			}
			c.publish(depth, repos...)
			var mu sync.Mutex
			last, leases, largest, total := map[string]uint64{}, map[string]int{}, 0, 0
			w := c.startWorker(0, "ci", func(_ context.Context, d *client.Delivery) error {
				<-time.After(time.Millisecond)
				mu.Lock()
				defer mu.Unlock()
				if last[d.RepoID]++; d.Sequence != last[d.RepoID] || d.Attempt != 1 {
					t.Errorf("%s: packet %d, attempt %d, want packet %d", d.RepoID, d.Sequence, d.Attempt, last[d.RepoID])
				}
				lease := fmt.Sprint(d.RepoID, " ", d.LeaseToken)
				leases[lease]++
				largest = max(largest, leases[lease])
				total++
				return nil
			}, client.WithConcurrency(2))
			await(t, "all packets are done", func() bool {
				mu.Lock()
				defer mu.Unlock()
				return total == depth*len(repos)
			})
			w.end()
			if largest <= 4 {
				t.Errorf("%d nodes: the largest lease had %d packets", nodes, largest)
			}
		})
	}
}

// For a busy repository, the number of packets in a lease grows beyond the group's batch size, even if the worker is not connected to the
// leader. If a packet fails in the middle of a lease, only that packet is charged an attempt, and no later packet overtakes it.
func TestLeasesOfABusyRepositoryGrow(t *testing.T) {
	withCluster(t, 3, config.Default().Seed, func(t *testing.T, c *cluster) {
		const depth, failing = 600, 400
		sender := c.dial(c.net.card(clientHost), 0)
		defer sender.Close()
		for node := range 3 { // connect through each node, to cover the leader and the followers
			for range depth {
				testkit.Equal(t, "publish", sender.PublishAsync(t.Context(), &client.Packet{RepoID: "acme/busy", Content: []byte("x")}, func(client.Receipt, error) {}), nil)
			}
			testkit.Equal(t, "flush", sender.Flush(t.Context()), nil)
			var mu sync.Mutex
			next, attempt, leases := uint64(node*depth+1), uint32(1), map[uint64]int{}
			w := c.startWorker(node, "ci", func(_ context.Context, d *client.Delivery) error {
				mu.Lock()
				defer mu.Unlock()
				if d.Sequence != next || d.Attempt != attempt {
					t.Errorf("node %d: packet %d, attempt %d, want packet %d, attempt %d", node, d.Sequence, d.Attempt, next, attempt)
				}
				leases[d.LeaseToken]++
				if d.Sequence%depth == failing && d.Attempt == 1 {
					attempt = 2
					return errors.New("not now")
				}
				next, attempt = next+1, 1
				return nil
			})
			await(t, "all packets are done", func() bool {
				mu.Lock()
				defer mu.Unlock()
				return next > uint64(node+1)*depth
			})
			w.end()
			if sizes := slices.Sorted(maps.Values(leases)); sizes[len(sizes)-1] <= 32 {
				t.Errorf("node %d: leases of %v packets", node, sizes)
			}
		}
	})
}
