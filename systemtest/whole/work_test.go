package whole

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
)

var errWork = errors.New("it did not work")

// worker is the state of one Work call. Later workers may reuse its name.
type worker struct {
	u          *randomUser
	g          *groupLedger
	name       string
	card       *networkCard  // of its client; nil if the worker is never suspended
	lease      time.Duration // the requested lease duration; 0 selects the group's setting
	neverFails bool

	mu  sync.Mutex
	rng *rand.Rand
}

func (w *worker) intN(n int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.rng.IntN(n)
}

// workerLoop starts and ends workers of the Go client. Some stop cleanly, and others are unplugged.
func (u *randomUser) workerLoop(rng *rand.Rand, g *groupLedger) {
	name := fmt.Sprintf("%s-%04x", g.name, rng.Uint32N(1<<16))
	for u.ctx.Err() == nil {
		if chance(rng, 3) {
			name = fmt.Sprintf("%s-%04x", g.name, rng.Uint32N(1<<16))
		}
		w := &worker{u: u, g: g, name: name, rng: rand.New(rand.NewPCG(rng.Uint64(), 0))}
		c, at, err := u.dial(client.WithObserver(w.observer()), client.WithLogger(u.logger.With("client", name)))
		if err != nil {
			u.checkError("dial", err)
			continue
		}
		w.card = at
		ctx, stop := context.WithCancel(context.Background())
		ended := make(chan error, 1)
		opts := w.options(rng)
		go func() { ended <- w.work(ctx, c, opts...) }()
		for range rng.IntN(10) {
			if !u.pause(rng, time.Minute) {
				break
			}
			at.eachConn((*conn).reset)
		}
		if chance(rng, 3) {
			u.logger.Info("unplugged", "client", name)
			at.unplug()
			u.pause(rng, 40*time.Second)
			c.Close()
		}
		stop()
		u.awaitWorker(w, ended)
		c.Close()
		u.pause(rng, 10*time.Second)
	}
}

func (u *randomUser) awaitWorker(w *worker, ended chan error) {
	select {
	case err := <-ended:
		if err == nil || !strings.HasSuffix(err.Error(), "without an answer") { // expected while its node is down
			u.checkError("work of "+w.name, err)
		}
	case <-time.After(callTimeout):
		u.violate("%s: %s was told to end %v ago", w.g.name, w.name, callTimeout)
		<-ended
	}
}

func (w *worker) options(rng *rand.Rand) []client.WorkOption {
	opts := []client.WorkOption{
		client.WithWorkerName(w.name), client.WithConcurrency(pick(rng, 1, 2, 8)), client.WithDrainTimeout(pick(rng, time.Second, 30*time.Second)),
	}
	if chance(rng, 2) {
		w.lease = pick(rng, time.Second, 5*time.Second, time.Minute)
		opts = append(opts, client.WithLease(w.lease))
	}
	if chance(rng, 3) {
		opts = append(opts, client.WithPacketTimeout(pick(rng, time.Second, 10*time.Second)))
	}
	if chance(rng, 3) {
		opts = append(opts, client.WithCredit(pick(rng, 1, 3, 100)))
	}
	if chance(rng, 6) {
		opts = append(opts, client.WithCircuitBreaker(client.CircuitBreaker{Rest: 10 * time.Second}))
	}
	if chance(rng, 6) {
		opts = append(opts, client.WithSlowStart())
	}
	return opts
}

func (w *worker) observer() client.Observer {
	return client.Observer{
		OnSettled: func(repo string, number, token uint64, err error, _ time.Time) {
			w.g.recordSettled(repo, number, token, err)
		},
		OnAbandoned: func(d *client.Delivery, _ time.Time) { w.g.recordAbandoned(d) },
	}
}

