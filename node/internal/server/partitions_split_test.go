package server

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// orderedLoad publishes numbered packets to 24 repositories, and checks that the group "g" gets each of them once and in order.
type orderedLoad struct {
	t       *testing.T
	client  *client.Client
	senders sync.WaitGroup
	stop    chan struct{}

	mu            sync.Mutex
	sent, handled [24]int
	longestWait   time.Duration // for a receipt
}

func startOrderedLoad(t *testing.T, nodes []*fixture) *orderedLoad {
	var addresses []string
	for _, f := range nodes {
		addresses = append(addresses, f.cfg.Listen)
	}
	network := nodes[0].run.hooks.Network
	l := &orderedLoad{t: t, stop: make(chan struct{})}
	l.client = testkit.Must(client.Dial(t.Context(), strings.Join(addresses, ","), client.WithDialer(func(ctx context.Context, target string) (net.Conn, error) {
		return network.Dial(ctx, "tcp", target)
	})))
	nodes[0].postOK("/v1/groups", `{"name":"g"}`)
	for repo := range l.sent {
		l.senders.Go(func() { l.send(repo) })
	}
	var worker sync.WaitGroup
	worker.Go(func() { _ = l.client.Work(t.Context(), "g", l.handle, client.WithConcurrency(8)) }) // it returns when the test ends
	t.Cleanup(func() { l.senders.Wait(); worker.Wait(); l.client.Close() })
	return l
}

// send publishes a little faster than the worker handles packets, so that each split meets a backlog and open leases.
func (l *orderedLoad) send(repo int) {
	for n := 1; ; n++ {
		begun := time.Now()
		r, err := l.client.Publish(l.t.Context(), &client.Packet{RepoID: strconv.Itoa(repo), Content: []byte(strconv.Itoa(n))})
		if err != nil || r.Sequence != uint64(n) {
			l.t.Errorf("packet %d of repository %d: sequence %d, %v", n, repo, r.Sequence, err)
			return
		}
		l.mu.Lock()
		l.sent[repo], l.longestWait = n, max(l.longestWait, time.Since(begun))
		l.mu.Unlock()
		select {
		case <-l.stop:
			return
		case <-time.After(500 * time.Millisecond):
		}
	}
}

func (l *orderedLoad) handle(_ context.Context, d *client.Delivery) error {
	<-time.After(200 * time.Millisecond)
	l.mu.Lock()
	defer l.mu.Unlock()
	repo := testkit.Must(strconv.Atoi(d.RepoID))
	if l.handled[repo]++; string(d.Content) != strconv.Itoa(l.handled[repo]) || d.Attempt != 1 {
		l.t.Errorf("repository %d: got packet %s in attempt %d, want %d", repo, d.Content, d.Attempt, l.handled[repo])
	}
	return nil
}

// finish stops the senders, and waits until the worker has handled all their packets.
func (l *orderedLoad) finish() {
	close(l.stop)
	l.senders.Wait()
	advanceUntil(l.t, "all packets", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.handled == l.sent
	})
}

func (f *fixture) splitUpTo(partitions uint16) {
	f.t.Helper()
	testkit.NoError(f.t, f.calls.SetDoubling(f.ctx, f.meta.View().Cluster.Doubling, meta.Doubling{Target: partitions}))
}

// awaitPartitions waits until all nodes know that many partitions, and have deleted the retired ones.
func awaitPartitions(t *testing.T, nodes []*fixture, want int) {
	t.Helper()
	advanceUntil(t, fmt.Sprint(want, " partitions"), func() bool {
		return !slices.ContainsFunc(nodes, func(f *fixture) bool {
			l := f.relay.Layout()
			return l.Count() != want || len(f.engine.Groups()) > 1 && l.IsRetired(meta.PartitionOf(f.engine.Groups()[1]))
		})
	})
}

func (f *fixture) wantNothingWaiting() {
	f.t.Helper()
	advanceUntil(f.t, "no waiting packet", func() bool {
		r, err := f.rpc.ListGroups(f.ctx, &waystationv1.ListGroupsRequest{Counts: true})
		return err == nil && r.GetGroups()[0].GetCounts().GetWaiting()+r.GetGroups()[0].GetCounts().GetInFlight() == 0
	})
}

func TestPartitionsDoubleTwiceUnderLoad(t *testing.T) {
	for _, replication := range []int{3, 1} {
		withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
			load := startOrderedLoad(t, nodes)
			advance(3 * time.Second)
			nodes[1].splitUpTo(12)
			awaitPartitions(t, nodes, 12)
			load.finish()
			if load.longestWait > time.Second {
				t.Errorf("a receipt took %v on the simulated clock", load.longestWait)
			}
			nodes[2].wantNothingWaiting()
			awaitCopies(t, nodes)
		}, func(in *instance) { in.cfg.Replication = replication })
	}
}

func TestSplitContinuesWhenANodeFailsAtAnyStep(t *testing.T) {
	const parent partition.ID = 0
	for name, reached := range map[string]func(*fixture) bool{
		"building": func(f *fixture) bool { return testkit.Must(f.splitter.DescribeSplit(f.ctx, nil)).GetGroup() != 0 },
		"ready":    func(f *fixture) bool { return testkit.Must(f.splitter.DescribeSplit(f.ctx, nil)).GetReady() },
		"sealed":   func(f *fixture) bool { _, sealed := f.relay.Partition(parent).Sealed(); return sealed },
		"retiring": func(f *fixture) bool { _, retiring := f.meta.View().RetiringParent(); return retiring },
	} {
		for victim := range 2 { // the parent's leader, and a follower
			t.Run(fmt.Sprint(name, victim), func(t *testing.T) {
				withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
					load, f := startOrderedLoad(t, nodes), nodes[victim]
					advance(2 * time.Second)
					var asked sync.WaitGroup
					asked.Go(func() { nodes[2].splitUpTo(6) })
					for deadline := time.Now().Add(time.Minute); !reached(f) && time.Now().Before(deadline); {
						advance(time.Millisecond)
					}
					asked.Wait()
					testkit.NoError(t, f.engine.Stop(t.Context()))
					f.shutDown()
					awaitPartitions(t, slices.Delete(slices.Clone(nodes), victim, victim+1), 6)
					nodes[victim] = f.startAgain()
					awaitPartitions(t, nodes, 6)
					awaitCopies(t, nodes)
					load.finish()
					nodes[victim].wantNothingWaiting()
				})
			})
		}
	}
}
