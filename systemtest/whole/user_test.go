package whole

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/loadtest/bank"
	"github.com/waystation/waystation/node/config"
)

// randomUser uses all features at random from many goroutines, and checks the promises.
type randomUser struct {
	*tally
	t       *testing.T
	cluster *cluster
	ledger  *ledger
	logger  *slog.Logger
	team    account
	repos   []string
	groups  []*groupLedger
	brisk   bool // if true, the run uses mostly fast handlers, one priority and bursts, so that leases can grow

	// beforeFault announces a fault to doublingLoop. It is nil if the run keeps its partitions.
	beforeFault chan struct{}

	// Each of these fields is used by one goroutine during the run, and by the final checks afterwards.
	shared        history[limits]
	deletedGroups []*groupLedger

	upheaval signal // announces a fault or a split to the bookkeepers

	oldRules timeline // the time below the newest feature level
	faults   timeline
	rushes   timeline // the moments before the faults
	splits   timeline
	outages  timeline       // the faults that may leave a partition without a reachable leader for seconds
	reader   *client.Client // the client that reads live output

	ctx   context.Context // canceled when the faults end
	stop  context.CancelFunc
	tasks sync.WaitGroup

	mu         sync.Mutex
	random     *rand.Rand // seeds each task's own generator
	violations int
}

const (
	// callTimeout limits every call. No fault lasts half as long.
	callTimeout = 5 * time.Minute
	// maxViolations is the number of broken promises that are reported.
	maxViolations = 5
	// smallLogBytes limits the logs of every third seed, so that waiting packets are detached from them.
	smallLogBytes = 256 << 10
)

// runRandomUser uses a cluster under faults for the duration unrest. It then ends the faults and
// requires all work to finish.
func runRandomUser(t *testing.T, seed uint64, unrest time.Duration, logger *slog.Logger, seen *tally) {
	rng := rand.New(rand.NewPCG(seed, 0))
	u := &randomUser{tally: seen, t: t, logger: logger, random: rng, brisk: *heavy && seed%4 == 0}
	u.ledger = newLedger(u.violate)
	settings := randomClusterSettings(rng)
	if u.brisk {
		settings.MaxBatch = config.Default().Seed.MaxBatch
	}
	var level uint32
	if seed%5 == 3 {
		level = feature.Oldest
	}
	if seed%5 == 2 {
		u.cluster = newCluster(t, pick(rng, 1, 1, 3), rng, logger, settings)
	} else {
		u.cluster = newSecuredCluster(t, 3, rng, logger, settings, newSecrets(t), level)
		u.count("secured cluster")
		u.team = u.newJSONClient(rng).createNamespace("team", map[string]any{})
	}
	if seed%3 == 0 {
		for _, m := range u.cluster.machines {
			m.logBytes = smallLogBytes
		}
	}
	for i := range 2 + rng.IntN(6) {
		u.repos = append(u.repos, fmt.Sprintf("%s/r%d", owners[i%3/2], i))
	}
	u.ctx, u.stop = context.WithCancel(t.Context())
	u.createGroups()
	admin := u.newJSONClient(rng)
	operator := admin.createNamespace("ops", map[string]any{"keep": "1d"})
	pusher := admin.createNamespace("pushes", map[string]any{"dedup_window": pushDedupWindow.String()})
	queues := admin.createNamespace("queues", map[string]any{})
	accounts := admin.createNamespace("books", map[string]any{})
	banker := admin.createNamespace("bank", bankSettings(seed))
	restarted := u.faults.begin()
	u.cluster.cutPower()
	restarted()
	var err error
	if u.reader, _, err = u.dial(); err != nil {
		t.Fatal(err)
	}
	u.startUpgrade(level != 0, unrest/2)
	u.startBookkeepers(accounts, time.Minute, 3*time.Minute)
	u.startTask(u.publishLoop)
	u.startTask(u.publishLoop)
	u.startTask(u.httpPublishLoop)
	if *heavy {
		u.startTask(func(rng *rand.Rand) { u.bulkPublishLoop(rng, 10, bulkSize) }) // these packets do not fit into one message to a worker
	}
	u.startTask(u.callLoop)
	u.startTask(u.adminLoop)
	u.startTask(u.temporaryGroupLoop)
	u.startTask(u.sharedLimitLoop)
	u.startTask(func(rng *rand.Rand) { u.controlLoop(rng, operator) })
	u.startTask(func(rng *rand.Rand) { u.pushLoop(rng, pusher) })
	u.startTask(func(rng *rand.Rand) { u.sqsLoop(rng, queues) })
	u.startTask(u.specialistLoop)
	u.startTask(func(rng *rand.Rand) { u.runBank(rng, banker, bank.Config{Accounts: 8, Rate: 0.5}) })
	if seed%4 != 2 {
		u.beforeFault = make(chan struct{})
	}
	u.startTask(u.faultLoop)
	for _, g := range u.groups {
		u.startTask(func(rng *rand.Rand) { u.workerLoop(rng, g) })
		u.startTask(func(rng *rand.Rand) { u.workerLoop(rng, g) })
		u.startTask(func(rng *rand.Rand) { u.httpWorkerLoop(rng, g) })
		if !g.plain {
			u.startTask(func(rng *rand.Rand) { u.featureLoop(rng, g) })
		}
	}
	if u.brisk {
		u.startTask(func(rng *rand.Rand) { u.bulkPublishLoop(rng, 1000, 50) })
	}
	if u.beforeFault != nil {
		u.startTask(u.doublingLoop)
	}
	for end := time.Now().Add(unrest); time.Now().Before(end) && u.noViolations(); {
		sleep(time.Second)
	}
	u.stop()
	u.tasks.Wait()
	u.reader.Close()
	admin.as(accounts).deleteNamespace()
	admin.as(banker).deleteNamespace()
	if u.noViolations() {
		u.finish()
	}
	u.ledger.checkOrders()
	u.cluster.stop()
	u.countIf(seed%3 == 0 && slices.ContainsFunc(u.cluster.machines, (*machine).hasDetached), "detached from a small log")
}

