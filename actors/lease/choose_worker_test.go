package lease

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

func TestChoose(t *testing.T) {
	list := []Candidate{{Held: 5, Weight: 1}, {Held: 2, Weight: 0}, {Held: 2, Weight: 6}, {Held: 9, Weight: 2}}
	const rounds = 100_000
	for _, c := range []struct {
		strategy repository.Strategy
		want     [4]float64
	}{
		{repository.LeastLoaded, [4]float64{0, 1, 0, 0}}, // a tie goes to the first worker
		{repository.RoundRobin, [4]float64{1, 0, 0, 0}},
		{repository.Random, [4]float64{.25, .25, .25, .25}},
		{repository.Weighted, [4]float64{.1, .1, .6, .2}},
		{repository.Sticky, [4]float64{0, 1, 0, 0}},
	} {
		rng := rand.New(rand.NewPCG(1, 2))
		var got [4]float64
		for range rounds {
			got[ChooseWorker(c.strategy, list, rng.Uint64())] += 1.0 / rounds
		}
		for i := range got {
			if d := got[i] - c.want[i]; d < -.01 || d > .01 {
				t.Errorf("%v: %v, want %v", c.strategy, got, c.want)
				break
			}
		}
	}
}

// Repositories are spread over the workers. When a worker leaves, only its own repositories move.
func TestOwner(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var workers []uint64
	for range 10 {
		workers = append(workers, rng.Uint64())
	}
	const repos = 10_000
	counts := make([]int, len(workers))
	for range repos {
		repo := rng.Uint64()
		was := StickyOwner(workers, repo)
		counts[was]++
		if is := StickyOwner(workers[:9], repo); is != was && was != 9 {
			t.Fatalf("a repository moved from worker %d to %d when another one went", was, is)
		}
	}
	for i, n := range counts {
		if n < repos/10*8/10 || n > repos/10*12/10 {
			t.Errorf("worker %d has %d of %d repositories", i, n, repos)
		}
	}
	if StickyOwner(nil, 1) != -1 {
		t.Error("a repository belongs to nobody's worker")
	}
}

// The leaders of one cluster may run different builds, and must prefer the same workers.
func TestOwnersAreFixed(t *testing.T) {
	got := ""
	for repo := range uint64(24) {
		got += fmt.Sprint(StickyOwner([]uint64{1 << 40, 2 << 40, 3 << 40, 4 << 40}, repo))
	}
	testkit.Equal(t, "owners", got, "023012212320011211333022")
	testkit.Equal(t, "the only worker, with a score of 0", StickyOwner([]uint64{7}, 7), 0)
}
