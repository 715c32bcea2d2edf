package route

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/api"
)

// routedSession is a worker's session over all nodes that lead partitions. It has a sub-session on
// each of them and owns the worker's credit: the packets that are held or queued and the credit
// lent to sub-sessions together never exceed it.
//
// Its methods are in five more files: credit.go, room.go, settlement.go, renewal.go and returns.go.
type routedSession struct {
	r           *Router
	ns          namespace.ID
	cfg         delivery.SessionConfig
	owner       leaseOwner
	local       localSession
	cancelWatch func()
	ready       chan struct{} // capacity 1
	done        chan struct{}
	ctx         context.Context // of the sub-sessions' streams
	cancel      context.CancelFunc
	unwatchOnce sync.Once

	mu            sync.Mutex
	err           error // why the session ended
	ended         bool
	draining      bool
	released      bool
	credit        int
	lent          int
	keptCredit    int       // see pendingSettlement.keepsCredit
	hasTenants    bool      // according to the latest delivery
	passedAt      time.Time // when a node last passed credit on
	ledger        leaseLedger
	queue         []delivery.Delivery    // from remote nodes and not yet taken; counted as held
	remotes       map[string]*subSession // by node ID
	subSessions   []*subSession          // the local one first, then the remote ones
	rotation      int
	isPull        bool                          // see beginPull
	settlements   map[uint64]*pendingSettlement // unanswered, by id
	lastRequestID uint64
	resendTimer   *time.Timer

	earliestAsk        time.Time // the earliest subSession.askedAt that a delivery has answered
	unconfirmedStreams int       // streams that were opened, and have not ended with OK
}

// openRouted opens a session that receives packets from all nodes. cfg.Worker must be set. The last argument is the session's credit, and may be 0.
func (r *Router) openRouted(ctx context.Context, cfg delivery.SessionConfig, limit int) (*routedSession, error) {
	s := &routedSession{
		r: r, ns: namespace.FromContext(ctx).ID, ready: make(chan struct{}, 1), done: make(chan struct{}), credit: limit,
		remotes: map[string]*subSession{}, settlements: map[uint64]*pendingSettlement{},
	}
	s.ledger.init()
	cfg.OnDemand, cfg.Credit = true, 0
	s.cfg, s.owner = cfg, r.ownerOf(ctx, cfg)
	localCfg := cfg
	localCfg.Notify = s.onLocalNotify
	localCfg.OnRevoked = s.onRevoked
	s.ctx, s.cancel = context.WithCancel(api.Forwarding(context.Background(), s.ns, access.FromContext(ctx).KeyID()))
	local, err := r.openLocal(ctx, localCfg)
	if err != nil {
		s.cancel()
		return nil, err
	}
	s.mu.Lock()
	s.local = local
	s.subSessions = append(s.subSessions, &subSession{s: s, streamOpen: true, mayHavePackets: true})
	s.mu.Unlock()
	s.cancelWatch = r.watchTable(s.onTableChange)
	s.onTableChange()
	s.onLocalNotify()
	return s, nil
}

// onTableChange opens sub-sessions on new leaders, drops those of nodes that have left, and resends
// the settlements whose leader has changed. The router calls it under Router.mu, so it must not
// take that lock.
func (s *routedSession) onTableChange() {
	t := s.r.table.Load()
	leading := map[string]bool{}
	for _, to := range t.live() {
		if to.hasLeader && !to.local {
			leading[to.node] = true
		}
	}
	s.mu.Lock()
	if s.ended {
		s.mu.Unlock()
		return
	}
	for id, n := range t.nodes {
		if x := s.remotes[id]; x != nil && x.node.PeerAddr != n.PeerAddr {
			s.dropRemote(x)
		}
		if leading[id] && s.remotes[id] == nil {
			s.addRemote(n)
		}
	}
	for id, x := range s.remotes {
		if _, ok := t.nodes[id]; !ok {
			s.dropRemote(x)
		}
	}
	pending := s.rerouteSettlements(t)
	s.lendCredit()
	s.mu.Unlock()
	s.settleLocally(pending)
}

