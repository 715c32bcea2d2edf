package route

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/parallel"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/node/internal/api"
)

// This file has the entry node's part in taking back leases that reached nobody. take_back.go in actors/delivery tells the whole story.

const (
	// streamEndWait is how long a closed session waits for the leaders to confirm that they have sent everything.
	streamEndWait = time.Second
	// takeBackCallTimeout limits one call, so that a frozen leader delays the call to its successor by no more than this.
	takeBackCallTimeout = 2 * time.Second
	// takeBackTimeout is the longest lease. A partition that has no leader for so long is given up.
	takeBackTimeout = 12 * time.Hour
	// While more than manyTakeBacks are unfinished, a further one is given up after crowdedTimeout, to bound their memory.
	manyTakeBacks  = 1 << 14
	crowdedTimeout = 10 * time.Second
	// takeBackStopWait is how long Stop waits for unfinished take-backs.
	takeBackStopWait = 2 * time.Second
)

// leaseOwner takes back the leases of one pull or stream.
type leaseOwner struct {
	r             *Router
	ns            namespace.ID
	group, worker string
	handouts      *delivery.Handouts // nil: nothing is taken back
}

func (r *Router) ownerOf(ctx context.Context, cfg delivery.SessionConfig) leaseOwner {
	return leaseOwner{r, namespace.FromContext(ctx).ID, cfg.Group, cfg.Worker, cfg.Handouts}
}

// takeBackIfInDoubt is called when the pull or stream has ended. It does not block. If the function is not nil, it runs
// first, in the background, and may wait for further reasons for doubt.
func (o leaseOwner) takeBackIfInDoubt(first func()) {
	if o.handouts == nil || first == nil && !o.handouts.InDoubt() {
		return
	}
	o.r.startTakeBack(func() *peerv1.TakeBackRequest {
		if first != nil {
			first()
		}
		if !o.handouts.InDoubt() {
			return nil
		}
		return o.handouts.TakeBackRequest(o.ns.Qualify(o.group), o.worker)
	})
}

// takeBackEarlierTries takes back the leases of the requests that this pull repeats. It does not block.
func (r *Router) takeBackEarlierTries(ctx context.Context, cfg *delivery.PullConfig) {
	if keys := cfg.Try.Earlier(); len(keys) > 0 {
		q := &peerv1.TakeBackRequest{Group: []byte(namespace.FromContext(ctx).ID.Qualify(cfg.Group)), Tries: keys}
		r.startTakeBack(func() *peerv1.TakeBackRequest { return q })
	}
}

// startTakeBack calls the function in the background, and carries out its request unless that is nil.
func (r *Router) startTakeBack(request func() *peerv1.TakeBackRequest) {
	if r.cfg.TakeBack == nil {
		return
	}
	timeout := takeBackTimeout
	if r.takeBacks.Add(1) > manyTakeBacks {
		timeout = crowdedTimeout
	}
	r.spawn(func() {
		defer r.takeBacks.Add(-1)
		if q := request(); q != nil {
			r.takeBack(q, timeout)
		}
	})
}

// handOut records a pull's packets. Once it is known whether the answer with them has left this node, it calls end, which
// must take back what is in doubt.
func (o leaseOwner) handOut(ctx context.Context, list []delivery.Delivery, end func(answered bool)) {
	if len(list) == 0 {
		end(false)
		return
	}
	o.handouts.Add(list)
	api.AfterAnswer(ctx, func(sent bool) {
		if sent {
			o.handouts.Confirm(math.MaxUint64)
		} else {
			o.handouts.ForgetAll()
		}
		end(sent)
	})
}

// takeBack sends the request to the partitions' leaders, until all partitions have finished.
func (r *Router) takeBack(q *peerv1.TakeBackRequest, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(r.ctx, timeout)
	defer cancel()
	finished := map[uint32]bool{}
	for delay := (cadence.Backoff{Min: 20 * time.Millisecond, Max: time.Second}); ; {
		byLeader, left := r.unfinishedByLeader(finished)
		for _, list := range parallel.Each(slices.Collect(maps.Keys(byLeader)), func(at leaderAddr) []uint32 { return r.takeBackAt(ctx, at, q, byLeader[at]) }) {
			for _, p := range list {
				finished[p] = true
				left--
			}
		}
		if left == 0 || !cadence.Sleep(ctx, delay.Next()) {
			return
		}
	}
}

// unfinishedByLeader returns the live partitions that have not finished. The count includes those without a leader.
func (r *Router) unfinishedByLeader(finished map[uint32]bool) (byLeader map[leaderAddr][]uint32, count int) {
	byLeader = map[leaderAddr][]uint32{}
	for p := range r.table.Load().layout.Live() {
		if finished[uint32(p)] {
			continue
		}
		count++
		if leader, err := r.leaderOf(p); err == nil {
			byLeader[leader] = append(byLeader[leader], uint32(p))
		}
	}
	return byLeader, count
}

// takeBackAt makes one call, and returns the partitions that need no further one.
func (r *Router) takeBackAt(ctx context.Context, leader leaderAddr, q *peerv1.TakeBackRequest, partitions []uint32) (finished []uint32) {
	ctx, cancel := context.WithTimeout(ctx, takeBackCallTimeout)
	defer cancel()
	q = proto.CloneOf(q)
	q.Partitions = partitions
	out := &peerv1.TakeBackResponse{}
	if leader.addr == "" {
		out, _ = r.cfg.TakeBack(ctx, q) // after an error no partition has finished
	} else if err := r.invoke(ctx, leader, peerv1.Peer_TakeBack_FullMethodName, q, out); errors.Is(err, refusedOlderLeader) {
		return partitions
	}
	return out.GetFinished()
}

// awaitTakeBacks gives the unfinished take-backs a short time, because no other node can continue them.
func (r *Router) awaitTakeBacks(ctx context.Context) {
	for end := time.Now().Add(takeBackStopWait); r.takeBacks.Load() > 0 && time.Now().Before(end); {
		if !cadence.Sleep(ctx, 10*time.Millisecond) {
			return
		}
	}
}

// awaitStreams waits until the given sub-sessions of a closed session have ended. The session's handouts are in doubt unless
// each leader has confirmed that it has sent everything, and all of it was taken.
func (s *routedSession) awaitStreams(remotes []*subSession) {
	ctx, cancel := context.WithTimeout(s.r.ctx, streamEndWait)
	defer cancel()
	for _, x := range remotes {
		cadence.Receive(ctx, x.ctx.Done())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unconfirmedStreams > 0 || len(s.queue) > 0 {
		s.cfg.Handouts.Doubt()
	}
}

// TakeBack implements peerv1.PeerServer.
func (v *Service) TakeBack(ctx context.Context, q *peerv1.TakeBackRequest) (*peerv1.TakeBackResponse, error) {
	out, err := v.r.cfg.TakeBack(ctx, q)
	return out, api.GRPCError(err)
}
