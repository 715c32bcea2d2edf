package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// In a managed run, a simulated operator changes namespaces and groups, and sends commands such as purges and seeks (operator_test.go).
// The leaders apply the changes to their partitions (managedleader_test.go), and oraclemanaged_test.go checks each raft entry.

// seedSettings returns the settings for a seed of TestSeeds. About half of the seeds add a simulated operator ("managed"), and a third of
// those also use limits and superseding ("costly"). Another third uses states, timers and sends ("stateful").
// Seeds that corrupt the disk get neither, because their checks read the stored state.
// Partitions are split in half of the managed seeds.
func seedSettings(seed uint64) settings {
	s := newSettings(seed)
	switch {
	case *zoneFlag && *splitFlag:
		return s.managed().zoned().splitting()
	case *zoneFlag:
		return s.zoned()
	case s.Flips > 0 || !*managedFlag && !*costlyFlag && !*statefulFlag && !*splitFlag && rand.New(rand.NewPCG(seed, 12)).IntN(2) != 0:
		return s
	case *statefulFlag:
		s = s.managed().stateful()
	case *costlyFlag || rand.New(rand.NewPCG(seed, 16)).IntN(3) == 0:
		s = s.managed().costly()
	case rand.New(rand.NewPCG(seed, 50)).IntN(2) == 0:
		s = s.managed().stateful()
	default:
		s = s.managed()
	}
	if *splitFlag || rand.New(rand.NewPCG(seed, 23)).IntN(2) == 0 {
		return s.splitting()
	}
	return s
}

// managed returns s for a managed run. It has few partitions, so that each gets many entries.
func (s settings) managed() settings {
	r := rand.New(rand.NewPCG(s.Seed, 13))
	s.Managed = 1
	s.Groups, s.Repos, s.Consumers = max(s.Groups-1, 1), max(s.Repos, 2), 2+r.IntN(4)
	s.Workers, s.Timed = s.Consumers*s.Groups, r.IntN(2)
	if r.IntN(5) < 3 {
		s.Policies = 1
	}
	if r.IntN(8) == 0 { // an entry then takes few events, so the features meet far more often
		s.Nodes, s.Members, s.Replication = 1, 1, 1
	}
	return s
}

// catalog stands in for what meta knows about namespaces, consumer groups and schedules. It changes
// at once; the partitions follow.
type catalog struct {
	w          *world
	drained    bool                         // keep is turned off, at the end of the run
	namespaces []repository.NamespaceConfig // by id; all but the first and the last are deleted
	groups     []*groupSpec                 // by id, from 1
	schedules  *scheduleList
	marks      []*markRequest // not confirmed yet
}

// groupSpec is a consumer group in the catalog.
type groupSpec struct {
	id           repository.GroupID
	ns           namespace.ID
	name         string
	repos, kinds filterSpec
	version      uint64
	paused       bool
	resumes      uint32
	moves        uint32 // how often an operator has changed the group's shared limit
	notBefore    uint64 // the group is created once this many packets were sent
}

// filterSpec is one list of a filter, with the oracle's own statement of its meaning.
type filterSpec struct {
	patterns []string
	takes    func(name string) bool
}

var everything = filterSpec{nil, func(string) bool { return true }}

var repoFilters = []filterSpec{
	{[]string{"g1/r0", "g2/r0"}, func(s string) bool { return strings.HasSuffix(s, "/r0") }},
	{[]string{"g1/*", "g2/r1"}, func(s string) bool { return s[1] == '1' || s == "g2/r1" }},
	{[]string{"!g1/r1"}, func(s string) bool { return s != "g1/r1" }},
	{[]string{"g*", "g1/r0", "!g1/r0", "!g2/r2*"}, func(s string) bool { return s != "g1/r0" && s != "g2/r2" }},
}

var packetKinds = []string{"", "release", "release.hot", "saga"}

var kindFilters = []filterSpec{
	{[]string{"release"}, func(s string) bool { return s == "release" }},
	{[]string{"rel*"}, func(s string) bool { return s == "release" || s == "release.hot" }},
	{[]string{"!saga"}, func(s string) bool { return s != "saga" }},
	{[]string{"*", "!release*"}, func(s string) bool { return s == "" || s == "saga" }},
}

func (s *groupSpec) isFiltered() bool { return len(s.repos.patterns)+len(s.kinds.patterns) > 0 }

// takes reports whether a packet is for the group.
func (s *groupSpec) takes(p *sentPacket) bool {
	ns, plain := namespace.Split(p.repo)
	plain, _, _ = strings.Cut(plain, "~") // filters ignore the suffix of an unordered packet's repository
	return ns == s.ns && s.repos.takes(plain) && s.kinds.takes(p.kind)
}

func newCatalog(w *world) *catalog {
	c := &catalog{w: w, schedules: &scheduleList{}}
	r := newRand(w.settings.Seed + 14)
	c.addNamespace(r)
	c.addNamespace(r)
	for i := range w.settings.Consumers {
		c.addGroup(namespace.ID(i % 2))
	}
	return c
}

