package census

import (
	"fmt"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
)

// follower is a partition that this node does not lead.
type follower struct{ Partition }

func (follower) Leading() (uint64, bool) { return 0, false }

func TestASearchEndsItsStepsOnlyAtNamesThatTheKeyReaches(t *testing.T) {
	partitions := actorstest.Partitions[Partition]{newPartition(t), newPartition(t)}
	for i := range 1500 {
		partitions[i%5%2].(*testPartition).publish(1, fmt.Sprintf("%02d/%02d", i/100, i%100), 1)
	}
	for len(partitions) < 1024 { // add partitions, so that each partition reads only a few names per search step
		partitions = append(partitions, follower{})
	}
	c := New(partitions, func() int64 { return 1 })
	defer c.Stop()
	patterns := []string{"00/*", "01/*", "02/*", "13/*"}
	for part, want := range map[string]string{"/07": "00/07 01/07 02/07 13/07", "none": ""} {
		var found []string
		q, steps := &peerv1.SearchReposRequest{Contains: part, Patterns: patterns, Limit: 100}, 0
		for ; steps == 0 || q.After != ""; steps++ {
			step := testkit.Must(c.SearchRepos(t.Context(), q))
			for _, r := range step.GetRepos() {
				found = append(found, r.GetRepoId())
			}
			if q.After = step.GetThrough(); q.After != "" && !(&repository.Filter{Repos: patterns}).TakesRepo(q.After) {
				t.Errorf("the cursor reveals %s", q.After)
			}
		}
		testkit.Prints(t, "several steps, and the matches", strings.TrimSpace("true "+want), steps > 1, strings.Join(found, " "))
	}
}
