package fair

import (
	"testing"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

// One entry applies ten grants at once, and their results are then counted one by one.
func TestReportedUseHasOnlyTheReportedGrants(t *testing.T) {
	var r Reporter
	r.Report(repository.Amount{}, false, 0)
	applied := repository.Amount{repository.ResourcePackets: 10, repository.ResourceCost: 70}
	for counted := uint64(1); counted <= 10; counted++ {
		r.Count("a", 1, 7, 0)
		got := r.Report(applied, counted < 10, 0)
		testkit.Equal(t, "use", got.Used, repository.Amount{repository.ResourcePackets: counted, repository.ResourceCost: 7 * counted})
	}
}
