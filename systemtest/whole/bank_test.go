package whole

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
)

var (
	bankAccounts = flag.Int("bank.accounts", 20, "number of accounts in TestBank, at least 2")
	bankRate     = flag.Int("bank.rate", 4, "transfers per second in TestBank")
	bankDuration = flag.Duration("bank.duration", 0, "least duration of TestBank's faults, in simulated time; each kind of fault occurs at least once")
)

const (
	bankGroup = "bank"
	// bankMostPartitions ends the doublings.
	bankMostPartitions = 24
	// bankMostUnanswered limits a payer's orders without a receipt. A small backlog may admit only four in each 30 s, which is the
	// longest retry delay, and all must be answered within callTimeout.
	bankMostUnanswered = 16
	// bankFinishLimit is how long the transfers may stand still without a fault.
	bankFinishLimit = 3 * time.Minute
)

// bank has accounts as state, transfers as sends, and timeouts as timers. bankaccount_test.go has its handler.
type bank struct {
	*randomUser
	rng      *rand.Rand
	teller   *client.Client
	operator *partitionOperator
	ordered  map[string]int // the acknowledged transfers, by payer
	orders   int
}

// TestBank runs transfers through rounds of faults. After each round all transfers must end, and the sum must be unchanged.
// In odd seeds the backlogs are so small that sends are refused, and wait at their source.
func TestBank(t *testing.T) {
	for seed := *first; seed < *first+uint64(cmp.Or(*seeds, 1)); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				b := openBank(t, seed)
				for range 3 {
					b.startTask(b.workerLoop)
				}
				for end, again := time.Now().Add(*bankDuration), true; again; again = time.Now().Before(end) && b.noViolations() {
					b.runRound()
					b.audit()
				}
				if b.noViolations() {
					b.checkReplicasAgree()
				}
				b.stop()
				b.tasks.Wait()
				b.teller.Close()
				b.cluster.stop()
			})
		})
	}
}

func openBank(t *testing.T, seed uint64) *bank {
	rng := rand.New(rand.NewPCG(seed, 0))
	u := &randomUser{tally: &tally{counts: map[string]int{}}, t: t, logger: testLogger(), random: rand.New(rand.NewPCG(seed, 1))}
	u.cluster = newSecuredCluster(t, 3, rng, u.logger, config.Default().Seed, newSecrets(t), 0)
	u.ctx, u.stop = context.WithCancel(t.Context())
	u.beforeFault = make(chan struct{})
	sleep(recoveryTime) // the partitions get their copies
	settings := map[string]any{}
	if seed%2 == 1 {
		settings["backlog_packets"] = 4
	}
	u.team = u.newJSONClient(rng).createNamespace("bank", settings)
	teller, _, err := u.dial()
	testkit.NoError(t, err)
	_, err = teller.CreateGroup(u.ctx, bankGroup, client.GroupSettings{
		Stateful: new(true), MaxAttempts: new(100), Lease: new(5 * time.Second), BackoffBase: new(10 * time.Millisecond), BackoffMax: new(time.Second),
	})
	testkit.NoError(t, err)
	operator := &partitionOperator{jsonClient: u.newJSONClient(rand.New(rand.NewPCG(seed, 2))).as(u.cluster.secrets.root), target: 3}
	return &bank{randomUser: u, rng: rng, teller: teller, operator: operator, ordered: map[string]int{}}
}

func accountName(i int) string { return fmt.Sprintf("account/%d", i%*bankAccounts) }

// runRound orders transfers while each kind of fault occurs once. It returns when all orders have receipts.
func (b *bank) runRound() {
	var teller sync.WaitGroup
	defer teller.Wait()
	ctx, stop := context.WithCancel(b.ctx)
	defer stop()
	own := rand.New(rand.NewPCG(b.rng.Uint64(), 0))
	teller.Go(func() { b.orderLoop(ctx, own) })

	inject := func(f fault) { b.injectFault(b.rng, f, pick(b.rng, b.cluster.machines...)) }
	faults := []func(){
		func() { inject(powerLoss) },
		func() { inject(suspension) },
		func() { inject(brokenConnections) },
		func() { b.rush(b.rng, b.leader()); b.cluster.cutPower() },
		func() {
			for _, m := range b.cluster.machines {
				b.injectFault(b.rng, orderlyRestart, m)
			}
		},
		func() {
			var doubling sync.WaitGroup
			defer doubling.Wait()
			if b.operator.target < bankMostPartitions {
				b.operator.target *= 2
				doubling.Go(func() {
					<-b.beforeFault
					b.operator.double(false)
				})
			}
			inject(pick(b.rng, powerLoss, suspension, orderlyRestart, movedLeaders))
		},
	}
	for _, i := range b.rng.Perm(len(faults)) {
		if b.pause(b.rng, 5*time.Second); b.noViolations() {
			faults[i]()
		}
	}
}

