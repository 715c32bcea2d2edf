package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/waystation/waystation/internal/check"
	"github.com/waystation/waystation/internal/excerpt"
	"github.com/waystation/waystation/internal/workerid"
)

// WorkOption configures one call of [Client.Work] or [Client.WorkBatch].
type WorkOption func(*workConfig)

type workConfig struct {
	group          string
	name           string // from WithWorkerName; not unique
	id             string // unique; see workerID
	concurrency    int
	credit         int
	maxBatch       int
	lease          time.Duration
	maxPackets     int
	exitAfterIdle  time.Duration
	exitWhenEmpty  bool
	exitIf         func(since time.Time) bool
	drainTimeout   time.Duration
	version        string
	weight         uint32
	metadata       map[string]string
	variant        string
	warmUp         func(context.Context) error
	packetTimeout  time.Duration
	hasOwnTimeout  bool
	batchWait      time.Duration // how long WorkAcross waits for a batch to fill
	fallback       Handler
	fallbackFor    func(error) bool
	slowStart      bool
	existingGroup  bool
	repos, kinds   []string
	groupCreated   func()
	breaker        *CircuitBreaker
	rateLimit      *rateLimit
	adaptive       bool
	minConcurrency int  // with adaptive, concurrency is the maximum
	batches        bool // set by WorkBatch
	largeLeases    bool // a lease may exceed maxBatch
	extraPackets   bool // it may do so without credit
	creditGrows    bool // the credit may grow when the leaders are far away
}

func defaultWorkConfig(group string) workConfig {
	return workConfig{group: group, concurrency: 8, drainTimeout: 25 * time.Second, fallbackFor: notDead}
}

// defaultBatch equals the cluster's default batch size.
const defaultBatch = 32

// applyDefaults fills in the settings whose defaults depend on other settings.
func (c *workConfig) applyDefaults() {
	c.largeLeases = !c.batches && c.maxBatch == 0
	c.creditGrows = c.credit == 0 && !c.limitsByCredit()
	c.extraPackets = c.largeLeases && c.creditGrows
	if c.batches && c.maxBatch == 0 {
		c.maxBatch = defaultBatch
	}
	if c.batches && c.credit == 0 {
		c.credit = 2 * c.concurrency * c.maxBatch // one batch running and one waiting per handler
	}
	c.credit = cmp.Or(c.credit, 4*c.concurrency)
	if c.maxBatch == 0 {
		c.maxBatch = min(max(c.credit/c.concurrency, 1), defaultBatch)
	}
	c.id = workerID(c.name)
}

// limitsByCredit reports whether an option relies on the credit to limit the worker's packets.
func (c *workConfig) limitsByCredit() bool {
	return c.slowStart || c.adaptive || c.breaker != nil || c.rateLimit != nil || c.maxPackets > 0
}

// packetsAtOnce returns how many packets the handlers can have at the same time.
func (c *workConfig) packetsAtOnce() int {
	if c.batches {
		return c.concurrency * c.maxBatch
	}
	return c.concurrency
}

// listedName is the name under which the cluster lists the worker.
func (c *workConfig) listedName() string { return cmp.Or(c.name, c.id) }

// processID is shared by all workers of this process, because they crash together.
var processID = sync.OnceValue(randomName)

// workerID returns a new unique id, by which the cluster identifies the worker's leases. Workers with
// the same name, and a restarted process, therefore never share leases.
func workerID(name string) string {
	if name == "" {
		return workerid.New()
	}
	id := "-" + randomName()[:16]
	return excerpt.Head(name, maxWorkerName-len(id)) + id
}

