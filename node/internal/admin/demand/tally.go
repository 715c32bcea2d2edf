package demand

import (
	"fmt"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// tally sums the answers of the leaders to one round. While a leadership moves, two nodes may count the same
// partition. The sums are then too high for a moment, which is the safe direction.
type tally struct {
	partitions  int
	answered    map[uint32]bool
	sums        []peerv1.GroupDemand // by query
	olderLeader bool                 // a leader's version lacks the call
}

func newTally(partitions, queries int) *tally {
	return &tally{partitions: partitions, answered: map[uint32]bool{}, sums: make([]peerv1.GroupDemand, queries)}
}

func (t *tally) add(response *peerv1.CountDemandResponse) {
	if len(response.GetGroups()) != len(t.sums) {
		return
	}
	for _, p := range response.GetPartitions() {
		t.answered[p] = true
	}
	for i, g := range response.GetGroups() {
		delivery.AddDemand(&t.sums[i], g)
	}
}

// missing returns the number of partitions that no node has counted.
func (t *tally) missing() int { return t.partitions - len(t.answered) }

// estimate returns the answer to a query. Repositories are spread over the partitions by a hash, so a missing
// partition is assumed to have the average demand. The plain sum would remove workers during each election, and
// an error would keep the first worker from starting for as long as one partition is down.
func (t *tally) estimate(query int) (*peerv1.GroupDemand, error) {
	d, answered := &t.sums[query], uint64(len(t.answered))
	out := &peerv1.GroupDemand{Repositories: d.Repositories, Active: d.Active}
	if t.missing() > 0 {
		if !d.Active || answered == 0 {
			return nil, t.refusal()
		}
		out.Repositories = (d.Repositories*uint64(t.partitions) + answered - 1) / answered
	}
	if d.MaxInFlight > 0 { // cap the demand at MaxInFlight, because additional workers would get no packets
		out.Repositories = min(out.Repositories, d.MaxInFlight)
	}
	return out, nil
}

func (t *tally) refusal() *refuse.Refusal {
	cause := "have no leader that answers: see `waystation status`"
	if t.olderLeader {
		cause = "did not answer, and a leader runs an older version without the scaler: finish the update of all nodes"
	}
	return &refuse.Refusal{
		Code: refuse.CodeUnavailable, RetryAfter: time.Second,
		Message: fmt.Sprintf("the group's demand is unknown, because %d of %d partitions %s", t.missing(), t.partitions, cause),
	}
}