// orderLoop orders transfers between neighbours, in bursts. So a pair of accounts has several sends under way.
// It orders more in the moments before a fault, so that the fault hits sends without a receipt.
func (b *bank) orderLoop(ctx context.Context, rng *rand.Rand) {
	var calls sync.WaitGroup
	defer calls.Wait()
	unanswered := make([]atomic.Int64, *bankAccounts)
	for ctx.Err() == nil {
		payer, burst := rng.IntN(*bankAccounts), pick(rng, 1, 1, 2, 12)
		for range min(burst, bankMostUnanswered-int(unanswered[payer].Load())) {
			b.orders++
			m := bankMessage{
				ID: fmt.Sprint("t", b.orders), Payer: accountName(payer), Payee: accountName(payer + 1 + rng.IntN(min(3, *bankAccounts-1))),
				Amount: 1 + rng.IntN(openingBalance/4), Hold: chance(rng, 4),
				Timeout: pick(rng, time.Millisecond, 20*time.Millisecond, time.Second, 10*time.Second),
			}
			b.ordered[m.Payer]++
			unanswered[payer].Add(1)
			calls.Go(func() {
				b.order(m)
				unanswered[payer].Add(-1)
			})
		}
		end := time.Now().Add(time.Duration(rng.Int64N(int64(2 * time.Duration(burst) * time.Second / time.Duration(*bankRate)))))
		for again := true; again; again = time.Now().Before(end) && !b.rushes.isOpen() {
			sleep(min(time.Until(end), 20*time.Millisecond))
		}
	}
}

// order publishes a transfer until it has a receipt.
func (b *bank) order(m bankMessage) {
	b.retry("order "+m.ID, func(ctx context.Context) error {
		_, err := b.teller.Publish(ctx, &client.Packet{RepoID: m.Payer, Kind: kindOrder, PacketID: m.ID, Content: m.encode()})
		return err
	})
}

// retry repeats a call until it succeeds. Only a fault or a full backlog may make it fail.
func (b *bank) retry(what string, call func(context.Context) error) {
	_ = b.withTimeout(what, func(ctx context.Context) error {
		for ; ; sleep(time.Second) {
			err := call(ctx)
			if b.checkError(what, err); err == nil || !b.noViolations() {
				return err
			}
		}
	})
}

// workerLoop runs one worker process after another. Half of them take batches, and half of them are killed.
func (b *bank) workerLoop(rng *rand.Rand) {
	for b.ctx.Err() == nil {
		c, card, err := b.dial()
		if err != nil {
			b.checkError("dial", err)
			sleep(time.Second)
			continue
		}
		ctx, stop := context.WithCancel(b.ctx)
		ended, batches := make(chan error, 1), chance(rng, 2)
		go func() {
			if batches {
				ended <- c.WorkBatch(ctx, bankGroup, b.handleBatch, client.WithConcurrency(8))
			} else {
				ended <- c.Work(ctx, bankGroup, b.handle, client.WithConcurrency(8))
			}
		}()
		if b.pause(rng, time.Minute) && chance(rng, 2) {
			card.unplug()
			c.Close()
		}
		stop()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			b.checkError("work", err)
		}
		c.Close()
	}
}

// handle sometimes takes a while, and sometimes fails after it has declared its effects.
func (b *bank) handle(_ context.Context, d *client.Delivery) error {
	err := handleAccount(d)
	if errors.Is(err, errBrokenPromise) {
		b.violate("%v", err)
	}
	switch rand.IntN(40) { // handlers run concurrently, so the seed could not determine their choices
	case 0:
		return errors.New("a failure on purpose")
	case 1, 2, 3, 4:
		sleep(rand.N(200 * time.Millisecond))
	}
	return err
}

func (b *bank) handleBatch(ctx context.Context, batch []*client.Delivery) (done int, err error) {
	for i, d := range batch {
		if err := b.handle(ctx, d); err != nil {
			return i, err
		}
	}
	return len(batch), nil
}

// audit waits until all transfers have ended. No money is under way then, so the balances must add up.
func (b *bank) audit() {
	for i := 0; i < *bankAccounts && b.noViolations(); i++ {
		b.awaitTransfers(accountName(i))
	}
	var sum bankAccount
	for i := 0; i < *bankAccounts && b.noViolations(); i++ {
		a := b.account(accountName(i))
		if len(a.Open)+len(a.Held) > 0 || a.ended() != b.ordered[accountName(i)] {
			b.violate("%s has got %d orders, and is now %+v", accountName(i), b.ordered[accountName(i)], a)
		}
		sum.Balance, sum.Paid, sum.Refunded, sum.Declined = sum.Balance+a.Balance, sum.Paid+a.Paid, sum.Refunded+a.Refunded, sum.Declined+a.Declined
	}
	if !b.noViolations() {
		return
	}
	b.t.Logf("%s: %d partitions; %d transfers paid, %d refunded, %d declined", time.Now().Format(time.TimeOnly), b.operator.target, sum.Paid, sum.Refunded, sum.Declined)
	if want := openingBalance * *bankAccounts; sum.Balance != want || sum.Paid == 0 || sum.Refunded == 0 {
		b.violate("the sum is %d, want %d, with some transfers paid and some refunded", sum.Balance, want)
	}
	for timer, err := range b.teller.AllTimers(b.ctx, "") {
		if b.checkError("list the timers", err); err == nil {
			b.violate("all transfers have ended, but a timer waits: %+v", timer)
		}
	}
}

func (b *bank) awaitTransfers(name string) {
	var before uint64
	for since := time.Now(); b.noViolations(); sleep(time.Second) {
		switch a := b.account(name); {
		case a.ended() >= b.ordered[name]:
			return
		case a.Sequence != before:
			before, since = a.Sequence, time.Now()
		case time.Since(since) > bankFinishLimit:
			info, err := b.teller.Repository(b.ctx, name)
			b.violate("%s has ended only %d of %d transfers: %+v; its repository: %+v, %v", name, a.ended(), b.ordered[name], a, info, err)
		}
	}
}

func (b *bank) account(name string) *bankAccount {
	var state []byte
	b.retry("read "+name, func(ctx context.Context) (err error) {
		state, err = b.teller.State(ctx, bankGroup, name)
		return err
	})
	a, err := decodeAccount(state)
	b.checkError("decode "+name, err)
	return a
}