// validate returns all configuration errors, joined.
func (c *workConfig) validate() error {
	var errs check.Faults
	errs.AddIf(c.group == "", "group: is empty")
	errs.AddIf(len(c.name) > maxWorkerName, "worker name: %d bytes, at most %d", len(c.name), maxWorkerName)
	errs.AddIf(c.concurrency < 1, "concurrency: %d, must be at least 1", c.concurrency)
	errs.AddIf(c.credit < 0, "credit: %d is negative", c.credit)
	errs.AddIf(c.maxBatch < 0, "max batch: %d is negative", c.maxBatch)
	errs.AddIf(c.lease != 0 && (c.lease < time.Second || c.lease > maxLease), "lease: %v is not between 1s and 12h", c.lease)
	errs.AddIf(c.maxPackets < 0, "max packets: %d is negative", c.maxPackets)
	errs.AddIf(c.exitAfterIdle < 0, "exit when empty: %v is negative", c.exitAfterIdle)
	errs.AddIf(len(c.version) > maxWorkerVersion, "worker version: %d bytes, at most %d", len(c.version), maxWorkerVersion)
	errs.AddIf(len(c.variant) > maxVariant || !utf8.ValidString(c.variant), "variant: %q, at most %d bytes of UTF-8", c.variant, maxVariant)
	errs.AddIf(c.fallbackFor == nil, "fallback for: is nil")
	errs.AddIf(c.packetTimeout < 0, "packet timeout: %v is negative", c.packetTimeout)
	errs.AddIf(lacksUnit(c.packetTimeout), "packet timeout: %v is below 1ms; %s", c.packetTimeout, unitHint)
	errs.AddIf(c.packetTimeout > 0 && c.packetTimeout <= c.batchWait, "packet timeout: %v must be longer than the batch's wait of %v", c.packetTimeout, c.batchWait)
	errs = append(errs, checkWorkerMetadata(c.metadata))
	errs = append(errs, c.breaker.validate(), c.rateLimit.validate())
	errs.AddIf(c.adaptive && (c.minConcurrency < 1 || c.minConcurrency > c.concurrency),
		"adaptive concurrency: minimum %d, maximum %d: the minimum must be between 1 and the maximum", c.minConcurrency, c.concurrency)
	errs.AddIf(c.drainTimeout < 0, "drain timeout: %v is negative", c.drainTimeout)
	return errors.Join(errs...)
}

// WithConcurrency sets how many handlers run at once, each for a different repository. The default
// is 8.
func WithConcurrency(n int) WorkOption { return func(c *workConfig) { c.concurrency = n } }

// WithCredit sets how many packets the worker holds at most. This includes running packets, and packets that wait for a
// handler. The default is 4 × concurrency. For [Client.WorkBatch] it is 2 × concurrency × max batch. The default grows
// while settlements take 40 ms or more, for example if the worker is far from the leaders.
//
// With the default, [Client.Work] may hold more packets of a repository with a backlog: see [WithMaxBatch].
func WithCredit(packets int) WorkOption { return func(c *workConfig) { c.credit = packets } }

// WithMaxBatch limits how many packets of one repository are delivered under one lease. With [Client.WorkBatch] the default is
// 32. With [Client.Work] it is credit / concurrency, at most 32, so that one long backlog cannot use up the credit while other
// handlers are idle.
//
// Without this option, [Client.Work] enlarges the leases of a repository that has a backlog, as long as the handlers are fast.
// Such a lease has as many packets as the handlers process in half a second. The leader adds packets to the lease while earlier
// packets are being handled. The lease may exceed the group's batch setting, unless that setting was lowered. If [WithCredit] or
// another option limits the packets that the worker holds, such a lease stays within that limit.
func WithMaxBatch(packets int) WorkOption { return func(c *workConfig) { c.maxBatch = packets } }

// WithLease sets how long a lease lasts without a renewal: 1 s to 12 h. The default is the group's
// setting. The client renews leases while handlers run, so this does not limit a handler's time. It
// determines how soon another worker takes over after a crash.
func WithLease(d time.Duration) WorkOption { return func(c *workConfig) { c.lease = d } }

