// Package bank checks that the effects of a settlement happen exactly once. Accounts are state, transfers are sends, and timeouts are timers.
//
// The caller injects the faults. It runs Work throughout, and calls Order and Audit in turn. The load test does that on real processes,
// and systemtest/whole on nodes in memory. account.go has the rules of a transfer.
package bank

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/cadence"
)

const (
	group = "bank"
	// callTimeout limits a call and its repetitions.
	callTimeout = 5 * time.Minute
	// maxUnanswered limits a payer's orders without a receipt. A small backlog may admit only four in each 30 s, which is the
	// longest retry delay, and all must be answered within callTimeout.
	maxUnanswered = 16
	// stallLimit is how long an account's transfers may stand still during an audit.
	stallLimit = 3 * time.Minute
)

// Config configures a Bank.
type Config struct {
	// Teller orders the transfers and reads the accounts. It needs a namespace without other packets.
	Teller *client.Client
	// Accounts must be at least 2. Rate is the average number of transfers per second.
	Accounts int
	Rate     float64
	// Hurry is optional. While it returns true, the teller orders a burst every 20 ms, so that a fault hits sends without a receipt.
	Hurry func() bool
	// Violate reports a broken promise. It is called concurrently, and should end the context of Order and Audit.
	Violate func(format string, args ...any)
}

// Bank is a set of accounts. Work may run concurrently with all other methods.
type Bank struct {
	cfg         Config
	ordered     []int // the transfers, by payer
	orders      int
	checkpoints checkpoints
}

// Totals counts the transfers by their outcome. Resumed counts the attempts that have found a checkpoint.
type Totals struct{ Paid, Refunded, Declined, Resumed int }

// Open creates the bank's group.
func Open(ctx context.Context, cfg Config) (*Bank, error) {
	err := retry(ctx, func(ctx context.Context) error {
		_, err := cfg.Teller.CreateGroup(ctx, group, client.GroupSettings{
			Stateful: new(true), MaxAttempts: new(100), Lease: new(5 * time.Second), BackoffBase: new(10 * time.Millisecond), BackoffMax: new(time.Second),
		})
		return err
	})
	if err != nil && !errors.Is(err, client.ErrGroupExists) {
		return nil, fmt.Errorf("open the bank: %w", err)
	}
	return &Bank{cfg: cfg, ordered: make([]int, cfg.Accounts), checkpoints: checkpoints{confirmed: map[string]uint64{}}}, nil
}

func (b *Bank) name(account int) string { return fmt.Sprint("account/", account%b.cfg.Accounts) }

// Order orders transfers until stop is closed, and returns when all have receipts. The transfers are between neighbours, and in bursts.
// So a pair of accounts has several sends under way.
func (b *Bank) Order(ctx context.Context, stop <-chan struct{}, rng *rand.Rand) {
	var calls sync.WaitGroup
	defer calls.Wait()
	unanswered := make([]atomic.Int64, b.cfg.Accounts)
	for again := true; again; {
		payer, burst := rng.IntN(b.cfg.Accounts), pick(rng, 1, 1, 2, 12)
		for range min(burst, maxUnanswered-int(unanswered[payer].Load())) {
			m := b.newTransfer(rng, payer)
			unanswered[payer].Add(1)
			calls.Go(func() {
				defer unanswered[payer].Add(-1)
				b.call(ctx, "order "+m.ID, func(ctx context.Context) error {
					_, err := b.cfg.Teller.Publish(ctx, &client.Packet{RepoID: m.Payer, Kind: kindOrder, PacketID: m.ID, Content: m.encode()})
					return err
				})
			})
		}
		again = b.rest(ctx, stop, time.Duration(2*rng.Float64()*float64(burst)/b.cfg.Rate*float64(time.Second)))
	}
}

