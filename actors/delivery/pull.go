package delivery

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/cadence"
)

// The bounds of a pull.
const (
	defaultPull = 32
	maxPull     = 1024
	maxPullWait = time.Minute
)

// PullConfig describes one pull.
type PullConfig struct {
	Group string
	// Max is the largest number of packets, up to 1,024. 0 means 32.
	Max uint32
	// WaitMs is how long the pull waits for the first packet. The maximum is one minute.
	WaitMs uint32
	// LeaseMs is 1,000 to 43,200,000. 0 means the group's setting.
	LeaseMs uint32
	// Worker is as in SessionConfig. If the worker holds leases, the pull returns only their
	// packets.
	Worker string
	// Variant is as in SessionConfig.
	Variant string
	// Try is ignored if there is a Worker.
	Try Try
	// Anonymous and Handouts are as in SessionConfig.
	Anonymous bool
	Handouts  *Handouts
}

// Session returns the configuration of the pull's session.
func (c *PullConfig) Session() SessionConfig {
	return SessionConfig{
		Group: c.Group, Worker: c.Worker, LeaseMs: c.LeaseMs, Description: c.Description(), Variant: c.Variant,
		Anonymous: c.Anonymous, Handouts: c.Handouts, groupWait: time.Duration(c.WaitMs)*time.Millisecond + groupActivationWait,
	}
}

// Description describes the pull's worker. It is nil for a worker without a name, whose pulls
// cannot be distinguished from those of others.
func (c *PullConfig) Description() *WorkerDescription {
	if c.Worker == "" || c.Anonymous {
		return nil
	}
	return &WorkerDescription{Pulls: true}
}

// Pull waits for packets of a group, and returns none if the wait ends first. If ctx ends before
// there is a packet, it returns ctx's error. Packets that were granted but are not returned are
// released.
func (d *Service) Pull(ctx context.Context, cfg PullConfig) ([]Delivery, error) {
	if cfg.Max > maxPull {
		return nil, refuse.Invalid("max", "must be at most 1,024")
	}
	wait := time.Duration(cfg.WaitMs) * time.Millisecond
	if wait > maxPullWait {
		return nil, refuse.Invalid("wait_ms", "must be at most "+maxPullWait.String())
	}
	cfg.Max = cmp.Or(cfg.Max, defaultPull)
	h, err := d.connect(ctx, cfg.Session(), true)
	if err != nil {
		return nil, err
	}
	defer h.Close()
	start := time.Now()
	if h.redelivered == 0 {
		h.awaitWindows(ctx, start)
		h.SetCredit(uint32(h.Held()) + h.pullCredit(cfg.Max))
	}
	out, err := h.collect(ctx, int(cfg.Max), start, h.PullWait(wait))
	n := CountFitting(out, d.cfg.TakeBytes)
	if n < len(out) {
		cfg.Handouts.Doubt()
	}
	if rest := ReleaseSettlements(out[n:]); len(rest) > 0 {
		h.Drain()
		h.Settle(rest, func([]SettleReply) {})
	}
	return out[:n], err
}

// pullCredit returns how many packets a pull leases: no more than its answer can hold with states of the group's recent size.
func (h *Connection) pullCredit(wanted uint32) uint32 {
	g := h.s.g
	return uint32(min(int64(wanted), 1+int64(g.service.cfg.TakeBytes)/max(g.meanStateBytes.Load(), 1)))
}

// groupActivationWait is how long a pull waits for its group to become active, in addition to its own
// wait. A pull may have no deadline, and a group cannot become active while a partition has no majority.
const groupActivationWait = 5 * time.Second

// windowLoadWait is how long a pull waits for windows to load, however short its own wait is.
// Otherwise it would miss packets that are ready. A pull without packets waits this long in
// addition to its own wait.
const windowLoadWait = 2 * time.Second

// orderWait is how long a pull waits for all windows before it takes a lane.
const orderWait = 100 * time.Millisecond

// takesOldestFirst reports whether the connection gets the lanes in the order in which they became ready, across the
// partitions. A group's limits prevent that, because they are borrowed for many lanes at once.
func (h *Connection) takesOldestFirst() bool { return h.pull && !h.s.g.cfg.Load().HasLimits() }

// awaitWindows keeps the window that loads first from overtaking the older lanes of other partitions.
func (h *Connection) awaitWindows(ctx context.Context, start time.Time) {
	for h.takesOldestFirst() && !h.s.g.windowsLoaded() {
		if time.Since(start) >= orderWait || !cadence.Sleep(ctx, time.Millisecond) {
			return
		}
	}
}

// collect takes packets until no more are pending, the reply is full, or the wait is over.
func (h *Connection) collect(ctx context.Context, limit int, start time.Time, wait time.Duration) ([]Delivery, error) {
	var out []Delivery
	room := h.s.g.service.cfg.TakeBytes
	timer := time.NewTimer(wait)
	defer timer.Stop()
	for {
		// Read before takeUpTo, because anything that is granted later signals again.
		pending := h.Pending()
		n := len(out)
		out = withoutRepeats(h.takeUpTo(limit-n, room, out), n)
		for i := n; i < len(out); i++ {
			room -= len(out[i].Packet) + len(out[i].State) + len(out[i].Checkpoint)
		}
		waited, patience := time.Since(start), wait
		switch {
		case len(out) > 0 && pending:
			patience = max(wait, windowLoadWait)
		case len(out) > 0:
			return out, nil
		case pending && waited >= wait:
			patience = wait + windowLoadWait
		}
		over := waited >= patience
		if len(out) == 0 {
			if why := h.unconfirmedRefusal(over); why != nil {
				return nil, why
			}
		}
		if len(out) >= limit || room <= 0 || over { // the rest of the queue is for another pull
			return out, nil
		}
		timer.Reset(patience - waited)
		select {
		case <-h.ready:
		case <-timer.C:
		case <-ctx.Done():
			if len(out) > 0 {
				return out, nil
			}
			return nil, ctx.Err()
		case <-h.done:
			if len(out) > 0 {
				return out, nil
			}
			return nil, h.Err()
		}
	}
}

// withoutRepeats removes the deliveries from index n on that repeat an earlier one, as those of a new term or a split do.
func withoutRepeats(list []Delivery, n int) []Delivery {
	added := slices.DeleteFunc(list[n:], func(d Delivery) bool {
		return d.Redelivered && slices.ContainsFunc(list[:n], func(x Delivery) bool { return x.Token == d.Token && x.Seq == d.Seq && x.Repo == d.Repo })
	})
	return list[:n+len(added)]
}
