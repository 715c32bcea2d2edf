package partition_test

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/internal/testkit"
)

func TestLayoutInTheMiddleOfADoubling(t *testing.T) {
	l := partition.Layout{Initial: 3, Splits: 4}
	var routes []partition.ID
	for number := range l.Numbers() {
		routes = append(routes, l.At(number))
	}
	testkit.Equal(t, "routes", routes, []partition.ID{9, 10, 4, 4, 5, 5, 6, 6, 7, 7, 8, 8})
	testkit.Equal(t, "live", slices.Collect(l.Live()), []partition.ID{9, 10, 4, 5, 6, 7, 8})
	testkit.Equal(t, "heirs", l.Heirs(0), []partition.ID{9, 10, 4})
	testkit.Equal(t, "doubled", []int{l.Doubled().Count(), l.Doubled().Doubled().Count()}, []int{12, 24})
	testkit.Equal(t, "even", []bool{l.IsEven(), l.Doubled().IsEven()}, []bool{false, true})
}

// Released clients divide the hashes equally among the routes. A repository may only move from a parent to its child.
func TestSplitMovesAHashOnlyToAChild(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := partition.Layout{Initial: rapid.IntRange(1, 20).Draw(t, "initial"), Splits: rapid.IntRange(0, 200).Draw(t, "splits")}
		hash := rapid.Uint64().Draw(t, "hash") * 0x9e3779b97f4a7c15
		before, after := l.Of(hash), l.AfterSplit().Of(hash)
		children := l.Children(l.NextParent())
		if moved := before == l.NextParent(); moved && !slices.Contains(children[:], after) || !moved && after != before {
			t.Fatalf("the hash moves from %d to %d", before, after)
		}
		for id := range l.End() {
			if l.Owns(id, hash) != l.Descends(before, id) {
				t.Fatalf("partition %d is wrong about a hash of partition %d", id, before)
			}
		}
		if l.At(partition.ForHash(hash, l.Numbers())) != before || l.At(l.Number(before)) != before {
			t.Fatalf("the routes do not lead to partition %d", before)
		}
	})
}
