package delivery

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/repository"
)

const (
	maxVariantName = 64
	// variantGrace is how long the variant's repositories wait for workers that were
	// there a moment ago: one that reconnects, or that is about to pull again.
	variantGrace = 5 * time.Second
	// maxMatchedRepos bounds the repositories that are known to match without a look at
	// their lanes.
	maxMatchedRepos = 1 << 16
)

// variantRouter decides which of a group's lanes go to the workers of its variant, as far
// as this node leads them. That is no business of the replicated state: a lane is
// leased as any other, whoever gets it, so order and exclusivity hold without it.
//
// What a repository's name decides needs no memory. What its packets asked for is in
// its lane: see repository.Variant. So a new leader decides as the one before did.
type variantRouter struct {
	g          *consumerGroup
	route      atomic.Pointer[variantRoute] // nil: stable workers get everything
	readyLanes atomic.Int64                 // lanes set aside, in all partitions

	waiting      []*session   // of the variant, without a lane, longest first; guarded by g.mu
	waitingCount atomic.Int32 // how many these are

	mu           sync.Mutex
	presence     map[string]*variantPresence // workers by variant
	matched      map[string]struct{}         // repositories that are known to match
	trial        variantTrial
	counters     [2]*variantCounters // of stable workers and the variant's; nil without one
	countersName string              // the variant's name that they are of
}

// variantRoute is what the variant gets. It does not change.
type variantRoute struct {
	repository.Variant
	seed uint64
}

// variantPresence is whether workers of a variant are there.
type variantPresence struct {
	connected int
	silent    int           // of these: a lease ran out in their hands, and they said nothing since
	until     time.Duration // without one they count as there until then
}

func newVariantRouter(g *consumerGroup) *variantRouter {
	return &variantRouter{g: g, presence: map[string]*variantPresence{}, matched: map[string]struct{}{}}
}

// inShare says whether the repository is of the variant's share. Names decide, and each
// variant has a share of its own; a larger one has all of a smaller one.
func (r *variantRoute) inShare(repo string) bool {
	if r.Share == 0 {
		return false
	}
	var d xxhash.Digest
	d.ResetWithSeed(r.seed)
	_, _ = d.WriteString(repo) // never fails, says its documentation
	return d.Sum64()%repository.Whole < r.Share
}

// routes says whether a lane is the variant's, as far as is known without a look at it.
func (v *variantRouter) routes(repo string) bool {
	r := v.route.Load()
	return r != nil && (r.inShare(repo) || r.MatchName != "" && v.isMatched(repo))
}

func (v *variantRouter) isMatched(repo string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	_, ok := v.matched[repo]
	return ok
}

// addMatched notes that the repository's lane matched.
func (v *variantRouter) addMatched(repo string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if _, ok := v.matched[repo]; !ok && len(v.matched) >= maxMatchedRepos {
		for old := range v.matched { // any: whoever takes its lane learns it again
			delete(v.matched, old)
			break
		}
	}
	v.matched[repo] = struct{}{}
}

// observeEvent takes what an event says of its lane.
func (v *variantRouter) observeEvent(e *repository.LaneEvent) {
	if e.Matched {
		v.addMatched(e.Repo)
	}
}

// loadMatches looks which lanes of a page of the index matched: events told another leader.
func (v *variantRouter) loadMatches(m *repository.Machine, lanes []repository.LaneEvent) {
	if r := v.route.Load(); r == nil || r.MatchName == "" {
		return
	}
	for i := range lanes {
		matched, err := m.Matched(v.g.id, nocopy.Bytes(lanes[i].Repo))
		if err == nil && matched { // else whoever takes the lane sees it
			v.addMatched(lanes[i].Repo)
		}
	}
}

// refresh looks at the settings and the workers again. When another route comes of it,
// the lanes are sorted anew.
func (v *variantRouter) refresh() {
	cfg := &v.g.cfg.Load().Variant
	v.mu.Lock()
	v.prunePresence()
	var next *variantRoute
	if cfg.Name != "" && cfg.Stopped == "" && !v.trial.failed(cfg.Run) && v.isPresent(cfg.Name) {
		next = &variantRoute{*cfg, xxhash.Sum64String(cfg.Name)}
	}
	old := v.route.Load()
	if old == next || old != nil && next != nil && old.Variant == next.Variant {
		v.mu.Unlock()
		return
	}
	if old == nil || next == nil || old.Epoch != next.Epoch {
		clear(v.matched)
	}
	v.route.Store(next)
	v.mu.Unlock()
	for _, pl := range v.g.d.leaders {
		pl.rerouteLanes(v.g)
	}
	v.g.wake(1 << 30)
}

// isPresent says whether workers of the variant are there. The caller holds v.mu.
func (v *variantRouter) isPresent(name string) bool {
	p := v.presence[name]
	if p == nil {
		return false
	}
	return p.connected > p.silent || v.g.d.mono() < p.until
}

// addSilent notes that n more workers of a variant hang, or fewer.
func (v *variantRouter) addSilent(name string, n int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if p := v.presence[name]; p != nil {
		p.silent += n
	}
}

// prunePresence drops variants whose workers are gone. The caller holds v.mu.
func (v *variantRouter) prunePresence() {
	now := v.g.d.mono()
	maps.DeleteFunc(v.presence, func(_ string, p *variantPresence) bool { return p.connected == 0 && p.until <= now })
}

func (v *variantRouter) connect(name string) {
	v.mu.Lock()
	p := v.presence[name]
	if p == nil {
		p = &variantPresence{}
		v.presence[name] = p
	}
	p.connected++
	v.mu.Unlock()
	v.refresh()
}

// disconnect ends the connection of a worker that may be back in a while. One that holds
// leases is given their length: who pulls is away while it works.
func (v *variantRouter) disconnect(name string, away time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if p := v.presence[name]; p != nil {
		p.connected--
		p.until = max(p.until, v.g.d.mono()+away)
	}
}

// pickLanes takes up to want lanes, the partitions in turn.
func (v *variantRouter) pickLanes(cb *commandBatch, turn, want int) {
	cb.picked = cb.picked[:0]
	for i := range v.g.d.leaders {
		if len(cb.picked) >= want || v.readyLanes.Load() <= 0 {
			return
		}
		v.g.d.leaders[(turn+i)%len(v.g.d.leaders)].takeVariantLanes(v.g, turn, want-len(cb.picked), cb)
	}
}

// wake lets sessions of the variant look for lanes, as many as there are; all of them
// where every session is woken.
func (v *variantRouter) wake(n int) {
	if n < 1<<30 {
		n = int(v.readyLanes.Load())
	}
	if n <= 0 || v.waitingCount.Load() == 0 {
		return
	}
	v.g.mu.Lock()
	defer v.g.mu.Unlock()
	all := n >= len(v.waiting) // those who get nothing, too: the route may have changed
	kept := v.waiting[:0]
	for _, s := range v.waiting {
		if n > 0 && (all || s.inActiveVariant()) {
			s.waiting = false
			s.wake()
			n--
			continue
		}
		kept = append(kept, s)
	}
	clear(v.waiting[len(kept):])
	v.waiting = kept
	v.waitingCount.Store(int32(len(v.waiting)))
}

// removeWaiting takes a session off those that wait. The caller holds g.mu.
func (v *variantRouter) removeWaiting(s *session) {
	v.waiting = slices.DeleteFunc(v.waiting, func(x *session) bool { return x == s })
	v.waitingCount.Store(int32(len(v.waiting)))
}