func (b *Bank) newTransfer(rng *rand.Rand, payer int) message {
	b.orders++
	b.ordered[payer]++
	return message{
		ID: fmt.Sprint("t", b.orders), Payer: b.name(payer), Payee: b.name(payer + 1 + rng.IntN(min(3, b.cfg.Accounts-1))),
		Amount: 1 + rng.IntN(openingBalance/4), Hold: rng.IntN(4) == 0,
		Timeout: pick(rng, time.Millisecond, 20*time.Millisecond, time.Second, 10*time.Second),
	}
}

// rest waits between two bursts. It returns false if the orders must end.
func (b *Bank) rest(ctx context.Context, stop <-chan struct{}, d time.Duration) bool {
	for end := time.Now().Add(d); ; {
		select {
		case <-stop:
			return false
		case <-ctx.Done():
			return false
		case <-time.After(min(time.Until(end), 20*time.Millisecond)):
		}
		if !time.Now().Before(end) || b.cfg.Hurry != nil && b.cfg.Hurry() {
			return true
		}
	}
}

// Audit waits until all transfers have ended. No money is under way then, so the balances must add up, and no timer may wait.
// The totals cover all orders so far. They are incomplete if ctx has ended.
func (b *Bank) Audit(ctx context.Context) (t Totals) {
	for i := range b.ordered {
		b.awaitTransfers(ctx, i)
	}
	sum := 0
	for i, ordered := range b.ordered {
		a := b.read(ctx, i)
		if ctx.Err() != nil {
			return t
		}
		if len(a.Open)+len(a.Held) > 0 || a.ended() != ordered {
			b.cfg.Violate("%s has got %d orders, and is now %+v", b.name(i), ordered, a)
		}
		sum, t.Paid, t.Refunded, t.Declined = sum+a.Balance, t.Paid+a.Paid, t.Refunded+a.Refunded, t.Declined+a.Declined
	}
	if want := openingBalance * b.cfg.Accounts; sum != want {
		b.cfg.Violate("the sum is %d, want %d", sum, want)
	}
	b.call(ctx, "list the timers", func(ctx context.Context) error {
		for timer, err := range b.cfg.Teller.AllTimers(ctx, "") {
			if err != nil {
				return err
			}
			b.cfg.Violate("all transfers have ended, but a timer waits: %+v", timer)
		}
		return nil
	})
	t.Resumed = int(b.checkpoints.resumed.Load())
	return t
}

func (b *Bank) awaitTransfers(ctx context.Context, payer int) {
	var before uint64
	for since := time.Now(); ctx.Err() == nil; cadence.Sleep(ctx, time.Second) {
		switch a := b.read(ctx, payer); {
		case a.ended() >= b.ordered[payer]:
			return
		case a.Sequence != before:
			before, since = a.Sequence, time.Now()
		case time.Since(since) > stallLimit && ctx.Err() == nil:
			info, err := b.cfg.Teller.Repository(ctx, b.name(payer))
			b.cfg.Violate("%s has ended only %d of %d transfers: %+v; its repository: %+v, %v", b.name(payer), a.ended(), b.ordered[payer], a, info, err)
			return
		}
	}
}

func (b *Bank) read(ctx context.Context, i int) *account {
	a := &account{}
	b.call(ctx, "read "+b.name(i), func(ctx context.Context) error {
		state, err := b.cfg.Teller.State(ctx, group, b.name(i))
		if err == nil {
			a, err = decodeAccount(state)
		}
		return err
	})
	return a
}

// call reports a violation unless a call succeeds in time, or ctx ends.
func (b *Bank) call(ctx context.Context, what string, call func(context.Context) error) {
	if err := retry(ctx, call); err != nil && ctx.Err() == nil {
		b.cfg.Violate("%s: %v", what, err)
	}
}

// retry repeats a call while a fault or a full backlog explains its error, for at most callTimeout.
func retry(ctx context.Context, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for {
		err := call(ctx)
		if e, ok := errors.AsType[*client.Error](err); !ok || !e.Retriable() || !cadence.Sleep(ctx, time.Second) {
			return err
		}
	}
}

func pick[T any](rng *rand.Rand, values ...T) T { return values[rng.IntN(len(values))] }
