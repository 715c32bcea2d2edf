package meta

import (
	"errors"
	"testing"

	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

func TestParentRetiresOnceBothChildrenHaveReported(t *testing.T) {
	r := grown(t)
	r.must(&Split{Parent: 0})
	r.must(&Split{Parent: 0}) // a retry
	testkit.Equal(t, "groups", r.view.Cluster.LiveGroups(), []storage.RaftGroupID{0, 2, 3, 4, 5, 6})
	testkit.Equal(t, "a map for the parent", errors.Is(r.set(r.wish()), ErrMap), true)
	for _, g := range []storage.RaftGroupID{5, 6} {
		testkit.Equal(t, "the parent", r.states(), "2@a voter wanted, 8@b voter wanted, 9@c voter wanted")
		testkit.Equal(t, "the next split waits", errors.Is(r.apply(&Split{Parent: 1}).Err, ErrMap), true)
		p, _ := r.view.Placement(g)
		for i, x := range r.view.DesiredReplicas(g) {
			testkit.Equal(t, "a child's replica", []any{x.ID, x.Node}, []any{p.FirstVoters[i], r.view.DesiredReplicas(1)[i].Node})
		}
		r.must(&ReportRaftGroup{Group: g, Version: p.Version, Term: 4, Voters: p.FirstVoters})
	}
	testkit.Equal(t, "the parent", r.states(), "2@a voter retired, 8@b voter retired, 9@c voter retired")
	testkit.Equal(t, "a split out of turn", errors.Is(r.apply(&Split{Parent: 2}).Err, ErrMap), true)
	r.must(&Split{Parent: 1})
}

func TestDoublingNeedsItsLevelAndIsComparedAndSwapped(t *testing.T) {
	r, first := newRunner(t), initCommand()
	first.Node.Features = Supported()
	r.must(first)
	double := &SetDoubling{To: Doubling{Target: 8}}
	testkit.Equal(t, "below the level", errors.Is(r.apply(double).Err, ErrFeature), true)
	r.must(&RaiseFeature{feature.Splits})
	r.must(double)
	r.must(double) // a retry
	testkit.Equal(t, "wants a split", r.view.Cluster.WantsSplit(), true)
	testkit.Equal(t, "an outdated change", errors.Is(r.apply(&SetDoubling{To: Doubling{AutoMax: 16}}).Err, ErrStale), true)
}
