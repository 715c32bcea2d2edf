package repository

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/testkit"
)

// cached returns a repository from the cache, or nil.
func (m *Machine) cached(id string) *state.Repo { return m.state.Repos.Peek([]byte(id)) }

// checkCacheCosts recounts the memory that is charged to the cache. The charge is approximate: it
// ignores changes of a session's name, and counts twice a dropped producer that has returned.
func checkCacheCosts(t testing.TB, m *Machine) {
	t.Helper()
	total := 0
	for r := m.state.Repos.Clock.Next; r != &m.state.Repos.Clock; r = r.Next {
		total += r.Cost
		least := state.RepoCost + 2*len(r.ID) + state.LaneCost*len(r.Lanes)
		for _, x := range r.Lanes {
			for _, w := range x.Lane.RunCaches {
				for i := 0; w != nil && i < len(w.Runs); i++ {
					least += state.CachedPacketCost * len(w.Runs[i].Packets)
				}
			}
		}
		for _, p := range r.Producers.Others {
			least += max(state.CostOf(p), state.ProducerCost)
		}
		if p := r.Producers.Inline; p != nil {
			least += state.ProducerCost + state.PositionCost*cap(p.Ranges)
		}
		slack := 8
		if r.Producers.HasOthers {
			slack += 2 * state.ProducerCost
		}
		if r.Cost < least-8 || r.Cost > least+slack {
			t.Errorf("%q is charged %d bytes, recounted %d", r.ID, r.Cost, least)
		}
	}
	testkit.Equal(t, "bytes of the cache", m.state.Repos.Bytes, total)
}

// An idle partition applies no entry that would trim the cache, so each query must do it.
func TestQueriesKeepTheCacheWithinItsLimit(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil, nil))
	c.publishRun("a", 2)
	c.publishRun("b", 2)
	for _, repo := range []string{"a", "never published"} {
		for name, query := range everyQuery([]byte(repo), 1, 1) {
			m := testkit.Must(New(3, c.replicas[0].state, Options{CachedRepositories: 1}))
			testkit.Must(m.Lane(1, []byte("b")))
			testkit.Equal(t, name, query(m), nil)
			testkit.Equal(t, name+" of "+repo+": cached", m.state.Repos.ByName.Len(), 1)
		}
	}
	c.do(publishOf("a", prioritized(PriorityLow), prioritized(PriorityNormal))) // create a gap in the sequences, so that a count must read the runs
	g := c.mustGrant(1, "a", 1)
	c.do(settleOf(Settle{Group: 1, Repo: []byte("a"), Token: g.Token, Through: g.Packets[0].Seq}))
	m := c.replicas[1].m
	c.do(publishToMany(9, packet("x")))
	testkit.Equal(t, "cached after an entry", m.state.Repos.ByName.Len(), 1)
	count := testkit.Must(c.first().LaneDetail(1, []byte("a"), c.now)).Count
	m = testkit.Must(New(3, c.replicas[0].state, Options{CachedRepositories: 1}))
	testkit.Must(m.Lane(1, []byte("b")))
	testkit.Equal(t, "the count must load its repository", !count.WaitingDone() && m.cached("a") == nil, true)
	testkit.Equal(t, "count", m.Count(&count, 9), nil)
	testkit.Equal(t, "cached after a count", m.state.Repos.ByName.Len(), 1)
}

func TestCachedProducersAreLimited(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil))
	for i := range 2 * state.MaxProducersCached {
		c.publishOne("a", positioned(fmt.Sprint("p", i), 1, 1))
		testkit.Equal(t, "cached producers", len(c.first().cached("a").Producers.Others), i%(state.MaxProducersCached+1))
		checkCacheCosts(t, c.first())
	}
}
