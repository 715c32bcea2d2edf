package whole

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
)

// Two instances of a service share a name. Each has its own leases, whichever node it is connected
// to.
func TestTwoWorkersWithOneName(t *testing.T) {
	withCluster(t, 3, config.Default().Seed, func(t *testing.T, c *cluster) {
		var repos []string
		for i := range 12 {
			repos = append(repos, fmt.Sprint("acme/r", i))
		}
		r := newHandlerLog(t)
		a := c.startWorker(0, "ci", r.handler("a", time.Second), client.WithWorkerName("indexer"), client.WithConcurrency(2))
		b := c.startWorker(1, "ci", r.handler("b", time.Second), client.WithWorkerName("indexer"), client.WithConcurrency(2))
		c.publish(5, repos...)
		await(t, "all packets are done", func() bool { return r.total() == 60 })
		if r.done["a"] < 20 || r.done["b"] < 20 || len(r.started) != 60 {
			t.Errorf("done: %v, begun: %d", r.done, len(r.started))
		}
		list, _, err := a.c.Workers(context.Background(), "ci")
		if err != nil || len(list) != 2 || list[0].Name != "indexer" || list[1].Name != "indexer" || list[0].ID == list[1].ID {
			t.Errorf("listed: %+v, %v", list, err)
		}
		a.end()
		b.end()
	})
}

// A packet that kills its worker becomes a dead letter, even if the worker restarts at once under
// the same name. The other waiting packets are not charged an attempt.
func TestPacketThatKillsItsWorker(t *testing.T) {
	seed := config.Default().Seed
	seed.MaxAttempts = 3
	withCluster(t, 1, seed, func(t *testing.T, c *cluster) {
		c.publish(1, "acme/bad", "acme/a", "acme/b", "acme/c")
		r := newHandlerLog(t)
		var last *workerProcess
		for begun := 0; ; begun++ {
			killer := make(chan struct{}, 1)
			work := r.handler("w", time.Millisecond)
			last = c.startWorker(0, "ci", func(ctx context.Context, d *client.Delivery) error {
				if d.RepoID != "acme/bad" {
					return work(ctx, d)
				}
				killer <- struct{}{}
				<-ctx.Done()
				return ctx.Err()
			}, client.WithWorkerName("indexer"), client.WithConcurrency(1))
			select {
			case <-killer:
				last.kill()
				continue
			case <-time.After(5 * time.Minute):
			}
			if begun != seed.MaxAttempts {
				t.Errorf("the packet began %d times, want %d", begun, seed.MaxAttempts)
			}
			break
		}
		dead, _, err := last.c.DeadLetters(context.Background(), client.DeadLetterQuery{Group: "ci"})
		if err != nil || len(dead) != 1 || dead[0].RepoID != "acme/bad" || dead[0].Reason != "poison" {
			t.Errorf("dead letters: %+v, %v", dead, err)
		}
		last.end()
	})
}

// Only the fatal packet becomes a dead letter, even if many packets are lost with the worker and
// are redelivered together to concurrent handlers.
func TestPacketThatKillsItsWorkerAmongOthers(t *testing.T) {
	seed := config.Default().Seed
	seed.MaxAttempts = 5
	withCluster(t, 1, seed, func(t *testing.T, c *cluster) {
		repos := []string{"acme/bad"}
		for i := range 40 {
			repos = append(repos, fmt.Sprint("acme/r", i))
		}
		c.publish(1, repos...)
		r := newHandlerLog(t)
		work := r.handler("w", time.Millisecond)
		for {
			killer := make(chan struct{}, 1)
			w := c.startWorker(0, "ci", func(ctx context.Context, d *client.Delivery) error {
				if d.RepoID != "acme/bad" {
					return work(ctx, d)
				}
				killer <- struct{}{}
				<-ctx.Done()
				return ctx.Err()
			}, client.WithWorkerName("indexer"))
			select {
			case <-killer:
				w.kill()
				sleep(2 * time.Minute) // a supervisor's restart delay
				continue
			case <-time.After(5 * time.Minute):
			}
			dead, _, err := w.c.DeadLetters(context.Background(), client.DeadLetterQuery{Group: "ci"})
			if err != nil || len(dead) != 1 || dead[0].RepoID != "acme/bad" || r.total() < 40 {
				t.Errorf("%d done, %d dead letters: %+v, %v", r.total(), len(dead), dead, err)
			}
			w.end()
			return
		}
	})
}

