package delivery

import (
	"context"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

// describe returns the diagnosis facts about a repository's workers in the group "g". The repository must be leased.
func (d *deliveryHarness) describe(repo string) diagnosis.Facts {
	actorstest.Pass(0)
	lanes := []diagnosis.Facts{{Repo: repo}}
	lanes[0].Group, _ = d.groups.Group("g")
	lanes[0].Lane.Token = 1
	d.service.DescribeWorkers(d.t.Context(), lanes)
	return lanes[0]
}

func TestWorkersOfOtherNodesAreCompletedByLocalSessions(t *testing.T) {
	elsewhere := func(_ context.Context, groups []string) map[string][]diagnosis.Worker {
		testkit.Equal(t, "polled groups", groups, []string{"g"})
		return map[string][]diagnosis.Worker{"g": {{ID: "known", Known: true, Held: 9}, {ID: "listed"}}}
	}
	withDelivery(t, func(s *harnessSettings) { s.delivery.Workers = elsewhere }, func(t *testing.T, d *deliveryHarness) {
		d.send("r", 2)
		d.open(SessionConfig{Worker: "local"}).take(2)
		d.open(SessionConfig{Worker: "known", Variant: "blue"})
		d.open(SessionConfig{Worker: "listed", Variant: "blue"})
		testkit.Equal(t, "workers", d.describe("r").Workers,
			[]diagnosis.Worker{{ID: "known", Known: true, Held: 9}, {ID: "listed", Connected: true, Variant: "blue"}, {ID: "local", Connected: true, Held: 2}})
	})
}

func TestAnonymousWorkerLeavesATraceBetweenPulls(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.pull(PullConfig{Worker: "named"})
		d.pull(PullConfig{Variant: "canary"})
		testkit.Equal(t, "of named workers and variants", d.describe("r").Workers, nil)
		d.pull(PullConfig{})
		actorstest.Pass(time.Second)
		testkit.Equal(t, "trace", d.describe("r").Workers, []diagnosis.Worker{{Known: true, SilentMs: 1000}})
	})
}

func TestLaneIsDescribedWithItsVariantAndItsLimit(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.update(func(c *repository.GroupConfig) { c.Variant, c.RateLimit = all, 1 })
		testkit.Equal(t, "served without a worker", d.describe("r").VariantServes, false)
		d.open(SessionConfig{Variant: "canary"})
		d.send("first", 1)
		d.send("r", 2)
		f := d.describe("r")
		testkit.Equal(t, "served, in the variant, limited", []bool{f.VariantServes, f.InVariant, f.Limit.Waits}, []bool{true, true, true})
	})
}
