package lease

import "github.com/waystation/waystation/actors/repository"

// Candidate is a worker that waits for packets.
type Candidate struct {
	Held   int    // packets in its hands
	Weight uint32 // what it said of itself; 0: 1
}

// Choose says which of the candidates, of whom there is at least one, gets what has
// turned ready. They stand in the order in which they came, and random is any number.
// Where the strategy is sticky the repository decides, see Owner; what it leaves open
// goes by load.
func Choose(s repository.Strategy, list []Candidate, random uint64) int {
	switch s {
	case repository.RoundRobin:
		return 0
	case repository.Random:
		return int(random % uint64(len(list)))
	case repository.Weighted:
		return chooseWeighted(list, random)
	}
	best := 0
	for i := range list {
		if list[i].Held < list[best].Held {
			best = i
		}
	}
	return best
}

func chooseWeighted(list []Candidate, random uint64) int {
	var sum uint64
	for i := range list {
		sum += uint64(max(list[i].Weight, 1))
	}
	at := random % sum
	for i := range list {
		w := uint64(max(list[i].Weight, 1))
		if at < w {
			return i
		}
		at -= w
	}
	return 0 // not reached: at is below the sum
}

// Owner is whose of the workers, given by a hash of their names, a repository is, given
// likewise: by rendezvous hashing, so that when one comes or goes no repository moves
// between two others. -1: there are none.
func Owner(workers []uint64, repo uint64) int {
	best, score := -1, uint64(0)
	for i, w := range workers {
		x := w ^ repo
		x ^= x >> 33
		x *= 0xff51afd7ed558ccd // the finalizer of MurmurHash3
		x ^= x >> 33
		x *= 0xc4ceb9fe1a85ec53
		x ^= x >> 33
		if best < 0 || x > score {
			best, score = i, x
		}
	}
	return best
}
