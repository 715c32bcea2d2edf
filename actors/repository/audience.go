package repository

import (
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// A group takes a repository's packets in one of two ways. Without a filter by kind, every stored
// packet above its lane's cursor waits for it. With one, only the packets that have a record in the
// taken table do (see taken.go). A group that does not take a repository has no lane there, and
// Apply never visits it.

// selection is the part of a namespace's state that concerns filters and marks. It is not stored.
type selection struct {
	filtered int          // how many groups have a filter
	index    *filterIndex // of those groups; built at the first use after they have changed
	walking  []*group     // groups with pending marks, sorted by id
}

// filterIndex finds a namespace's groups by repository and kind.
type filterIndex struct {
	unfiltered []*group
	repos      *patternIndex[audience]
	kinds      *kindIndex // of the groups that filter only by kind
}

// audience holds the groups that take a class of repositories. Its lists are sorted by id, and never
// change.
type audience struct {
	index    *filterIndex // the audience is outdated when its namespace has another index
	byCursor []*group     // groups that take every packet, with or without a filter
	byRepo   []*group     // those of them with a filter
	kinds    *kindIndex   // of the groups that filter by both repository and kind
}

type kindIndex = patternIndex[[]*group]

func (g *group) isFiltered() bool { return !g.Cfg.Filter.IsZero() }

func (g *group) byKind() bool { return len(g.Cfg.Filter.Kinds) > 0 }

// takesRepo reports whether the group takes packets of the repository with this stored name.
func (g *group) takesRepo(stored string) bool {
	id, plain := namespace.Split(stored)
	return id == namespace.Of(g.Cfg.Name) && g.Cfg.Filter.TakesRepo(plain)
}

func (s *selection) addGroup(g *group) {
	if s.index = nil; g.isFiltered() {
		s.filtered++
	}
	if g.isWalking() {
		s.beginWalking(g)
	}
}

func (s *selection) removeGroup(g *group) {
	if s.index = nil; g.isFiltered() {
		s.filtered--
	}
	s.endWalking(g)
}

// beginWalking adds g to s.walking. The list is sorted by id, because a restarted replica does not know the order of the marks.
func (s *selection) beginWalking(g *group) { s.walking = insertGroup(s.walking, g) }

func (s *selection) endWalking(g *group) {
	s.walking = slices.DeleteFunc(s.walking, func(x *group) bool { return x == g })
}

// filters returns the index of a namespace that has groups with a filter.
func (ns *namespaceState) filters() *filterIndex {
	if ns.selection.index != nil {
		return ns.selection.index
	}
	x := &filterIndex{}
	var byRepo, onlyByKind []*group
	for _, g := range ns.groups {
		switch {
		case len(g.Cfg.Filter.Repos) > 0:
			byRepo = append(byRepo, g)
		case g.byKind():
			onlyByKind = append(onlyByKind, g)
		default:
			x.unfiltered = append(x.unfiltered, g)
		}
	}
	x.repos = newPatternIndex(byRepo, func(g *group) []string { return g.Cfg.Filter.Repos }, x.newAudience)
	x.kinds = newKindIndex(onlyByKind)
	ns.selection.index = x
	return x
}

// newKindIndex returns nil if there are no groups.
func newKindIndex(groups []*group) *kindIndex {
	if len(groups) == 0 {
		return nil
	}
	return newPatternIndex(groups, func(g *group) []string { return g.Cfg.Filter.Kinds }, func(list []*group) *[]*group { return &list })
}

func (x *filterIndex) newAudience(groups []*group) *audience {
	a := &audience{index: x, byCursor: x.unfiltered}
	var byKind []*group
	for _, g := range groups {
		if g.byKind() {
			byKind = append(byKind, g)
		} else {
			a.byRepo = append(a.byRepo, g)
		}
	}
	if a.kinds = newKindIndex(byKind); len(a.byRepo) > 0 {
		a.byCursor = slices.Concat(x.unfiltered, a.byRepo)
		sortGroups(a.byCursor)
	}
	return a
}

// unfilteredGroups returns the namespace's groups without a filter, sorted by id.
func (ns *namespaceState) unfilteredGroups() []*group {
	if ns.selection.filtered == 0 {
		return ns.groups
	}
	return ns.filters().unfiltered
}

// audienceOf returns a repository's audience, or nil if no group of the namespace has a filter.
func (ns *namespaceState) audienceOf(r *repo) *audience {
	if ns == nil || ns.selection.filtered == 0 {
		return nil
	}
	if x := ns.filters(); r.audience == nil || r.audience.index != x {
		r.audience = x.repos.classOf(wire.BaseRepo(namespace.Plain(r.id)))
	}
	return r.audience
}

// groupsOfKind returns the audience's groups that filter by kind and take this one, in two lists.
func (a *audience) groupsOfKind(kind []byte) (lists [2][]*group) {
	for i, x := range [...]*kindIndex{a.index.kinds, a.kinds} {
		if x != nil {
			lists[i] = *x.classOfBytes(kind)
		}
	}
	return lists
}

// storeFilteredLanes is storeLateStartLanes for the groups that filter only by repository.
func (b *repoPublish) storeFilteredLanes() error {
	if b.audience == nil {
		return nil
	}
	for _, g := range b.audience.byRepo {
		if !g.receives(b.m.index, b.m.logTimeMs) {
			continue
		}
		l, err := b.m.loadLane(g, b.r)
		if err != nil {
			return err
		}
		l.dirty = l.dirty || l.unstored
		b.m.touchLane(g, b.r, l)
	}
	return nil
}

// offerToFiltered queues the newly accepted packet for the groups whose filters match it. It returns the number of
// these groups.
func (b *repoPublish) offerToFiltered(p *commandPacket) (takers int, err error) {
	m, a, priority := b.m, b.audience, Priority(p.flags&record.PacketPriorityMask)
	lists := [3][]*group{a.byRepo}
	if a.kinds != nil || a.index.kinds != nil {
		byKind := a.groupsOfKind(wire.KindOf(p.fields))
		lists[1], lists[2] = byKind[0], byKind[1]
	}
	m.filteredTakers = max(m.filteredTakers, len(lists[0])+len(lists[1])+len(lists[2]))
	for _, list := range lists {
		for _, g := range list {
			if !g.receives(m.index, m.logTimeMs) {
				continue
			}
			if g.Cfg.Variant.MatchName != "" && !slices.Contains(b.matched, g) && g.Cfg.Variant.MatchesPacket(p.fields, m.levelCombined()) {
				b.matched = append(b.matched, g)
			}
			if err := m.noteArrival(g, b.r, p); err != nil {
				return 0, err
			}
			g.arrived++
			if takers++; !g.byKind() {
				m.addWaiting(g, priority, 1)
			} else if err := m.takePublished(g, b.r, priority); err != nil {
				return 0, err
			}
		}
	}
	return takers, nil
}

// matchVariants notes the groups whose variant an accepted packet matches.
func (b *repoPublish) matchVariants(raw []byte) {
	for _, g := range b.m.publishGroups.withVariantMatch {
		if !slices.Contains(b.matched, g) && g.Cfg.Variant.MatchesPacket(raw, b.m.levelCombined()) {
			b.matched = append(b.matched, g)
		}
	}
}

// markMatchedLanes records those matches in the groups' lanes.
func (b *repoPublish) markMatchedLanes() error {
	for _, g := range b.matched {
		l, err := b.m.loadLane(g, b.r)
		if err != nil {
			return err
		}
		if l.MatchedEpoch == g.Cfg.Variant.Epoch {
			continue
		}
		l.MatchedEpoch, l.dirty = g.Cfg.Variant.Epoch, true
		for priority, at := range l.ReadyIndexMs { // the lane keeps its index time, but the leader must give it to other workers
			if at != 0 {
				b.m.emitLaneEvent(g, b.r, l, Priority(priority), at)
			}
		}
	}
	return nil
}
