package delivery

import (
	"math"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

// A depth of 0 would begin a new chain, and the highest one would reach the limit that stands for none.
func TestDepthStopsGrowingBelowEveryOverflow(t *testing.T) {
	const highest = math.MaxUint32 - 1
	for depth, want := range map[uint32]uint32{0: 1, highest - 1: highest, highest: highest, math.MaxUint32: highest} {
		testkit.Equal(t, "next depth", nextDepth(depth), want)
	}
}
