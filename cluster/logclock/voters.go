package logclock

import (
	"math"
	"slices"
	"time"
)

// MaxSkew limits how far a node's clock may differ from the median of the voters' clocks. Beyond this limit, the node
// should stop leading. isClockSkewed in node/internal/member makes that comparison.
const MaxSkew = time.Second

// Voters holds the known clocks of the voters at one moment. The zero value means that this node is
// the only voter.
type Voters struct {
	// Count is the number of voters, including this node.
	Count int
	// Others holds the known clocks of the other voters, in Unix nanoseconds and in any order. They
	// must not be derived from this node's wall clock, or they would jump with it.
	Others []int64
}

func (v Voters) alone() bool { return v.Count <= 1 && len(v.Others) == 0 }

// median returns a lower and an upper bound on the median of all voters' clocks. An unknown clock
// may have any value. The bounds are equal if the number of voters is odd and all clocks are known.
func (v Voters) median(own int64) (least, most int64) {
	known := slices.Sorted(slices.Values(append(v.Others[:len(v.Others):len(v.Others)], own)))
	n := max(v.Count, len(known))
	missing := n - len(known)
	least, most = math.MinInt64, math.MaxInt64
	if i := (n-1)/2 - missing; i >= 0 {
		least = known[i]
	}
	if i := n / 2; i < len(known) {
		most = known[i]
	}
	return least, most
}

// Skew returns how far the wall clock own is ahead of the median, negative if it is behind. It is
// zero if own could be the median, given the known clocks.
func (v Voters) Skew(own int64) time.Duration {
	if v.alone() {
		return 0
	}
	least, most := v.median(own)
	return time.Duration(own - min(max(own, least), most))
}