// A broken connection is not a dead worker: the handler keeps running, and its packet is not
// charged an attempt.
func TestLostConnection(t *testing.T) {
	withCluster(t, 3, config.Default().Seed, func(t *testing.T, c *cluster) {
		c.publish(4, "acme/a", "acme/b")
		r := newHandlerLog(t)
		w := c.startWorker(0, "ci", r.handler("w", 90*time.Second), client.WithWorkerName("indexer"), client.WithConcurrency(2))
		other := c.startWorker(1, "ci", r.handler("other", time.Second), client.WithWorkerName("indexer"))
		for range 50 { // the packets take a minute and a half each
			sleep(10 * time.Second)
			w.card.eachConn((*conn).reset) // like a proxy that closes idle connections
		}
		if len(r.started) != 8 {
			t.Errorf("begun: %v", r.started)
		}
		w.end()
		other.end()
	})
}

// While a worker's handler hangs, its prefetched packets move to a free worker, in order and
// without being charged an attempt.
func TestWorkerHangs(t *testing.T) {
	withCluster(t, 3, config.Default().Seed, func(t *testing.T, c *cluster) {
		r := newHandlerLog(t)
		work := r.handler("w", time.Millisecond)
		var hangs atomic.Bool
		w := c.startWorker(0, "ci", func(ctx context.Context, d *client.Delivery) error {
			if d.Sequence == 2 && hangs.CompareAndSwap(false, true) {
				return r.handler("w", time.Hour)(ctx, d)
			}
			return work(ctx, d)
		}, client.WithWorkerName("w"), client.WithConcurrency(1), client.WithCredit(8), client.WithMaxBatch(1))
		repos := []string{"acme/a", "acme/b", "acme/c", "acme/d", "acme/e", "acme/f", "acme/g", "acme/h"}
		c.publish(1, repos...)
		await(t, "the worker is quick", func() bool { return r.total() == 8 })
		c.publish(1, repos...)
		held := func() uint32 {
			list, _, err := w.c.Workers(context.Background(), "ci")
			at := slices.IndexFunc(list, func(x client.WorkerInfo) bool { return x.Name == "w" })
			if err != nil || at < 0 {
				t.Fatalf("workers: %v, %v", list, err)
			}
			return list[at].Held
		}
		if !hangs.Load() || held() < 2 {
			t.Fatalf("it hangs: %v, and holds %d", hangs.Load(), held())
		}
		begin := time.Now()
		other := c.startWorker(1, "ci", r.handler("other", time.Millisecond))
		await(t, "all others are done", func() bool { return r.total() == 15 })
		if d := time.Since(begin); d > 3*time.Second || held() != 1 {
			t.Errorf("that took %v, and the worker holds %d", d, held())
		}
		r.checkFirstAttempts()
		other.end()
		w.kill()
	})
}

// A stopping worker finishes its running packets. Its waiting packets move to other workers at
// once, so scaling down causes no delay.
func TestWorkerIsStopped(t *testing.T) {
	withCluster(t, 1, config.Default().Seed, func(t *testing.T, c *cluster) {
		repos := []string{"acme/a", "acme/b", "acme/c", "acme/d"}
		r := newHandlerLog(t)
		var slow atomic.Bool
		w := c.startWorker(0, "ci", func(ctx context.Context, d *client.Delivery) error {
			takes := time.Millisecond
			if slow.Load() {
				takes = 20 * time.Second
			}
			return r.handler("w", takes)(ctx, d)
		}, client.WithConcurrency(1))
		c.publish(1, repos...)
		await(t, "the worker is quick", func() bool { return r.total() == 4 })
		slow.Store(true)
		c.publish(2, repos...)
		sleep(10 * time.Millisecond) // the first packet is running, and the others wait
		w.stop()
		other := c.startWorker(0, "ci", r.handler("other", time.Millisecond))
		sleep(time.Second)
		if n := r.total(); n != 10 { // all except the running packet and the next of its repository
			t.Errorf("%d are done, want 10: %v", n, r.started)
		}
		await(t, "all are done", func() bool { return r.total() == 12 })
		r.checkFirstAttempts()
		w.end()
		other.end()
	})
}

