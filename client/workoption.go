package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"
)

// WorkOption sets something about one Work call.
type WorkOption func(*workConfig)

type workConfig struct {
	group          string
	name           string // given by the caller; others may have it, too
	id             string // this worker's own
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
	fallback       Handler
	fallbackFor    func(error) bool
	slowStart      bool
	existingGroup  bool // the group must exist
	breaker        *CircuitBreaker
	rateLimit      *rateLimit
	adaptive       bool
	minConcurrency int  // with adaptive
	batches        bool // the handler takes several packets at once
}

func defaultWorkConfig(group string) workConfig {
	return workConfig{group: group, concurrency: 8, drainTimeout: 25 * time.Second, fallbackFor: notDead}
}

// defaultBatch is the relay's own default.
const defaultBatch = 32

// applyDefaults fills in what follows from other settings.
func (c *workConfig) applyDefaults() {
	if c.batches && c.maxBatch == 0 {
		c.maxBatch = defaultBatch
	}
	if c.batches && c.credit == 0 {
		c.credit = 2 * c.concurrency * c.maxBatch // as much waits as is worked on
	}
	if c.credit == 0 {
		c.credit = 4 * c.concurrency
	}
	if c.maxBatch == 0 {
		c.maxBatch = min(max(c.credit/c.concurrency, 1), defaultBatch)
	}
	c.id = workerID(c.name)
}

// listedName is the name under which the relay lists the worker.
func (c *workConfig) listedName() string { return cmp.Or(c.name, c.id) }

// workerID makes what the relay knows a worker by: its leases are its own, whoever else has its name. A process that is
// started again is another worker.
func workerID(name string) string {
	id := randomName()
	if name == "" {
		return id
	}
	id = "-" + id[:16]
	return truncateUTF8(name, maxWorkerName-len(id)) + id
}

// validate joins all faults and changes nothing.
func (c *workConfig) validate() error {
	var errs []error
	failIf := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	failIf(c.group == "", "group: is empty")
	failIf(len(c.name) > maxWorkerName, "worker name: %d bytes, at most %d", len(c.name), maxWorkerName)
	failIf(c.concurrency < 1, "concurrency: %d, must be at least 1", c.concurrency)
	failIf(c.credit < 0, "credit: %d is negative", c.credit)
	failIf(c.maxBatch < 0, "max batch: %d is negative", c.maxBatch)
	failIf(c.lease != 0 && (c.lease < time.Second || c.lease > 12*time.Hour), "lease: %v is not between 1s and 12h", c.lease)
	failIf(c.maxPackets < 0, "max packets: %d is negative", c.maxPackets)
	failIf(c.exitAfterIdle < 0, "exit when empty: %v is negative", c.exitAfterIdle)
	failIf(len(c.version) > maxWorkerVersion, "worker version: %d bytes, at most %d", len(c.version), maxWorkerVersion)
	failIf(len(c.variant) > maxVariant || !utf8.ValidString(c.variant), "variant: %q, at most %d bytes of UTF-8", c.variant, maxVariant)
	failIf(c.fallbackFor == nil, "fallback for: is nil")
	failIf(c.packetTimeout < 0, "packet timeout: %v is negative", c.packetTimeout)
	failIf(lacksUnit(c.packetTimeout), "packet timeout: %v is below 1ms; %s", c.packetTimeout, unitHint)
	errs = append(errs, checkWorkerMetadata(c.metadata))
	errs = append(errs, c.breaker.validate(), c.rateLimit.validate())
	failIf(c.adaptive && (c.minConcurrency < 1 || c.minConcurrency > c.concurrency),
		"adaptive concurrency: from %d to %d, want at least 1, and the least first", c.minConcurrency, c.concurrency)
	failIf(c.drainTimeout < 0, "drain timeout: %v is negative", c.drainTimeout)
	return errors.Join(errs...)
}

// WithConcurrency sets how many handlers run at the same time, each for another
// repository (8).
func WithConcurrency(n int) WorkOption { return func(c *workConfig) { c.concurrency = n } }

// WithCredit sets how many packets the worker holds at once, those included that
// wait for a handler (4 × concurrency; with WorkBatch 2 × concurrency × max batch).
func WithCredit(packets int) WorkOption { return func(c *workConfig) { c.credit = packets } }

// WithMaxBatch bounds how many packets of one repository come under one lease. By
// default it is credit / concurrency, at most 32, so that one long backlog does
// not take the credit that other repositories' handlers wait for; with WorkBatch 32.
func WithMaxBatch(packets int) WorkOption { return func(c *workConfig) { c.maxBatch = packets } }

// WithLease sets how long a lease lasts without a renewal, 1 s to 12 h; by
// default the group's setting. Leases are renewed while handlers run, so it says
// how soon another worker takes over from one that died.
func WithLease(d time.Duration) WorkOption { return func(c *workConfig) { c.lease = d } }

// WithWorkerName names the worker for whoever lists the workers; by default it has a
// random name. Any number of workers may have the same name: each has leases of its own.
func WithWorkerName(name string) WorkOption { return func(c *workConfig) { c.name = name } }

// WithMaxPackets ends Work after that many calls of the handler (0: no end).
func WithMaxPackets(n int) WorkOption { return func(c *workConfig) { c.maxPackets = n } }

// WithExitWhenEmpty ends Work once there has been nothing to do for idle.
//
// The worker does not see packets that wait for a back-off, for their DeliverAfter, or for the lease of a worker that died.
// To leave none behind, idle must be longer than the lease plus the longest back-off, and than any delay; or use WithExitIf.
func WithExitWhenEmpty(idle time.Duration) WorkOption {
	return func(c *workConfig) { c.exitWhenEmpty, c.exitAfterIdle = true, idle }
}

// WithExitIf has WithExitWhenEmpty ask f first, as there may be packets that come
// later, after a back-off. There has been nothing to do since the time that f is given;
// while it returns false, Work goes on and asks it again. It must not block.
func WithExitIf(f func(since time.Time) bool) WorkOption {
	return func(c *workConfig) { c.exitIf = f }
}

// WithDrainTimeout sets how long running handlers may take after Work was told
// to end (25 s). Then their contexts end with the cause ErrDrainTimeout, and once they
// have returned the relay has their packets back, without an attempt charged. The
// process must be left some seconds more for that: Kubernetes kills it after 30 s by
// default, and a killed worker's packets are charged.
func WithDrainTimeout(d time.Duration) WorkOption {
	return func(c *workConfig) { c.drainTimeout = d }
}
