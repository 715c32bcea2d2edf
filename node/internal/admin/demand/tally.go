package demand

import (
	"fmt"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// tally sums the answers of the leaders to one round. While a leadership moves, two nodes may count the same
// partition. The sums are then too high for a moment, which is the safe direction.
type tally struct {
	layout     partition.Layout
	answered   *partition.Coverage
	missingIDs []partition.ID       // kept up to date, because each query needs it
	sums       []peerv1.GroupDemand // by query
}

func newTally(l partition.Layout, queries int) *tally {
	return &tally{layout: l, answered: partition.NewCoverage(l), missingIDs: slices.Collect(l.Live()), sums: make([]peerv1.GroupDemand, queries)}
}

func (t *tally) add(response *peerv1.CountDemandResponse) {
	if len(response.GetGroups()) != len(t.sums) || !t.answered.AddSum(response.GetPartitions()) {
		return
	}
	t.missingIDs = t.answered.Missing(t.layout)
	for i, g := range response.GetGroups() {
		delivery.AddDemand(&t.sums[i], g)
	}
}

// missing returns the number of partitions that no node has counted.
func (t *tally) missing() int { return len(t.missingIDs) }

// estimate returns the answer to a query. Repositories are spread over the partitions by a hash, so a missing
// partition is assumed to have the average demand. The plain sum would remove workers during each election, and
// an error would keep the first worker from starting for as long as one partition is down.
func (t *tally) estimate(query int) (*peerv1.GroupDemand, error) {
	d, all := &t.sums[query], uint64(t.layout.Numbers())
	answered := all // in equal ranges of hashes, because the partitions differ in size during a doubling
	for _, id := range t.missingIDs {
		answered -= all / uint64(t.layout.Divisor(id))
	}
	out := &peerv1.GroupDemand{Repositories: d.Repositories, Active: d.Active}
	if t.missing() > 0 {
		if !d.Active || answered == 0 {
			return nil, t.refusal()
		}
		out.Repositories = (d.Repositories*all + answered - 1) / answered
	}
	if d.MaxInFlight > 0 { // cap the demand at MaxInFlight, because additional workers would get no packets
		out.Repositories = min(out.Repositories, d.MaxInFlight)
	}
	return out, nil
}

func (t *tally) refusal() *refuse.Refusal {
	return &refuse.Refusal{
		Code: refuse.CodeUnavailable, RetryAfter: time.Second,
		Message: fmt.Sprintf("the group's demand is unknown, because %d of %d partitions have no leader that answers: see `waystation status`", t.missing(), t.layout.Count()),
	}
}
