package lease

import "github.com/waystation/waystation/actors/repository"

// Candidate is a worker that waits for packets.
type Candidate struct {
	Held   int    // packets that it holds
	Weight uint32 // as announced by the worker; 0 counts as 1
}

// ChooseWorker returns the index of the worker that gets the next ready lanes. list must be in order of
// arrival and not empty. random is any random number. For the sticky strategy [StickyOwner] decides
// first, and ChooseWorker falls back to the least loaded worker.
func ChooseWorker(s repository.Strategy, list []Candidate, random uint64) int {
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

// StickyOwner returns the index of the worker that owns a repository under the sticky strategy, or -1 if
// there are no workers. The arguments are hashes of the names. It uses rendezvous hashing, so that
// no repository moves between two other workers when a worker joins or leaves.
func StickyOwner(workers []uint64, repo uint64) int {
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
