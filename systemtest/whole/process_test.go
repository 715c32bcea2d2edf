package whole

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
)

// workerProcess simulates a process with one worker, connected to one node.
type workerProcess struct {
	t     *testing.T
	c     *client.Client
	card  *networkCard
	stop  context.CancelFunc
	ended chan error
}

// startWorker starts a worker with its own client and network card.
func (c *cluster) startWorker(node int, group string, h client.Handler, opts ...client.WorkOption) *workerProcess {
	c.t.Helper()
	p := &workerProcess{t: c.t, card: c.net.card(clientHost), ended: make(chan error, 1)}
	p.c = c.dial(p.card, node)
	ctx, stop := context.WithCancel(context.Background())
	p.stop = stop
	opts = append(opts, client.WithRepos("*"))
	go func() { p.ended <- p.c.Work(ctx, group, h, opts...) }()
	return p
}

// dial returns a client of one node.
func (c *cluster) dial(at *networkCard, node int) *client.Client {
	c.t.Helper()
	cl, err := client.Dial(context.Background(), c.machines[node].addr(grpcPort),
		client.WithDialer(func(ctx context.Context, addr string) (net.Conn, error) { return at.dial(ctx, "tcp", addr) }))
	if err != nil {
		c.t.Fatal(err)
	}
	return cl
}

// kill ends the process as SIGKILL does: it sends nothing more.
func (p *workerProcess) kill() {
	p.card.unplug()
	p.stop()
	_ = p.c.Close()
	<-p.ended
}

// end stops the process as SIGTERM does.
func (p *workerProcess) end() {
	p.t.Helper()
	p.stop()
	if err := <-p.ended; err != nil {
		p.t.Errorf("worker ended: %v", err)
	}
	_ = p.c.Close()
}

// withCluster runs f on a cluster in a bubble.
func withCluster(t *testing.T, nodes int, seed config.Seed, f func(t *testing.T, c *cluster)) {
	testkit.Bubble(t, func(t *testing.T) {
		c := newCluster(t, nodes, rand.New(rand.NewPCG(1, 0)), slog.New(slog.DiscardHandler), seed)
		f(t, c)
		c.stop()
	})
}

// publish sends one packet to each repository in turn, and repeats that the given number of times.
func (c *cluster) publish(times int, repos ...string) {
	c.t.Helper()
	cl := c.dial(c.net.card(clientHost), 0)
	defer cl.Close()
	for range times {
		for _, repo := range repos {
			if _, err := cl.Publish(context.Background(), &client.Packet{RepoID: repo, Content: []byte(repo)}); err != nil {
				c.t.Fatal(err)
			}
		}
	}
}

// handlerLog records the calls of the workers' handlers.
type handlerLog struct {
	t  *testing.T
	mu sync.Mutex
	// activeWorker maps a repository to the worker that is handling one of its packets.
	activeWorker map[string]string
	done         map[string]int // by worker
	started      []string       // "repository sequence.attempt", in order of start
}

func newHandlerLog(t *testing.T) *handlerLog {
	return &handlerLog{t: t, activeWorker: map[string]string{}, done: map[string]int{}}
}

// handler returns a handler that takes the given time per packet. It fails the test if two handlers
// work on one repository at the same time.
func (r *handlerLog) handler(worker string, takes time.Duration) client.Handler {
	return func(ctx context.Context, d *client.Delivery) error {
		r.mu.Lock()
		if other := r.activeWorker[d.RepoID]; other != "" {
			r.t.Errorf("%s and %s work in %s at the same time", other, worker, d.RepoID)
		}
		r.activeWorker[d.RepoID] = worker
		r.started = append(r.started, fmt.Sprintf("%s %d.%d", d.RepoID, d.Sequence, d.Attempt))
		r.mu.Unlock()
		select {
		case <-time.After(takes):
		case <-ctx.Done():
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.activeWorker[d.RepoID] = ""
		if ctx.Err() == nil {
			r.done[worker]++
		}
		return ctx.Err()
	}
}

func (r *handlerLog) doneBy(worker string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.done[worker]
}

func (r *handlerLog) total() (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, done := range r.done {
		n += done
	}
	return n
}

// await waits until ready returns true, for at most ten minutes of the bubble's time.
func await(t *testing.T, what string, ready func() bool) {
	t.Helper()
	for end := time.Now().Add(10 * time.Minute); !ready(); sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%s: not after ten minutes", what)
		}
	}
}

// checkFirstAttempts checks that every handler call was a first attempt.
func (r *handlerLog) checkFirstAttempts() {
	r.t.Helper()
	for _, run := range r.started {
		if !strings.HasSuffix(run, ".1") {
			r.t.Errorf("charged: %s", run)
		}
	}
}