// A laptop sleeps for longer than its lease. Another worker takes over its packet, and the laptop
// works again after it wakes.
func TestWorkerSleeps(t *testing.T) {
	withCluster(t, 1, config.Default().Seed, func(t *testing.T, c *cluster) {
		r := newHandlerLog(t)
		w := c.startWorker(0, "ci", r.handler("laptop", 20*time.Second), client.WithWorkerName("indexer"))
		c.publish(1, "acme/a")
		sleep(time.Second)
		w.card.freeze(true)
		other := c.startWorker(0, "ci", r.handler("other", time.Second), client.WithWorkerName("indexer"))
		sleep(2 * time.Minute)
		w.card.freeze(false)
		if got := fmt.Sprint(r.started); got != "[acme/a 1.1 acme/a 1.2]" {
			t.Errorf("begun: %s", got)
		}
		other.end()
		c.publish(1, "acme/a")
		await(t, "the laptop works again", func() bool { return r.doneBy("laptop") == 2 })
		w.end()
	})
}

// Workers that send the same name and no process identity, as simple clients do, are still told
// apart.
func TestWorkersWithoutIdentity(t *testing.T) {
	withCluster(t, 3, config.Default().Seed, func(t *testing.T, c *cluster) {
		ctx, stop := context.WithCancel(context.Background())
		creator := c.dial(c.net.card(clientHost), 0)
		testkit.Must(creator.CreateGroup(ctx, "ci", client.GroupSettings{}))
		creator.Close()
		var opened, done [2]atomic.Int32
		var hands sync.WaitGroup
		for i := range 2 {
			at := c.net.card(clientHost)
			conn, err := grpc.NewClient("passthrough:///"+c.machines[i].addr(grpcPort), grpc.WithTransportCredentials(insecure.NewCredentials()),
				grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return at.dial(ctx, "tcp", addr) }))
			if err != nil {
				t.Fatal(err)
			}
			hands.Go(func() {
				defer conn.Close()
				for ctx.Err() == nil {
					opened[i].Add(1)
					done[i].Add(workOverRawStream(ctx, conn))
					sleep(100 * time.Millisecond)
				}
			})
		}
		sleep(5 * time.Second)
		before := opened[0].Load() + opened[1].Load()
		for range 100 {
			c.publish(1, "acme/a", "acme/b", "acme/c", "acme/d")
			sleep(time.Second)
		}
		if after := opened[0].Load() + opened[1].Load(); before > 10 || after != before {
			t.Errorf("%d streams were opened at first, then %d", before, after-before)
		}
		stop()
		hands.Wait()
		if a, b := done[0].Load(), done[1].Load(); a+b != 400 || a == 0 || b == 0 {
			t.Errorf("done: %d and %d, want 400 together", a, b)
		}
	})
}

// workOverRawStream works on one gRPC stream until it ends, like a short program in another
// language. It returns the number of packets done.
func workOverRawStream(ctx context.Context, conn *grpc.ClientConn) (done int32) {
	s, err := waystationv1.NewWaystationClient(conn).Work(ctx)
	if err != nil {
		return 0
	}
	_ = s.Send(&waystationv1.WorkRequest{Open: &waystationv1.WorkOpen{Group: "ci", Worker: "indexer", Credit: 1}})
	for {
		resp, err := s.Recv()
		if err != nil {
			return done
		}
		for _, d := range resp.GetDeliveries() {
			sleep(time.Millisecond)
			done++
			_ = s.Send(&waystationv1.WorkRequest{Settlements: []*waystationv1.Settlement{{
				RepoId: d.GetPacket().GetRepoId(), Sequence: d.GetSequence(), LeaseToken: d.GetLeaseToken(), Outcome: waystationv1.Outcome_DONE,
			}}})
		}
	}
}