// work runs the worker with either a handler for single packets or a batch handler.
func (w *worker) work(ctx context.Context, c *client.Client, opts ...client.WorkOption) error {
	if w.intN(4) > 0 {
		return c.Work(ctx, w.g.name, w.handle, opts...)
	}
	return c.WorkBatch(ctx, w.g.name, func(ctx context.Context, batch []*client.Delivery) (int, error) {
		for i, d := range batch {
			if ctx.Err() != nil {
				w.g.recordUnreached(d)
				return i, ctx.Err()
			}
			if err := w.handle(ctx, d); err != nil {
				return i, err
			}
		}
		return len(batch), nil
	}, opts...)
}

// suspendHost suspends the worker's host until just after its lease is lost, for at most about 15
// seconds. Deliveries in transit arrive after that, and must not be handled.
func (w *worker) suspendHost(ctx context.Context) {
	w.card.freeze(true)
	select {
	case <-ctx.Done():
	case <-time.After(15 * time.Second):
	}
	time.AfterFunc(100*time.Millisecond, func() { w.card.freeze(false) })
}

// delayInbound delays the messages to the worker. The worker's own messages are not delayed.
func (w *worker) delayInbound() {
	w.card.blockInbound(true)
	time.AfterFunc(time.Duration(w.intN(3000))*time.Millisecond, func() { w.card.blockInbound(false) })
}

// handle succeeds for most packets. For the other packets it fails, hangs, puts the group on hold, or reports a dead letter.
func (w *worker) handle(ctx context.Context, d *client.Delivery) error {
	r := w.g.begin(ctx, w.name, w.lease, d)
	if r.packet == nil {
		return errWork
	}
	d.SetCost(r.packet.realCost())
	w.writeOutput(r, d)
	if next := w.g.nextSteps(r); next != nil { // add next packets even if the handler will fail, to test that they are then dropped
		if err := d.Then(next...); err != nil {
			w.g.end(r, "retry", nil)
			return err
		}
	}
	choice := w.intN(100)
	if w.neverFails {
		choice = 99
	}
	switch {
	case w.u.brisk && w.intN(50) > 0:
		sleep(time.Duration(w.intN(2000)) * time.Microsecond)
	case w.card != nil && w.u.brisk && choice >= 80:
		w.card.eachConn((*conn).reset)
	case w.card != nil && (choice < 1 || len(d.Content) == bulkSize && choice < 4):
		w.suspendHost(ctx)
		w.g.end(r, "retry", nil)
		return errWork
	case w.card != nil && len(d.Content) == bulkSize && choice < 20:
		w.delayInbound()
		w.g.end(r, "retry", nil)
		return errWork
	case w.card != nil && choice < 2 && !w.g.plain && ctx.Err() == nil:
		// After this request to pause the group, the worker releases packets in a busy loop. Delay its network; otherwise the fake
		// clock would stop.
		w.card.lagsUntil.Store(time.Now().Add(time.Second).UnixNano())
		r.hold = []time.Duration{time.Second, 5 * time.Second, 24 * time.Hour}[w.intN(3)]
		w.g.end(r, "retry", nil)
		return client.HoldGroup(errWork, r.hold)
	case choice < 8:
		w.g.end(r, "retry", nil)
		return errWork
	case choice < 10:
		w.g.end(r, "dead", nil)
		return client.Dead(errWork)
	case choice < 12: // hang until the timeout, or longer
		select {
		case <-ctx.Done():
		case <-time.After(time.Minute):
		}
		if w.intN(2) == 0 {
			sleep(10 * time.Second)
		}
		w.g.end(r, "retry", nil)
		return errWork
	case choice < 14: // may outlast the lease, which must be renewed
		select {
		case <-ctx.Done():
		case <-time.After(time.Duration(w.intN(60)) * time.Second):
		}
	case choice < 50:
		select {
		case <-ctx.Done():
		case <-time.After(time.Duration(w.intN(3000)) * time.Millisecond):
		}
	}
	value := resultFor(w.g.name, r.packet.key)
	if value != nil {
		d.SetResult(value)
	}
	w.g.end(r, "done", value)
	return nil
}
