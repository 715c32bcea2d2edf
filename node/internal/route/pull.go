package route

import (
	"cmp"
	"context"
	"time"

	"github.com/waystation/waystation/actors/delivery"
)

// The limits of a pull, as in actors/delivery, which refuses requests above them.
const (
	defaultPullPackets = 32
	maxPullPackets     = 1024
	maxPullWaitMs      = 60_000
	// maxPullBytes limits the total size of a pull's packets. A single packet may be larger.
	maxPullBytes = 3 << 20
	// maxCollectedBytes is how much a pull waits for before it chooses its answer. Otherwise the nearest leader's large packets would always win.
	maxCollectedBytes = 4 * maxPullBytes
	// remoteWait is how long a pull waits for nodes that have not responded yet, even if the requested wait is shorter. The pull may
	// wait this long twice: for the nodes' sessions to open, and for their packets.
	remoteWait = 2 * time.Second
)

// Pull implements api.Delivery with a short session over all nodes. If the worker still holds
// leases, Pull returns only their packets. Packets that it does not return are taken back. So are all
// packets if api.TrackAnswer reports that the answer was not sent.
func (r *Router) Pull(ctx context.Context, cfg delivery.PullConfig) ([]delivery.Delivery, error) {
	if cfg.Max > maxPullPackets || cfg.WaitMs > maxPullWaitMs {
		return r.delivery.Pull(ctx, cfg)
	}
	r.takeBackEarlierTries(ctx, &cfg)
	if start := time.Now(); !r.table.Load().anyRemote {
		out, moved, err := r.pullLocally(ctx, cfg)
		if !moved {
			return out, err
		}
		cfg.WaitMs -= min(cfg.WaitMs, uint32(time.Since(start).Milliseconds()))
	}
	cfg.Max = cmp.Or(cfg.Max, defaultPullPackets)
	identify(&cfg)
	s, err := r.openRouted(ctx, cfg.Session(), 0)
	if err != nil {
		return nil, err
	}
	s.beginPull()
	p := &routedPull{s: s, maxPackets: int(cfg.Max), wait: s.local.PullWait(time.Duration(cfg.WaitMs) * time.Millisecond), start: time.Now()}
	p.timer = time.NewTimer(remoteWait)
	defer p.timer.Stop()
	if err := p.awaitSubSessions(ctx); err != nil {
		s.Drain()
		s.Close()
		return nil, err
	}
	out, err := p.collect(ctx)
	s.Drain()
	out, surplus := fitAnswer(out, p.maxPackets)
	if surplus = append(surplus, s.takeQueued()...); len(surplus) > 0 {
		cfg.Handouts.Doubt()
		s.Settle(delivery.ReleaseSettlements(surplus), func([]delivery.SettleReply) {}) // sooner than the take-back
	}
	out = r.renewLate(ctx, &cfg, out, s.delay())
	s.owner.handOut(ctx, out, s.endPull)
	return out, err
}

// endPull closes the session. If the answer has left, it first confirms the deliveries to the other nodes.
func (s *routedSession) endPull(answered bool) {
	s.mu.Lock()
	for _, x := range s.remotes {
		if answered && x.streamOpen {
			x.request.Confirmed = x.received
		}
	}
	s.mu.Unlock()
	s.Close()
}

// identify gives a pull its own record of handouts, and a name if it has none.
func identify(cfg *delivery.PullConfig) {
	if cfg.Handouts = new(delivery.Handouts); cfg.Worker == "" {
		cfg.Worker, cfg.Anonymous = cfg.Try.SessionName(), true
	}
	cfg.Handouts.ExpectConfirmations()
	cfg.Worker, cfg.Anonymous = cfg.Handouts.Identify(cfg.Worker, cfg.Anonymous)
}

// pullLocally pulls from this node alone. It gives up, with moved set, if another node begins to lead before there is a packet.
func (r *Router) pullLocally(ctx context.Context, cfg delivery.PullConfig) (out []delivery.Delivery, moved bool, err error) {
	local, cancel := context.WithCancel(ctx)
	defer cancel()
	endIfMoved := func() {
		if r.table.Load().anyRemote {
			cancel()
		}
	}
	defer r.watchTable(endIfMoved)()
	endIfMoved() // the table may have changed before watchTable
	identify(&cfg)
	out, err = r.delivery.Pull(local, cfg)
	out = r.renewLate(ctx, &cfg, out, 0)
	owner := r.ownerOf(ctx, cfg.Session())
	owner.handOut(ctx, out, func(bool) { owner.takeBackIfInDoubt(nil) })
	return out, err != nil && local.Err() != nil && ctx.Err() == nil, err
}

// routedPull is the state of one Pull.
type routedPull struct {
	s           *routedSession
	maxPackets  int
	wait        time.Duration
	start       time.Time
	timer       *time.Timer
	redelivered int // packets of leases that the worker still holds; if not 0, it gets no others
}

// awaitSubSessions waits until every sub-session has opened or failed, for remoteWait at most. It
// then lends the credit, unless the worker still holds leases.
func (p *routedPull) awaitSubSessions(ctx context.Context) error {
	for {
		all, redelivered := p.s.openProgress()
		if p.redelivered = redelivered; all || time.Since(p.start) >= remoteWait {
			break
		}
		if err := p.awaitSignal(ctx, remoteWait-time.Since(p.start)); err != nil {
			return err
		}
	}
	if p.redelivered == 0 {
		p.s.SetCredit(uint32(p.maxPackets))
	}
	return nil
}

// collect takes packets until all lent credit is used or returned, or the wait is over.
func (p *routedPull) collect(ctx context.Context) (out []delivery.Delivery, err error) {
	bytesLeft := maxCollectedBytes
	asked := time.Since(p.start) // the wait for packets starts now, so that a node that failed to open its session does not shorten that wait
	for firstPacket := time.Duration(0); ; {
		n := len(out)
		out = p.s.Take(p.maxPackets-n, out)
		pending := p.expectsMore(len(out)) // after Take, which may use the last of the lent credit
		for i := n; i < len(out); i++ {
			bytesLeft -= len(out[i].Packet)
		}
		if n == 0 {
			firstPacket = time.Since(p.start)
		}
		timeout := p.wait
		switch {
		case len(out) > 0 && !pending, len(out) >= p.maxPackets, bytesLeft <= 0:
			return out, nil
		case len(out) > 0: // not until the end of the wait, because the leases are running
			timeout = firstPacket + remoteWait
		case pending:
			timeout = max(p.wait, asked) + remoteWait
		}
		left := timeout - time.Since(p.start)
		if left <= 0 {
			return out, nil
		}
		if err := p.awaitSignal(ctx, left); err != nil {
			if len(out) > 0 {
				return out, nil //nolint:nilerr // the packets are already leased to the worker
			}
			return nil, err
		}
	}
}

// expectsMore reports whether more packets may arrive without a wait.
func (p *routedPull) expectsMore(got int) bool {
	if p.redelivered > 0 {
		return got < p.redelivered
	}
	p.s.mu.Lock()
	defer p.s.mu.Unlock()
	return p.s.lent > 0 || len(p.s.queue) > 0
}

// awaitSignal waits until the session is ready or has ended, for d at most.
func (p *routedPull) awaitSignal(ctx context.Context, d time.Duration) error {
	p.timer.Reset(d)
	select {
	case <-p.s.Ready():
		return nil
	case <-p.timer.C:
		return nil
	case <-p.s.Done():
		return p.s.Err()
	case <-ctx.Done():
		return ctx.Err()
	}
}
