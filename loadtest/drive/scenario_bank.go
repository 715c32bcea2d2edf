package drive

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/bank"
	"github.com/waystation/waystation/loadtest/options"
	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
)

// bankScenario runs a bank beside the normal load and its faults. Each round orders transfers, and ends with an audit.
// One round also has a doubling, and one a rolling restart.
type bankScenario struct {
	r     *testRun
	p     *options.Scenario
	bank  *bank.Bank
	hurry atomic.Bool

	totals bank.Totals
	audits int
	// replicas is the number of replicas that were compared. disagreements lists the problems among them.
	replicas      int
	disagreements []string
	open          time.Duration // from the first order to the end of the last audit
	killedWorkers atomic.Int64
	violation     atomic.Pointer[string] // the first one
}

const (
	bankNamespace = "bank"
	bankWorkers   = 2
	// bankWorkerLife is the longest time until a worker is stopped or killed.
	bankWorkerLife = time.Minute
)

func prepareBank(ctx context.Context, r *testRun) (*bankScenario, error) {
	return &bankScenario{r: r, p: &r.o.Scenario}, r.raw.createNamespace(ctx, bankNamespace)
}

func (s *bankScenario) run(ctx context.Context) (err error) {
	r := s.r
	stopWorkers := sync.OnceFunc(r.startWorkers(ctx))
	defer stopWorkers()
	var banking sync.WaitGroup
	r.spawn(&banking, func() error { return s.runBank(ctx) })
	r.applyLoad(ctx)
	r.setPhase("waiting for the bank")
	banking.Wait()
	r.flush(ctx)
	if s.replicas, s.disagreements, err = r.compareReplicas(ctx); err != nil {
		return err
	}
	return r.verifyRest(ctx, stopWorkers)
}

// runBank returns after the last audit, or after a violation. Changes to the nodes run under life, which a violation does not end.
func (s *bankScenario) runBank(life context.Context) error {
	r := s.r
	teller, err := s.dial(life)
	if err != nil {
		return err
	}
	defer teller.Close()
	ctx, stop := context.WithCancel(life)
	defer stop()
	violate := func(format string, args ...any) {
		if what := fmt.Sprintf(format, args...); s.violation.CompareAndSwap(nil, &what) {
			r.announce(r.clock.now(), "the bank: "+what)
		}
		stop()
	}
	s.bank, err = bank.Open(ctx, bank.Config{Teller: teller, Accounts: s.p.Accounts, Rate: float64(s.p.Transfers), Hurry: s.hurry.Load, Violate: violate})
	if err != nil {
		return err
	}
	for range bankWorkers {
		defer r.start(ctx, s.runWorkers)()
	}
	begin, rng := r.clock.now(), rand.New(rand.NewPCG(r.o.Seed, 31))
	length := (r.o.Warmup + r.o.Duration - begin) / time.Duration(s.p.Audits) // of a round
	r.announce(begin, "the bank is open")
	for round := 0; round < s.p.Audits && ctx.Err() == nil; round++ {
		stopOrders := r.start(ctx, func(ordering context.Context) error { s.bank.Order(ctx, ordering.Done(), rng); return nil })
		end := begin + length*time.Duration(round+1)
		sleep(ctx, end-length/2-r.clock.now())
		if err = s.changeNodes(life, round); err == nil {
			sleep(ctx, end-r.clock.now())
		}
		stopOrders()
		if err != nil {
			return err
		}
		if totals := s.bank.Audit(ctx); ctx.Err() == nil {
			s.totals, s.audits, s.open = totals, round+1, r.clock.now()-begin
			r.announce(r.clock.now(), fmt.Sprintf("audit %d has passed: %+v", s.audits, totals))
		}
	}
	return nil
}

// changeNodes doubles the partitions after a third of the rounds, and restarts the nodes after two thirds.
// The doubling has its own kills, so the other faults wait for it.
func (s *bankScenario) changeNodes(ctx context.Context, round int) error {
	r := s.r
	if round == s.p.Audits/3 {
		if err := r.cfg.Fleet.Alone(ctx, func() error { return s.double(ctx) }); err != nil {
			return err
		}
	}
	if round == 2*s.p.Audits/3 {
		return r.cfg.Fleet.RollingRestart(ctx, func(int, int) bool { return true }, r.faults.recorder("restart"))
	}
	return nil
}

// double takes only seconds, so the teller hurries meanwhile.
func (s *bankScenario) double(ctx context.Context) error {
	s.hurry.Store(true)
	defer s.hurry.Store(false)
	return s.r.doublePartitions(ctx)
}

// dial connects to the bank's namespace. It waits for the end of a power loss.
func (s *bankScenario) dial(ctx context.Context, opts ...client.Option) (*client.Client, error) {
	for {
		c, err := s.r.cfg.Credentials.Dial(ctx, s.r.cfg.Targets, append(opts, client.WithNamespace(bankNamespace), client.WithConnections(1))...)
		if client.ErrorCode(err) != client.CodeUnavailable || !sleep(ctx, connectRetryDelay) {
			return c, err
		}
	}
}

// runWorkers runs one worker after another. Half of them take batches, and half of them are killed.
func (s *bankScenario) runWorkers(ctx context.Context) error {
	for ctx.Err() == nil {
		var dialer killableDialer
		c, err := s.dial(ctx, client.WithDialer(dialer.dial))
		if err != nil {
			return unlessStopped(ctx, "connect a worker of the bank", err)
		}
		var killed atomic.Bool
		stop := s.r.start(ctx, func(ctx context.Context) error {
			if err := s.bank.Work(ctx, c, rand.IntN(2) == 0); !killed.Load() {
				return unlessStopped(ctx, "work for the bank", err)
			}
			return nil
		})
		if sleep(ctx, rand.N(bankWorkerLife)) && rand.IntN(2) == 0 {
			killed.Store(true)
			s.killedWorkers.Add(1)
			dialer.kill()
			_ = c.Close()
		}
		stop()
		_ = c.Close()
	}
	return nil
}

func (s *bankScenario) evaluate(out *report.Scenario, _ *verify.Totals) {
	if what := s.violation.Load(); what != nil {
		out.Goalf(false, "the bank has failed: %s", *what)
		return
	}
	n := s.totals
	out.Set("audits", float64(s.audits))
	out.Set("paid", float64(n.Paid))
	out.Set("refunded", float64(n.Refunded))
	out.Set("partitions", float64(s.r.figures.Partitions))
	out.Linef("%d accounts for %v: at each of %d audits, all transfers had ended and the sum was unchanged", s.p.Accounts, s.open.Round(time.Second), s.audits)
	out.Linef("transfers: %d paid, %d refunded after a timeout, %d declined; %d attempts found a checkpoint", n.Paid, n.Refunded, n.Declined, n.Resumed)
	out.Linef("%d killed workers, %d partitions at the end", s.killedWorkers.Load(), s.r.figures.Partitions)
	out.Linef("verify: %d replicas, %d problems", s.replicas, len(s.disagreements))
	out.Missed = append(out.Missed, s.disagreements...)
	out.Goalf(n.Paid > 0 && n.Refunded > 0, "the bank must both pay and refund transfers")
}