// WithWorkerName sets the name that is shown in worker listings. The default is HOST-PID-RANDOM.
// Several workers may have the same name; each still has its own leases.
func WithWorkerName(name string) WorkOption { return func(c *workConfig) { c.name = name } }

// WithMaxPackets ends Work after n packets have been handled. Each attempt counts. The default is
// 0, for no limit.
func WithMaxPackets(n int) WorkOption { return func(c *workConfig) { c.maxPackets = n } }

// WithExitWhenEmpty ends Work once the worker has had no packets for idle.
//
// The worker cannot see packets that wait for a back-off, for their DeliverAfter, or for the lease
// of a crashed worker to expire. To leave none behind, use [WithExitIf], or make idle longer than
// any DeliverAfter and than the lease plus the longest back-off.
func WithExitWhenEmpty(idle time.Duration) WorkOption {
	return func(c *workConfig) { c.exitWhenEmpty, c.exitAfterIdle = true, idle }
}

// WithExitIf adds a condition to [WithExitWhenEmpty], for example that no packet is backing off. f
// gets the time since which the worker has been idle. While f returns false, Work continues and
// calls it again later. f must not block.
func WithExitIf(f func(since time.Time) bool) WorkOption {
	return func(c *workConfig) { c.exitIf = f }
}

// WithDrainTimeout sets how long running handlers may continue once Work is ending. The default is
// 25 s. After that their contexts end with the cause [ErrDrainTimeout]. When they return, their
// packets go back to the cluster and are not charged an attempt. A handler that does not return
// within another drain timeout, or one lease if that is longer, is abandoned.
//
// Leave the process a few more seconds for that, because the packets of a killed worker are
// charged. Kubernetes kills a process after 30 s by default.
func WithDrainTimeout(d time.Duration) WorkOption {
	return func(c *workConfig) { c.drainTimeout = d }
}

// WithWarmUp calls f before the worker requests its first packet, so that slow initialisation does
// not make packets time out. f is called once per [Client.Work] call, with Work's context. If f
// returns an error, Work returns it.
func WithWarmUp(f func(ctx context.Context) error) WorkOption {
	return func(c *workConfig) { c.warmUp = f }
}

// WithWorkerVersion sets the program version that is shown in worker listings and dead letters: at
// most 128 bytes.
func WithWorkerVersion(version string) WorkOption {
	return func(c *workConfig) { c.version = version }
}

// WithWorkerWeight sets the worker's share of packets relative to the group's other workers. The
// default, 0, counts as 1.
func WithWorkerWeight(weight uint32) WorkOption {
	return func(c *workConfig) { c.weight = weight }
}

// WithWorkerMetadata describes the worker in listings, for example its machine or the model that it
// has loaded: at most 16 pairs and 4 KiB. The map is copied.
func WithWorkerMetadata(metadata map[string]string) WorkOption {
	metadata = maps.Clone(metadata)
	return func(c *workConfig) { c.metadata = metadata }
}

// maxVariant limits a variant's name, in bytes.
const maxVariant = 64

// WithVariant assigns the worker to a variant of its group, such as a canary. The name has at most
// 64 bytes. The worker gets only the repositories that the group routes to this variant; see
// [GroupSettings]. Workers without a variant get the other repositories, and all of them while no
// worker of the variant is connected.
func WithVariant(name string) WorkOption { return func(c *workConfig) { c.variant = name } }

func checkWorkerMetadata(metadata map[string]string) error {
	size := 0
	for k, v := range metadata {
		size += len(k) + len(v)
		if k == "" || !utf8.ValidString(k) || !utf8.ValidString(v) {
			return fmt.Errorf("worker metadata: key %q: keys must not be empty, and keys and values must be UTF-8", k)
		}
	}
	if len(metadata) > maxWorkerPairs || size > maxWorkerBytes {
		return fmt.Errorf("worker metadata: %d pairs of %d bytes, at most %d and %d", len(metadata), size, maxWorkerPairs, maxWorkerBytes)
	}
	return nil
}