// addRemote starts a sub-session on n. The caller holds s.mu.
func (s *routedSession) addRemote(n Node) {
	x := &subSession{s: s, node: n, wake: make(chan struct{}, 1)}
	x.ctx, x.cancel = context.WithCancel(s.ctx)
	s.remotes[n.ID] = x
	s.subSessions = append(s.subSessions, x)
	if !s.r.spawn(x.run) {
		x.cancel()
	}
}

// dropRemote ends the sub-session of a node that has left or changed its address. The caller holds
// s.mu.
func (s *routedSession) dropRemote(x *subSession) {
	x.cancel()
	delete(s.remotes, x.node.ID)
	s.subSessions = slices.DeleteFunc(s.subSessions, func(y *subSession) bool { return y == x })
	s.lent -= x.lent
	x.lent, x.streamOpen, x.dropped = 0, false, true
}

// onLocalNotify is called when the local session has packets or notes, or has ended.
func (s *routedSession) onLocalNotify() {
	s.mu.Lock()
	local := s.local
	s.mu.Unlock()
	if local == nil {
		return // the session is still being opened
	}
	s.mu.Lock()
	returned, ready := local.TakeDemandStatus() // under the lock, so that notes are applied in order
	s.applyCreditReport(s.subSessions[0], returned, ready)
	s.lendCredit()
	s.mu.Unlock()
	s.signalReady()
	select {
	case <-local.Done():
		s.end(local.Err())
	default:
	}
}

func (s *routedSession) signalReady() { cadence.Wake(s.ready) }

// end ends the session with err, which the worker receives.
func (s *routedSession) end(err error) {
	s.mu.Lock()
	if s.ended {
		s.mu.Unlock()
		return
	}
	s.ended, s.err = true, err
	unanswered := s.takeSettlements()
	s.mu.Unlock()
	close(s.done)
	s.cancel()
	answerAll(unanswered, refusedNoAnswer)
	s.r.spawn(s.unwatch) // asynchronously, because the caller may hold Router.mu
}

func (s *routedSession) unwatch() { s.unwatchOnce.Do(s.cancelWatch) }

// Ready implements api.Session.
func (s *routedSession) Ready() <-chan struct{} { return s.ready }

// Done implements api.Session.
func (s *routedSession) Done() <-chan struct{} { return s.done }

// Err implements api.Session.
func (s *routedSession) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// Take implements api.Session.
func (s *routedSession) Take(limit int, dst []delivery.Delivery) []delivery.Delivery {
	s.mu.Lock()
	n := min(limit, len(s.queue))
	for i := range n {
		if d := &s.queue[i]; !d.Redelivered || !s.ledger.hasSettlement(d) { // the worker may have resent its settlement while the packet was queued
			dst = append(dst, *d)
		}
	}
	clear(s.queue[:n])
	if s.queue = s.queue[n:]; len(s.queue) == 0 {
		s.queue = nil
		s.returnRoom()
	} else {
		s.signalReady()
	}
	s.mu.Unlock()
	if n == limit {
		s.signalReady()
		return dst
	}
	from := len(dst)
	dst = s.local.Take(limit-n, dst)
	if len(dst) == from {
		return dst
	}
	now := time.Now()
	s.mu.Lock()
	admitted := slices.DeleteFunc(dst[from:], func(d delivery.Delivery) bool { return !s.admitDelivery(s.subSessions[0], &d, now) })
	s.lendCredit()
	s.mu.Unlock()
	return dst[:from+len(admitted)]
}

// takeQueued removes and returns the remote deliveries that were not taken.
func (s *routedSession) takeQueued() []delivery.Delivery {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := s.queue
	s.queue = nil
	return list
}

