package delivery

import (
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// maxHandoutLeases limits the leases in a Handouts. It is above any worker's credit. Only a stream whose worker lets
// leases expire, or settles them elsewhere, can reach it.
const maxHandoutLeases = 1 << 15

// Handouts records which packets of one pull or stream have left the entry node, and may still be held by the worker.
// When the pull or stream ends, all other packets that were leased to it are taken back (take_back.go).
//
// The zero value is ready for use. It is safe for concurrent use.
type Handouts struct {
	outlet    uint32
	inDoubt   atomic.Bool
	confirms  bool // see confirmation.go
	confirmed atomic.Uint64

	mu         sync.Mutex
	leases     map[string]handedOutLease // by plain name; a repository has one lease at a time
	overflowed bool
}

type handedOutLease struct {
	token repository.Token
	last  repository.Seq
	open  []repository.Seq // the unsettled packets, in order
}

// HandoutsOf returns the record on a leader for a pull or stream of another node. It collects only doubt and confirmations.
func HandoutsOf(outlet uint32) *Handouts { return &Handouts{outlet: outlet} }

// Outlet distinguishes the pulls and streams of a named worker, which share a session. It is 0 for an anonymous worker. x may be nil.
func (x *Handouts) Outlet() uint32 {
	if x == nil {
		return 0
	}
	return x.outlet
}

// Identify returns the name of a worker's session, and whether the worker is anonymous. For a named worker it chooses the
// outlet. It must be called before the session is opened. x may be nil.
func (x *Handouts) Identify(worker string, anonymous bool) (string, bool) {
	if worker == "" {
		return AnonymousName(), true
	}
	if x != nil && !anonymous {
		x.outlet = 1 + rand.Uint32N(math.MaxUint32)
	}
	return worker, anonymous
}

// Add records packets that were handed out.
func (x *Handouts) Add(list []Delivery) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.overflowed = x.overflowed || len(x.leases) > maxHandoutLeases; x.overflowed {
		x.leases = nil
		return
	}
	for len(list) > 0 {
		n := 1
		for n < len(list) && list[n].Token == list[0].Token && list[n].Repo == list[0].Repo {
			n++
		}
		x.addLease(list[:n])
		list = list[n:]
	}
}

// addLease records packets that share a lease. The caller holds x.mu.
func (x *Handouts) addLease(list []Delivery) {
	repo, token := list[0].Repo, list[0].Token
	l := x.leases[repo]
	if token < l.token { // a former leader has sent them late
		return
	}
	if token > l.token {
		l = handedOutLease{token: token}
	}
	l.open = slices.Grow(l.open, len(list))
	for i := range list {
		if seq := list[i].Seq; seq > l.last {
			l.last, l.open = seq, append(l.open, seq)
		}
	}
	if x.leases == nil {
		x.leases = map[string]handedOutLease{}
	}
	x.leases[repo] = l
}

// Settled records the replies to a list of settlements, and forgets the leases of which the worker holds no packet.
func (x *Handouts) Settled(list []Settlement, replies []SettleReply) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for run := range ByRepo(replies) {
		repo := list[run[0].Index].Repo
		l := x.leases[repo]
		for i := range run {
			l.settle(&list[run[i].Index], run[i].Refusal)
		}
		if len(l.open) == 0 {
			delete(x.leases, repo)
		} else {
			x.leases[repo] = l
		}
	}
}

func (l *handedOutLease) settle(s *Settlement, why *refuse.Refusal) {
	switch at, found := slices.BinarySearch(l.open, s.Seq); {
	case !found || l.token != s.Token || why != nil && why.Code != refuse.CodeStaleLease:
	case why == nil && s.Outcome != OutcomeDone: // the later packets leave the lease too
		l.open = l.open[:at]
	case at == 0:
		l.open = l.open[1:]
	default:
		l.open = slices.Delete(l.open, at, at+1)
	}
}

// Forget drops leases that the worker no longer holds.
func (x *Handouts) Forget(list ...LeaseRef) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, l := range list {
		if x.leases[l.Repo].token == l.Token {
			delete(x.leases, l.Repo)
		}
	}
}

// ForgetAll records that the worker holds no packet, although some may still be leased.
func (x *Handouts) ForgetAll() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.leases) > 0 {
		x.Doubt()
	}
	x.leases = nil
}

// Doubt records that a packet may have been leased and not handed out. x may be nil.
func (x *Handouts) Doubt() {
	if x != nil {
		x.inDoubt.Store(true)
	}
}

// InDoubt reports whether Doubt was called.
func (x *Handouts) InDoubt() bool { return x.inDoubt.Load() }

// TakeBackRequest returns the request for a group, given by its stored name, without partitions. It returns nil if the
// record is incomplete, because a packet that the worker holds must never be taken back.
func (x *Handouts) TakeBackRequest(group, worker string) *peerv1.TakeBackRequest {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.overflowed {
		return nil
	}
	q := &peerv1.TakeBackRequest{Group: []byte(group), Worker: worker, Outlet: x.outlet}
	for repo, l := range x.leases {
		q.HandedOut = append(q.HandedOut, &peerv1.HandedOutLease{Repo: repo, Token: uint64(l.token), Last: uint64(l.last)})
	}
	return q
}
