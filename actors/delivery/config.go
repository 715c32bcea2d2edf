package delivery

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waystation/waystation/actors/diagnosis"
)

// Config is what a DeliveryService needs to know.
type Config struct {
	// WindowLanes bounds the ready lanes that are kept in memory, for each group,
	// partition and priority.
	WindowLanes int
	// GrantBytes bounds the packets of one grant; a bigger packet makes one alone.
	GrantBytes uint32
	// TakeBytes bounds what one Take or ReadPackets returns; likewise.
	TakeBytes int
	// MaxCredit bounds the packets that one session holds.
	MaxCredit int
	// RenewEvery is the least time between two rounds in which a partition
	// confirms renewals.
	RenewEvery time.Duration
	// MaintainEvery is how often a leader looks for what has expired.
	MaintainEvery time.Duration
	// MaintainItems bounds what one entry of maintenance or backfill works on.
	MaintainItems uint32
	// SettleWait is the longest that a unary settlement waits for the packets before its
	// own; then it is answered UNAVAILABLE, and takes effect with them.
	SettleWait time.Duration
	// MaxWait bounds how long a Pull may wait.
	MaxWait time.Duration
	// StopVariant has a group's variant get nothing any more, if it is still the one of
	// that run, and returns once that is decided. why is shown with the group's
	// settings. nil: a variant that fails is stopped on this node alone.
	StopVariant func(ctx context.Context, group string, run uint64, why string) error
	// Groups lists the cluster's consumer groups, so that each has its metrics on every node. It may be nil.
	Groups func() []string
	// Workers returns the workers of all nodes by group, to explain why a repository waits. The result is not changed.
	// nil: only this node's sessions are considered.
	Workers func(ctx context.Context) map[string][]diagnosis.Worker
	// NowMs is the log's time source in Unix milliseconds; nil: the wall clock.
	NowMs func() int64
	// Mono is the monotonic clock by which leases expire. It should not count pauses of this process, in which
	// no worker could renew or settle; nil: the time since NewDelivery.
	Mono func() time.Duration
}

// DefaultConfig returns the contract's defaults.
func DefaultConfig() Config {
	return Config{
		WindowLanes: 1024, GrantBytes: 4 << 20, TakeBytes: 4 << 20, MaxCredit: 16_384,
		RenewEvery: 50 * time.Millisecond, MaintainEvery: time.Second, MaintainItems: 1000,
		SettleWait: 5 * time.Second, MaxWait: time.Minute,
	}
}

// Validate joins everything that is wrong with c.
func (c *Config) Validate() error {
	var errs []error
	for _, v := range []struct {
		name  string
		value int
	}{
		{"window lanes", c.WindowLanes},
		{"grant bytes", int(c.GrantBytes)},
		{"take bytes", c.TakeBytes},
		{"largest credit", c.MaxCredit},
		{"renewal round", int(c.RenewEvery)},
		{"maintenance interval", int(c.MaintainEvery)},
		{"maintenance items", int(c.MaintainItems)},
		{"settle wait", int(c.SettleWait)},
		{"longest wait", int(c.MaxWait)},
	} {
		if v.value <= 0 {
			errs = append(errs, fmt.Errorf("%s: %d, must be positive", v.name, v.value))
		}
	}
	return errors.Join(errs...)
}
