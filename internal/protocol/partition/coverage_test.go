package partition

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestCoverageAcrossLayouts(t *testing.T) {
	l := Layout{Initial: 2, Splits: 1} // | 2 | 3 |   1   |
	for _, x := range []struct {
		answers []uint32
		want    string // the answers that count, and the missing numbers
	}{
		{nil, "[] [0 1 2]"},
		{[]uint32{0, 2, 1, 1}, "[0 1] []"},
		{[]uint32{2, 0}, "[2] [1 2]"},
		{[]uint32{6, 7, 3, 4}, "[6 7 3 4] [2]"},
		{[]uint32{6, 0, 4, 5, 1}, "[6 4 5] [0 1]"},
	} {
		c, counted := NewCoverage(l), []uint32{}
		for _, id := range x.answers {
			if c.AddOnce(id) {
				counted = append(counted, id)
			}
		}
		testkit.Prints(t, fmt.Sprint(x.answers), x.want, counted, c.MissingNumbers(l))
	}
}

func TestDistinctDropsTheSecondNumber(t *testing.T) {
	list := []*waystationv1.Partition{{Id: 0}, {Id: 1}, {Id: 2}, {Id: 2}}
	testkit.Equal(t, "partitions", len(Distinct(list)), 3)
	testkit.Equal(t, "the argument is unchanged", list[3].GetId(), uint32(2))
}
