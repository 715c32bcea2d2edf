package delivery

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

const (
	maxVariantName = 64
	// variantGrace is how long the variant's repositories wait for workers that were
	// there a moment ago: one that reconnects, or that is about to pull again.
	variantGrace = 5 * time.Second
	// maxMatched bounds the repositories that are known to match without a look at
	// their lanes.
	maxMatched = 1 << 16
)

// variants decides which of a group's lanes go to the workers of its variant, as far
// as this node leads them. That is no business of the replicated state: a lane is
// leased as any other, whoever gets it, so order and exclusivity hold without it.
//
// What a repository's name decides needs no memory. What its packets asked for is in
// its lane: see repository.Variant. So a new leader decides as the one before did.
type variants struct {
	g     *consumers
	route atomic.Pointer[variantRoute] // nil: stable workers get everything
	ready atomic.Int64                 // lanes set aside, in all partitions

	hungry []*session   // of the variant, without a lane, longest first; guarded by g.mu
	idle   atomic.Int32 // how many these are

	mu      sync.Mutex
	here    map[string]*presence // workers by variant
	matched map[string]struct{}  // repositories that are known to match
	trial   trial
	counts  [2]*variantCounts // of stable workers and the variant's; nil without one
	counted string            // the variant's name that they are of
}

// variantRoute is what the variant gets. It does not change.
type variantRoute struct {
	repository.Variant
	seed uint64
}

// presence is whether workers of a variant are there.
type presence struct {
	connected int
	silent    int           // of these: a lease ran out in their hands, and they said nothing since
	until     time.Duration // without one they count as there until then
}

func newVariants(g *consumers) *variants {
	return &variants{g: g, here: map[string]*presence{}, matched: map[string]struct{}{}}
}

// falls says whether the repository is of the variant's share. Names decide, and each
// variant has a share of its own; a larger one has all of a smaller one.
func (r *variantRoute) falls(repo string) bool {
	if r.Share == 0 {
		return false
	}
	var d xxhash.Digest
	d.ResetWithSeed(r.seed)
	_, _ = d.WriteString(repo) // never fails, says its documentation
	return d.Sum64()%repository.Whole < r.Share
}

// wants says whether a lane is the variant's, as far as is known without a look at it.
func (v *variants) wants(repo string) bool {
	r := v.route.Load()
	return r != nil && (r.falls(repo) || r.MatchName != "" && v.knows(repo))
}

func (v *variants) knows(repo string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	_, ok := v.matched[repo]
	return ok
}

// learn notes that the repository's lane matched.
func (v *variants) learn(repo string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if _, ok := v.matched[repo]; !ok && len(v.matched) >= maxMatched {
		for old := range v.matched { // any: whoever takes its lane learns it again
			delete(v.matched, old)
			break
		}
	}
	v.matched[repo] = struct{}{}
}

// hear takes what an event says of its lane.
func (v *variants) hear(e *repository.LaneEvent) {
	if e.Matched {
		v.learn(e.Repo)
	}
}

// recall looks which lanes of a page of the index matched: events told another leader.
func (v *variants) recall(m *repository.Machine, lanes []repository.LaneEvent) {
	if r := v.route.Load(); r == nil || r.MatchName == "" {
		return
	}
	for i := range lanes {
		matched, err := m.Matched(v.g.id, nocopy.Bytes(lanes[i].Repo))
		if err == nil && matched { // else whoever takes the lane sees it
			v.learn(lanes[i].Repo)
		}
	}
}

// refresh looks at the settings and the workers again. When another route comes of it,
// the lanes are sorted anew.
func (v *variants) refresh() {
	cfg := &v.g.cfg.Load().Variant
	v.mu.Lock()
	v.forget()
	var next *variantRoute
	if cfg.Name != "" && cfg.Stopped == "" && !v.trial.failed(cfg.Run) && v.present(cfg.Name) {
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
	for _, k := range v.g.d.keepers {
		k.sortAgain(v.g)
	}
	v.g.wake(1 << 30)
}

// present says whether workers of the variant are there. The caller holds v.mu.
func (v *variants) present(name string) bool {
	p := v.here[name]
	if p == nil {
		return false
	}
	return p.connected > p.silent || v.g.d.mono() < p.until
}

// silence notes that n more workers of a variant hang, or fewer.
func (v *variants) silence(name string, n int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if p := v.here[name]; p != nil {
		p.silent += n
	}
}

// forget drops variants whose workers are gone. The caller holds v.mu.
func (v *variants) forget() {
	now := v.g.d.mono()
	maps.DeleteFunc(v.here, func(_ string, p *presence) bool { return p.connected == 0 && p.until <= now })
}

func (v *variants) enter(name string) {
	v.mu.Lock()
	p := v.here[name]
	if p == nil {
		p = &presence{}
		v.here[name] = p
	}
	p.connected++
	v.mu.Unlock()
	v.refresh()
}

// exit ends the connection of a worker that may be back in a while. One that holds
// leases is given their length: who pulls is away while it works.
func (v *variants) exit(name string, away time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if p := v.here[name]; p != nil {
		p.connected--
		p.until = max(p.until, v.g.d.mono()+away)
	}
}

// lookAtVariants finds workers that are gone for too long, for all groups, at most
// once a second.
func (d *Service) lookAtVariants() {
	now, at := int64(d.mono()), d.variantsAt.Load()
	if now < at || !d.variantsAt.CompareAndSwap(at, now+int64(time.Second)) {
		return
	}
	for _, g := range d.all() {
		if g.cfg.Load().Variant.Name != "" || g.variants.route.Load() != nil {
			g.variants.refresh()
		}
	}
}

// Update has a group that is served here go by new settings at once.
func (d *Service) Update(cfg repository.GroupConfig) {
	d.mu.Lock()
	g := d.byID[cfg.ID]
	if g != nil && g.cfg.Load().Version < cfg.Version {
		g.follow(&cfg)
	}
	d.mu.Unlock()
	if g != nil {
		g.variants.refresh()
	}
}

func checkVariant(name string) error {
	if len(name) > maxVariantName || !utf8.ValidString(name) {
		return refuse.Invalid("variant", "must be at most 64 bytes of UTF-8")
	}
	return nil
}