// second returns the namespace that exists beside the default one.
func (c *catalog) second() namespace.ID { return namespace.ID(len(c.namespaces) - 1) }

func (c *catalog) isDeleted(id namespace.ID) bool { return id != namespace.Default && id != c.second() }

func (c *catalog) group(id repository.GroupID) *groupSpec { return c.groups[id-1] }

func oneOf[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }

func (c *catalog) addNamespace(r *rand.Rand) {
	ns := repository.NamespaceConfig{ID: namespace.ID(len(c.namespaces))}
	if ns.ID != namespace.Default {
		ns.DedupWindowMs = oneOf[uint64](r, 0, 500, 2000, 20_000)
	}
	c.namespaces = append(c.namespaces, ns)
	c.changeLimits(ns.ID, r)
}

// changeLimits gives a namespace new limits. The times are far shorter than the API allows, because a
// run lasts only for seconds.
func (c *catalog) changeLimits(id namespace.ID, r *rand.Rand) {
	ns := &c.namespaces[id]
	ns.Version++
	ns.RetentionMs = oneOf[uint64](r, 0, 0, 0, 4000, 30_000)
	ns.KeepMs = oneOf[uint64](r, 0, 0, 1000, 5000, 36_000_000, 36_000_000)
	ns.BacklogPackets = oneOf[uint64](r, 0, 0, 0, 6, 15)
	ns.AllowUntaken = (c.w.settings.Seed+ns.Version)%3 == 0 // draws no random number, so that recorded scripts keep their meaning
}

// addGroup adds the group with the next id. Each namespace names its groups c1, c2 and so on.
func (c *catalog) addGroup(ns namespace.ID) {
	s := &groupSpec{id: repository.GroupID(len(c.groups) + 1), ns: ns, repos: everything, kinds: everything, version: 1}
	n := 1
	for _, other := range c.groups {
		if other.ns == ns {
			n++
		}
	}
	s.name = ns.Qualify(fmt.Sprintf("c%d", n))
	r := newRand(c.w.settings.Seed ^ uint64(s.id)<<40)
	if r.IntN(3) == 0 {
		s.repos = oneOf(r, repoFilters...)
	}
	if r.IntN(5) < 2 {
		s.kinds = oneOf(r, kindFilters...)
	}
	if r.IntN(3) == 0 {
		s.notBefore = c.w.serial + r.Uint64N(60)
	}
	c.groups = append(c.groups, s)
}

// complete adds the catalog's part to a group's settings.
func (c *catalog) complete(cfg *repository.GroupConfig) {
	s := c.group(cfg.ID)
	cfg.Name, cfg.Version, cfg.Paused, cfg.Resumes = s.name, s.version, s.paused, s.resumes
	cfg.Filter = repository.Filter{Repos: s.repos.patterns, Kinds: s.kinds.patterns}
}

// recreateNamespace deletes the second namespace, and creates it again with as many groups.
func (c *catalog) recreateNamespace(r *rand.Rand) {
	w, old := c.w, c.second()
	c.addNamespace(r)
	w.oracle.addRepos()
	for _, s := range slices.Clone(c.groups) {
		if s.ns == old && w.deletedGroups[s.id] == 0 {
			w.replaceGroup(s.id)
		}
	}
	c.schedules = c.schedules.without(func(s *scheduleSpec) bool { return namespace.Of(s.repo) == old })
}

// heal removes what would keep packets from being settled.
func (c *catalog) heal() {
	for i := range c.namespaces { // untaken packets may fill a backlog for good
		if ns := &c.namespaces[i]; ns.BacklogPackets != 0 && !ns.AllowUntaken {
			ns.AllowUntaken, ns.Version = true, ns.Version+1
		}
	}
	for _, s := range c.groups {
		if s.paused {
			s.paused, s.version = false, s.version+1
		}
	}
	for _, t := range c.w.oracle.groups {
		t.managed.healedMs = t.timeMs
	}
}

// withKind returns a packet in the wire format, with a kind and a text.
func withKind(kind string, text []byte) (b []byte) {
	const textField, kindField = 2, 8
	if kind != "" {
		b = protowire.AppendString(protowire.AppendTag(b, kindField, protowire.BytesType), kind)
	}
	return protowire.AppendBytes(protowire.AppendTag(b, textField, protowire.BytesType), text)
}

// followNamespace replaces the producer's outboxes in a deleted namespace by empty ones in its
// successor. Positions and packet ids start again, so any record that survived would show.
func (p *producer) followNamespace() {
	c := p.w.catalog
	for i, l := range p.outboxes {
		if ns, plain := namespace.Split(l.repo); c.isDeleted(ns) {
			p.outboxes[i] = &repoOutbox{repo: c.second().Qualify(plain), next: 1}
		}
	}
}
