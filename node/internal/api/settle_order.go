package api

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// resendPatience is how long a stream waits for a refused settlement to be sent again, in addition to the refusal's delay.
const resendPatience = 10 * time.Second

// settleOrder keeps a stream's settlements in order when this node refuses one because of its next packets. The leader
// does not see that settlement, and would let the lease's later settlements overtake it. So they are refused too, until
// the worker has sent the earlier one again. A nil settleOrder refuses nothing.
type settleOrder map[leaseID]*refusedSettlements

type leaseID struct {
	repo  string
	token repository.Token
}

type refusedSettlements struct {
	seqs  []repository.Seq // sorted, and not empty
	until time.Time
}

// forgetOld stops waiting for the settlements that were not sent again in time.
func (o settleOrder) forgetOld() {
	now := time.Now()
	maps.DeleteFunc(o, func(_ leaseID, r *refusedSettlements) bool { return now.After(r.until) })
}

// admit returns the refusal of a settlement that must wait for an earlier one, or else the result of check.
func (o settleOrder) admit(x *delivery.Settlement, check func() error) error {
	key := leaseID{x.Repo, x.Token}
	r := o[key]
	if r != nil && x.Seq > r.seqs[0] {
		r.add(x.Seq)
		return &refuse.Refusal{
			Code: refuse.CodeUnavailable, Field: "sequence", RetryAfter: refuse.RetrySoon, Expected: uint64(r.seqs[0]),
			Message: fmt.Sprintf("the settlement of packet %d was refused: settle that packet, then send this settlement again", r.seqs[0]),
		}
	}
	err := check()
	switch {
	case err != nil && o != nil:
		if r == nil {
			r = &refusedSettlements{}
		}
		r.add(x.Seq)
		r.until, o[key] = time.Now().Add(ErrorOf(err).RetryAfter+resendPatience), r
	case r == nil || x.Seq < r.seqs[0]:
	case len(r.seqs) == 1 || x.Outcome != delivery.OutcomeDone: // after a failure the leader refuses the later settlements
		delete(o, key)
	default:
		r.seqs = r.seqs[1:]
	}
	return err
}

func (r *refusedSettlements) add(seq repository.Seq) {
	if at, found := slices.BinarySearch(r.seqs, seq); !found && len(r.seqs) < maxUnansweredRequests {
		r.seqs = slices.Insert(r.seqs, at, seq)
	}
}
