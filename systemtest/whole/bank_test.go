package whole

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/loadtest/bank"
	"github.com/waystation/waystation/node/config"
)

// TestBank runs the random user's bank alone, with more transfers, and through each kind of fault.
func TestBank(t *testing.T) {
	for seed := *first; seed < *first+uint64(cmp.Or(*seeds, 1)); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				rng := rand.New(rand.NewPCG(seed, 0))
				u := &randomUser{tally: &tally{counts: map[string]int{}}, t: t, logger: testLogger(), random: rand.New(rand.NewPCG(seed, 1))}
				u.cluster = newSecuredCluster(t, 3, rng, u.logger, config.Default().Seed, newSecrets(t), 0)
				u.ctx, u.stop = context.WithCancel(t.Context())
				u.beforeFault = make(chan struct{})
				sleep(recoveryTime) // the partitions get their copies
				u.team = u.newJSONClient(rng).createNamespace("bank", bankSettings(seed))
				u.startTask(func(rng *rand.Rand) { u.runBank(rng, u.team, bank.Config{Accounts: 20, Rate: 4}) })
				u.injectEachFault(rng)
				u.stop()
				u.tasks.Wait()
				if u.noViolations() {
					u.checkReplicasAgree()
				}
				u.cluster.stop()
				if !t.Failed() && u.counts[bankBalanced] == 0 {
					t.Error("no transfer was paid, none was refunded, or no checkpoint was read")
				}
			})
		})
	}
}

const bankBalanced = "the bank balanced after payments, refunds and checkpoints"

// bankSettings returns the settings of the bank's namespace. In odd seeds the backlogs are so small that sends are refused, and wait at
// their source.
func bankSettings(seed uint64) map[string]any {
	if seed%2 == 1 {
		return map[string]any{"backlog_packets": 4}
	}
	return map[string]any{}
}

func (u *randomUser) injectEachFault(rng *rand.Rand) {
	inject := func(f fault) { u.injectFault(rng, f, pick(rng, u.cluster.machines...)) }
	faults := []func(){
		func() { inject(powerLoss) },
		func() { inject(suspension) },
		func() { inject(brokenConnections) },
		func() { u.rush(rng, u.leader()); u.cluster.cutPower() },
		func() {
			for _, m := range u.cluster.machines {
				u.injectFault(rng, orderlyRestart, m)
			}
		},
		func() {
			operator := &partitionOperator{jsonClient: u.newJSONClient(rand.New(rand.NewPCG(rng.Uint64(), 0))).as(u.cluster.secrets.root), target: 6}
			var doubling sync.WaitGroup
			defer doubling.Wait()
			doubling.Go(func() {
				<-u.beforeFault
				operator.double(false)
			})
			inject(pick(rng, powerLoss, suspension, orderlyRestart, movedLeaders))
		},
	}
	for _, i := range rng.Perm(len(faults)) {
		if u.pause(rng, 5*time.Second); u.noViolations() {
			faults[i]()
		}
	}
}

// runBank orders transfers from the newest feature level on. When the faults end, all transfers must end with an unchanged sum.
func (u *randomUser) runBank(rng *rand.Rand, a account, cfg bank.Config) {
	for u.oldRules.isOpen() {
		sleep(time.Second)
	}
	teller, _, err := u.dialTo(u.cluster.addresses(), a)
	if err != nil {
		u.checkError("dial", err)
		return
	}
	defer teller.Close()
	var workers sync.WaitGroup
	defer workers.Wait()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	cfg.Teller, cfg.Hurry = teller, u.rushes.isOpen
	cfg.Violate = func(format string, args ...any) {
		u.violate("the bank: "+format, args...)
		stop()
	}
	b, err := bank.Open(ctx, cfg)
	if err != nil {
		u.violate("%v", err)
		return
	}
	for range 3 {
		own := rand.New(rand.NewPCG(rng.Uint64(), 0))
		workers.Go(func() { u.bankWorkerLoop(ctx, own, b, a) })
	}
	b.Order(ctx, u.ctx.Done(), rng)
	n := b.Audit(ctx)
	u.countIf(n.Paid > 0 && n.Refunded > 0 && n.Resumed > 0, bankBalanced)
}

// bankWorkerLoop runs one worker process after another. Half of them take batches, and half of them are killed.
func (u *randomUser) bankWorkerLoop(ctx context.Context, rng *rand.Rand, b *bank.Bank, a account) {
	for ctx.Err() == nil {
		c, card, err := u.dialTo(u.cluster.addresses(), a)
		if err != nil {
			u.checkError("dial", err)
			sleep(time.Second)
			continue
		}
		working, stop := context.WithCancel(ctx)
		ended, batches := make(chan error, 1), chance(rng, 2)
		go func() { ended <- b.Work(working, c, batches) }()
		if cadence.Sleep(ctx, time.Duration(rng.Int64N(int64(time.Minute)))) && chance(rng, 2) {
			card.unplug()
			c.Close()
		}
		stop()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			u.checkError("work", err)
		}
		c.Close()
	}
}
