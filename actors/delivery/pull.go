package delivery

import (
	"context"
	"errors"
	"time"

	"github.com/waystation/waystation/actors/refuse"
)

// The bounds of a pull.
const (
	defaultPull = 32
	maxPull     = 1024
)

// PullConfig is one round of Work.
type PullConfig struct {
	Group string
	// Max packets: 1 to 1,024; 0: 32.
	Max uint32
	// WaitMs for a first packet: at most the service's MaxWait.
	WaitMs uint32
	// LeaseMs is 1,000 to 43,200,000; 0: the group's.
	LeaseMs uint32
	// Worker is as in SessionConfig. Its open grants come first, and alone.
	Worker string
	// Variant is as in SessionConfig.
	Variant string
}

// Self is what is known of the pull's worker: nil without a name, since nobody could
// tell its pulls from those of others.
func (c *PullConfig) Self() *WorkerDescription {
	if c.Worker == "" {
		return nil
	}
	return &WorkerDescription{Pulls: true}
}

// Pull waits for packets of a group and returns what there is: none when the wait
// is over. It returns ctx's error if that ends first; what was granted until then
// and not returned goes back.
func (d *Service) Pull(ctx context.Context, cfg PullConfig) ([]Delivery, error) {
	if cfg.Max > maxPull {
		return nil, refuse.Invalid("max", "must be at most 1,024")
	}
	if time.Duration(cfg.WaitMs)*time.Millisecond > d.cfg.MaxWait {
		return nil, refuse.Invalid("wait_ms", "must be at most "+d.cfg.MaxWait.String())
	}
	if cfg.Max == 0 {
		cfg.Max = defaultPull
	}
	wait := time.Duration(cfg.WaitMs) * time.Millisecond
	opening, cancel := context.WithTimeout(ctx, wait+groupCreationWait)
	defer cancel()
	h, redelivered, err := d.connect(opening, SessionConfig{Group: cfg.Group, Worker: cfg.Worker, LeaseMs: cfg.LeaseMs, Self: cfg.Self(), Variant: cfg.Variant}, true)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return nil, refusedGroupTimeout
	}
	if err != nil {
		return nil, err
	}
	defer h.finishPull()
	if redelivered == 0 {
		h.SetCredit(uint32(h.Held()) + cfg.Max)
	}
	out, err := h.collect(ctx, int(cfg.Max), wait)
	n := CountFitting(out, d.cfg.TakeBytes)
	if rest := ReleaseSettlements(out[n:]); len(rest) > 0 {
		h.Drain()
		h.Settle(rest, func([]SettleReply) {})
	}
	return out[:n], err
}

// groupCreationWait is how long a pull waits beyond its own wait for a group that is not there yet.
const groupCreationWait = 5 * time.Second

// windowLoadWait is how long a pull waits, whatever its own wait, for partitions that
// have not had their say yet: else what is there would not be found. An answer
// that has nothing waits for as long beyond its own wait.
const windowLoadWait = 2 * time.Second

// collect takes packets until all that there is for the session's credit is there
// or one answer has enough bytes, or the wait is over.
func (h *Connection) collect(ctx context.Context, most int, wait time.Duration) ([]Delivery, error) {
	var out []Delivery
	start, room := time.Now(), h.s.g.d.cfg.TakeBytes
	timer := time.NewTimer(wait)
	defer timer.Stop()
	for {
		// Asked before Take: what is decided after that signals again.
		pending := h.Pending()
		n := len(out)
		out = h.takeUpTo(most-n, room, out)
		for i := n; i < len(out); i++ {
			room -= len(out[i].Packet)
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
		if len(out) >= most || room <= 0 || over { // what is left in the queue is for another pull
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

// finishPull ends a pull. What was granted to it and not returned goes back, but not
// what its worker held before: that waits for the worker's next pull.
func (h *Connection) finishPull() {
	s := h.s
	s.mu.Lock()
	own := s.conn == h
	if own {
		s.draining = true
	}
	s.mu.Unlock()
	if own {
		s.releasePending(s.named)
	}
	s.detach(h, nil)
}