// startTask runs f in a goroutine, with its own random generator.
func (u *randomUser) startTask(f func(*rand.Rand)) {
	u.mu.Lock()
	rng := rand.New(rand.NewPCG(u.random.Uint64(), u.random.Uint64()))
	u.mu.Unlock()
	u.tasks.Go(func() { f(rng) })
}

// violate reports a broken promise.
func (u *randomUser) violate(format string, args ...any) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.violations++; u.violations <= maxViolations {
		u.t.Errorf(time.Now().Format("15:04:05.000 ")+format, args...)
	}
}

// noViolations reports whether all promises have held so far.
func (u *randomUser) noViolations() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.violations == 0
}

// pause sleeps for a random time up to most. It returns false once the faults have ended.
func (u *randomUser) pause(rng *rand.Rand, most time.Duration) bool {
	select {
	case <-time.After(time.Duration(rng.Int64N(int64(most)) + 1)):
		return u.ctx.Err() == nil
	case <-u.ctx.Done():
		return false
	}
}

// withTimeout runs call, and reports a violation if it takes longer than callTimeout (P6).
func (u *randomUser) withTimeout(what string, call func(ctx context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	err := call(ctx)
	if ctx.Err() != nil {
		u.violate("%s: no answer within %v: %v", what, callTimeout, err)
	}
	return err
}

// dial returns a client with its own network card.
func (u *randomUser) dial(opts ...client.Option) (*client.Client, *networkCard, error) {
	return u.dialTo(u.cluster.addresses(), u.team, opts...)
}

// dialTo connects a new client to the given addresses, with the account's key and namespace.
func (u *randomUser) dialTo(targets string, a account, opts ...client.Option) (*client.Client, *networkCard, error) {
	at := u.cluster.net.card(clientHost)
	opts = append(opts, client.WithDialer(func(ctx context.Context, addr string) (net.Conn, error) { return at.dial(ctx, "tcp", addr) }))
	opts = append(opts, u.cluster.secrets.clientOptions(a)...)
	var c *client.Client
	err := u.withTimeout("dial", func(ctx context.Context) (err error) {
		c, err = client.Dial(ctx, targets, opts...)
		return err
	})
	return c, at, err
}

// checkError reports a violation unless err is nil, can be explained by a fault, or has one of the
// given codes.
func (u *randomUser) checkError(what string, err error, codes ...string) {
	var e *client.Error
	if err == nil || errors.Is(err, client.ErrClosed) || errors.As(err, &e) && e.Retriable() {
		return
	}
	for _, code := range codes {
		if client.ErrorCode(err) == code {
			return
		}
	}
	u.violate("%s: %v", what, err)
}

// randomClusterSettings returns random initial settings for the cluster.
func randomClusterSettings(rng *rand.Rand) config.Seed {
	s := config.Default().Seed
	s.MaxAttempts = pick(rng, 1, 2, 5, 10, 11)
	s.BackoffBase, s.BackoffMax = pick(rng, time.Millisecond, time.Second), pick(rng, time.Second, 20*time.Second)
	s.Lease = pick(rng, time.Second, 10*time.Second, 30*time.Second)
	s.MaxBatch = pick(rng, 1, 2, 32, 33)
	return s
}

// pick returns one of the values.
func pick[T any](rng *rand.Rand, values ...T) T { return values[rng.IntN(len(values))] }

// chance returns true with probability 1/n.
func chance(rng *rand.Rand, n int) bool { return rng.IntN(n) == 0 }
