package repository

import (
	"fmt"
	"slices"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

// selectionSettings builds a first entry with one group for each filter.
func selectionSettings(change func(*Config), filters ...Filter) func(*EntryBuilder) {
	return func(e *EntryBuilder) {
		settings(func(c *Config) {
			if change != nil {
				change(c)
			}
		})(e)
		for i, f := range filters {
			filteredGroup(GroupID(i+1), f)(e)
		}
	}
}

func filteredGroup(id GroupID, f Filter) func(*EntryBuilder) {
	cfg := DefaultGroupConfig(fmt.Sprint("g", id))
	cfg.ID, cfg.Filter = id, f
	return func(e *EntryBuilder) { e.AddSetGroup(&cfg) }
}

func ofKinds(kinds ...string) Filter { return Filter{Kinds: kinds} }

func ofRepos(repos ...string) Filter { return Filter{Repos: repos} }

// publishKinds publishes one packet of each kind in one entry.
func (c *testCluster) publishKinds(repo string, kinds ...string) *Results {
	var list []*PublishPacket
	for _, kind := range kinds {
		list = append(list, kinded(kind, "x"))
	}
	return c.do(publishOf(repo, list...))
}

// take leases and settles all that waits for a group in a repository, and returns the sequences.
func (c *testCluster) take(g GroupID, repo string) (seqs []Seq) {
	for {
		x := c.do(grantOf(g, repo, 32)).Grants[0]
		if x.Code != OK {
			return seqs
		}
		for _, p := range x.Packets {
			seqs = append(seqs, p.Seq)
		}
		c.do(settleOf(Settle{Group: g, Repo: []byte(repo), Token: x.Token, Through: seqs[len(seqs)-1]}))
	}
}

func (c *testCluster) unsettled(g GroupID) uint64 {
	x, _ := c.first().GroupProgress(g)
	return x.Unsettled
}

func TestGroupsTakeOnlyWhatTheyWant(t *testing.T) {
	c := newCluster(t)
	c.do(selectionSettings(nil, Filter{Repos: []string{"acme/*", "!acme/old"}, Kinds: []string{"release", "hotfix"}}, ofRepos("other")))
	for _, repo := range []string{"acme/api", "acme/old", "other"} {
		c.publishKinds(repo, "push", "release", "", "hotfix", "push")
	}
	testkit.Equal(t, "waiting", answer(c.unsettled(1), c.unsettled(2)), answer(uint64(2), uint64(5)))
	testkit.Equal(t, "takers", c.first().AppendTakers(nil, []byte("acme/api"), []byte("hotfix")), []GroupID{1})
	testkit.Equal(t, "the first group's", answer(c.take(1, "acme/api"), c.take(1, "acme/old"), c.take(1, "other")), answer([]Seq{2, 4}, []Seq(nil), []Seq(nil)))
	testkit.Equal(t, "the second group's", c.take(2, "other"), []Seq{1, 2, 3, 4, 5})
	testkit.Equal(t, "stored", answer(c.retainedSeqs("acme/api"), c.backlogs("acme/old", "other")), answer([]Seq{1, 3, 5}, []uint64{5, 0}))

	c.do(filteredGroup(3, ofKinds("push")))
	testkit.Equal(t, "before the walk", c.do(grantOf(3, "acme/api", 1)).Grants[0].Code, Halted)
	c.walkAll(100)
	testkit.Equal(t, "a later group's", c.take(3, "acme/api"), []Seq{1, 5})
	c.now += 8 * day
	res := c.do(sweepOf(100))
	testkit.Equal(t, "stored, dead", answer(c.backlogs("acme/api"), res.NewDeadLetters), answer([]uint64{1}, []DeadLetterCount{{3, ReasonRetention, 2}}))
	checkState(t, c.replicas[0])
}

func TestCancelRespectsKinds(t *testing.T) {
	c := newCluster(t)
	c.do(selectionSettings(nil, ofKinds("a")))
	c.do(keepFor(1, hour))
	c.publishKinds("r", "a", "a", "b", "a", "a")
	c.complete(1, "r", 1)
	c.mustGrant(1, "r", 2)
	cancel := func(seq Seq) []any {
		res := c.do(func(e *EntryBuilder) { e.AddCancel(&Withdraw{Repo: []byte("r"), Seq: seq}) })
		checkState(t, c.replicas[0])
		return answer(res.Withdrawn[0].Cancelled, len(res.Withdrawn[0].Groups), len(res.Revoked))
	}
	testkit.Equal(t, "kept", cancel(1), answer(false, 0, 0))
	testkit.Equal(t, "not taken, between two leased packets", cancel(3), answer(true, 0, 0))
	testkit.Equal(t, "leased", cancel(4), answer(true, 1, 1))
	testkit.Equal(t, "the head", cancel(2), answer(true, 1, 0))
	c.markAndWalk(Mark{Group: 1, Request: 1, Kind: MarkSeek})
	testkit.Equal(t, "after a seek", c.take(1, "r"), []Seq{1, 5})
}

// uninterested returns the filters of one group that takes everything and of n that take nothing.
func uninterested(n int, byKind bool) []Filter {
	filters := []Filter{{}}
	for i := range n {
		if byKind {
			filters = append(filters, ofKinds(fmt.Sprint("kind-", i)))
		} else {
			filters = append(filters, ofRepos(fmt.Sprintf("team-%d/*", i)))
		}
	}
	return filters
}

func TestUninterestedGroupsCostNothing(t *testing.T) {
	cost := func(filters []Filter) (list []any) {
		c := newCluster(t)
		c.replicas[1] = newReplica(t, Options{CachedRepositories: 1})
		c.do(together(selectionSettings(nil, filters...), backfillOf(1, 1)))
		rep := c.replicas[1]
		before := *rep.state
		for _, repo := range []string{"team-x/a", "team-x/b", "team-x/a"} {
			res := c.publishKinds(repo, "kind-x", "kind-")
			list = append(list, res.ActiveGroups, rep.eff.Len(), len(c.first().cached(repo).Lanes))
			c.complete(1, repo, 2)
			list = append(list, rep.eff.Len(), len(c.first().cached(repo).Lanes), len(c.first().state.GroupsOf(c.first().cached(repo))))
		}
		return append(list, rep.state.gets-before.gets, rep.state.scans-before.scans, rep.state.visits-before.visits)
	}
	want := cost(uninterested(0, false))
	testkit.Equal(t, "by repository", cost(uninterested(1000, false)), want)
	testkit.Equal(t, "by kind", cost(uninterested(1000, true)), want)
}

// A grant for a rare kind reads the same, however many packets of other kinds lie between.
func TestOtherKindsAreNotRead(t *testing.T) {
	cost := func(between int) []int {
		c := newCluster(t)
		c.do(selectionSettings(nil, ofKinds("a")))
		c.publishKinds("r", "a")
		for range between {
			c.publishKinds("r", "b", "b")
		}
		c.publishKinds("r", "a")
		state := c.replicas[0].state
		before := *state
		testkit.Equal(t, "packets", len(c.mustGrant(1, "r", 10).Packets), 2)
		return []int{state.gets - before.gets, state.scans - before.scans, state.visits - before.visits}
	}
	testkit.Equal(t, "reads", cost(200), cost(2))
}

// BenchmarkUninterestedGroups publishes 8 packets to each of 32 repositories, and settles them in one
// group, beside 1 or 1,000 groups that take none of them.
func BenchmarkUninterestedGroups(b *testing.B) {
	for _, by := range []string{"repo", "kind"} {
		for _, n := range []int{1, 1000} {
			b.Run(fmt.Sprintf("by=%s/groups=%d", by, n), func(b *testing.B) { benchmarkUninterested(b, uninterested(n, by == "kind")) })
		}
	}
}

func benchmarkUninterested(b *testing.B, filters []Filter) {
	const repos, packets = 32, 8
	rep, index := newReplica(b, Options{}), uint64(1)
	rep.state.noPoison = true
	rep.apply(index, entry(1, together(selectionSettings(nil, filters...), backfillOf(1, 1))))
	var publishes []func(*EntryBuilder)
	for i := range repos {
		name := fmt.Sprint("team-x/", i)
		publishes = append(publishes, publishOf(name, slices.Repeat([]*PublishPacket{kinded("kind-x", "content")}, packets)...), grantOf(1, name, packets))
	}
	publish, through := entry(1, together(publishes...)), Seq(0)
	for b.Loop() {
		rep.apply(index+1, publish)
		index, through = index+2, through+packets
		rep.apply(index, entry(1, func(e *EntryBuilder) {
			for i := range repos {
				e.AddSettle(&Settle{Group: 1, Repo: fmt.Append(nil, "team-x/", i), Token: Token(index - 1), Through: through})
			}
		}))
	}
	testkit.Equal(b, "retained", answer(rep.m.Retained()), answer(uint64(0), uint64(0)))
	b.ReportMetric(float64(b.Elapsed())/float64(b.N*repos*packets), "ns/packet")
}