// openProgress reports whether every sub-session has opened or failed, and how many packets they
// redeliver to the worker.
func (s *routedSession) openProgress() (all bool, redelivered int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, redelivered = true, s.local.Redelivered()
	for _, x := range s.remotes {
		all = all && x.firstOpenDone
		redelivered += x.redelivered
	}
	return all, redelivered
}

// GroupLeaseMs implements api.Session.
func (s *routedSession) GroupLeaseMs() uint32 { return s.local.GroupLeaseMs() }

// GroupMaxAttempts implements api.Session.
func (s *routedSession) GroupMaxAttempts() uint32 { return s.local.GroupMaxAttempts() }

// Held implements api.Session.
func (s *routedSession) Held() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ledger.held + s.ledger.heldExtra + s.lent
}

// Pending implements api.Session. More packets may arrive while a partition has no leader, a leader
// has not been reached, or a sub-session still has lent credit.
func (s *routedSession) Pending() bool {
	t := s.r.table.Load()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, to := range t.live() {
		if x := s.remotes[to.node]; !to.hasLeader || !to.local && (x == nil || !x.streamOpen) {
			return true
		}
	}
	return s.lent > 0 || len(s.queue) > 0
}

// SetCredit implements api.Session.
func (s *routedSession) SetCredit(n uint32) {
	s.local.SetCredit(0) // a heartbeat: the worker is registered with the local session
	s.mu.Lock()
	s.ledger.endExpired(time.Now())
	if n > 0 {
		s.credit = int(n)
	}
	s.lendCredit()
	s.mu.Unlock()
}

// Drain implements api.Session. Deliveries that are already queued can still be taken.
func (s *routedSession) Drain() {
	s.mu.Lock()
	s.draining = true
	for _, x := range s.remotes {
		if x.streamOpen {
			x.request.Drain = true
			x.wakeSender()
		}
	}
	s.mu.Unlock()
	s.local.Drain()
}

// Release implements api.Session.
func (s *routedSession) Release() {
	s.mu.Lock()
	s.draining, s.released = true, true
	s.ledger.endHeldIf(func(*leaseRecord) bool { return true })
	if len(s.queue) > 0 {
		s.cfg.Handouts.Doubt()
	}
	s.queue = nil
	for _, x := range s.remotes {
		if x.streamOpen {
			x.request.Release = true
			x.wakeSender()
		}
	}
	s.mu.Unlock()
	s.local.Release()
}

// Close implements api.Session. Requests that are already queued are still sent to the remote
// nodes. Packets that were not handed out are taken back.
func (s *routedSession) Close() {
	s.unwatch()
	s.mu.Lock()
	wasEnded := s.ended
	s.ended = true
	unanswered := s.takeSettlements()
	remotes := slices.Collect(maps.Values(s.remotes))
	for _, x := range remotes {
		x.closing = true
		x.wakeSender()
		if !x.streamOpen { // cancel after a timeout, because the other node may never answer the Open request
			time.AfterFunc(closeTimeout, x.cancel)
		}
	}
	s.mu.Unlock()
	answerAll(unanswered, refusedNoAnswer)
	s.local.Close()
	if wasEnded {
		s.cancel()
	}
	s.owner.takeBackIfInDoubt(func() { s.awaitStreams(remotes) })
}

// onRevoked ends a lease that its leader has revoked: it frees the lease's credit, drops its queued
// deliveries and notifies the worker. The caller must not hold s.mu.
func (s *routedSession) onRevoked(x delivery.RenewReply) {
	if notify := s.cfg.OnRevoked; notify != nil {
		notify(x)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ledger.endLease(leaseKey{x.Repo, x.Token})
	s.queue = slices.DeleteFunc(s.queue, func(d delivery.Delivery) bool { return d.Token == x.Token && d.Repo == x.Repo })
	if s.local != nil { // otherwise the session is still being opened
		s.lendCredit()
	}
}
