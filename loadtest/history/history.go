// Package history checks that the clients' view of a few repositories is linearizable: whatever
// faults occur, no receipt and no read may reflect a state that was already outdated when the call
// began.
//
// A repository is modelled as a counter. A new packet takes the next sequence, a duplicate keeps
// its sequence, and a read of the head returns the counter. Porcupine searches for an order of all
// calls, each between its start and its end, that the model allows.
//
// A Recorder is safe for concurrent use.
package history

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
)

// Recorder records the calls on the sampled repositories. Times are measured from the test's start.
type Recorder struct {
	repos   map[int]*repoHistory // the sampled ones, by index
	sampled []uint64             // one bit per repository, for a fast test among a million
	picks   []int
}

// MaxRecorded limits the recorded packets and reads of one repository, to keep the check fast.
// Later ones are ignored.
const MaxRecorded = 4000

// repoHistory holds the calls on one sampled repository; mu guards all of it.
type repoHistory struct {
	mu        sync.Mutex
	publishes []publishCall // by the packet's index
	reads     []readCall
}

type publishCall struct {
	call, done time.Duration
	number     uint64 // the sequence; 0 if unknown
	open       bool   // no receipt: it may take effect at any later time
}

type readCall struct {
	call, done time.Duration
	head       uint64
}

// New returns a Recorder for repositories 0 to repos-1, of which it samples picks.
func New(repos int, picks []int) *Recorder {
	r := &Recorder{repos: make(map[int]*repoHistory, len(picks)), sampled: make([]uint64, (repos+63)/64), picks: picks}
	for _, i := range picks {
		r.repos[i] = &repoHistory{}
		r.sampled[i/64] |= 1 << (i % 64)
	}
	return r
}

// Sampled reports whether a repository is recorded. A nil Recorder records none.
func (r *Recorder) Sampled(repo int) bool { return r != nil && r.sampled[repo/64]>>(repo%64)&1 != 0 }

// Sample returns the recorded repositories. The caller must not change the slice.
func (r *Recorder) Sample() []int { return r.picks }

// Send records that a packet is about to be sent. A repository's packets must be reported in index
// order, from 0.
func (r *Recorder) Send(repo int, index uint32, at time.Duration) {
	if !r.Sampled(repo) || index >= MaxRecorded {
		return
	}
	p := r.repos[repo]
	p.mu.Lock()
	defer p.mu.Unlock()
	for int(index) > len(p.publishes) {
		p.publishes = append(p.publishes, publishCall{open: true}) // not reached: packets arrive in order
	}
	p.publishes = append(p.publishes, publishCall{call: at, open: true})
}

// Receipt records the sequence in a packet's first receipt.
func (r *Recorder) Receipt(repo int, index uint32, number uint64, at time.Duration) {
	if !r.Sampled(repo) || index >= MaxRecorded {
		return
	}
	p := r.repos[repo]
	p.mu.Lock()
	defer p.mu.Unlock()
	if x := &p.publishes[index]; x.open {
		x.number, x.done, x.open = number, at, false
	}
}

// Read records that a read, which lasted from call to done, returned head.
func (r *Recorder) Read(repo int, head uint64, call, done time.Duration) {
	if !r.Sampled(repo) {
		return
	}
	p := r.repos[repo]
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.reads) < MaxRecorded {
		p.reads = append(p.reads, readCall{call, done, head})
	}
}

// Check checks each sampled repository for linearizability. numberOf returns the sequence of a
// packet without a receipt if it was seen elsewhere, and otherwise 0. Repositories that cannot be
// decided within limit, in total, count as unknown.
func (r *Recorder) Check(limit time.Duration, numberOf func(repo int, index uint32) uint64) Result {
	var result Result
	deadline := time.Now().Add(limit)
	for _, i := range r.picks {
		p := r.repos[i]
		p.mu.Lock()
		ops := p.operations(func(index uint32) uint64 { return numberOf(i, index) })
		p.mu.Unlock()
		result.Operations += len(ops)
		result.Repositories++
		switch porcupine.CheckOperationsTimeout(model(), ops, max(time.Until(deadline), time.Millisecond)) {
		case porcupine.Illegal:
			result.NotLinearizable = append(result.NotLinearizable, i)
		case porcupine.Unknown:
			result.Unknown++
		}
	}
	return result
}

// Result is what Check found.
type Result struct {
	// Repositories and Operations count what was checked.
	Repositories, Operations int
	// NotLinearizable holds the indexes of the repositories that failed the check.
	NotLinearizable []int
	// Unknown is the number of repositories whose check timed out.
	Unknown int
}

// String summarizes the result for the user.
func (r Result) String() string {
	s := fmt.Sprintf("histories: %d calls on %d repositories are linearizable", r.Operations, r.Repositories-len(r.NotLinearizable)-r.Unknown)
	if r.Unknown > 0 {
		s += fmt.Sprintf("; the check timed out for %d repositories", r.Unknown)
	}
	return s
}

// modelInput is one call. It uses a sequence's rank among the observed sequences, because the relay
// does not promise sequences without gaps.
type modelInput struct {
	read bool
	rank int
	// For a read, nth is its place among the reads of the same rank, by start time. For a publish,
	// it is the number of reads of the previous rank.
	nth int
}

// modelState is a repository's number of sequenced packets, and the number of reads that have
// returned that count.
type modelState struct{ count, reads int }

// model allows a read only while the counter equals its answer, so all reads of one answer precede
// the next packet. Requiring that explicitly (nth) excludes no valid order and prunes Porcupine's
// search. Without it, one stale answer makes Porcupine try all subsets of the reads. For the same
// reason, reads of one answer are ordered by start time, which never contradicts their end times.
func model() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return modelState{} },
		Step: func(state, in, _ any) (bool, any) {
			c, _ := state.(modelState)
			x, _ := in.(modelInput)
			if x.read {
				return x.rank == c.count && x.nth == c.reads, modelState{c.count, c.reads + 1}
			}
			return x.rank == c.count+1 && x.nth == c.reads, modelState{c.count + 1, 0}
		},
	}
}

// forever is the end time of a call that never returned.
const forever = int64(1) << 62

// operations converts the recorded calls for Porcupine. The caller holds mu.
func (p *repoHistory) operations(numberOf func(uint32) uint64) []porcupine.Operation {
	all := slices.Clone(p.publishes)
	numbers := make([]uint64, 0, len(all))
	for i := range all {
		if all[i].number == 0 {
			all[i].number = numberOf(uint32(i))
		}
		if all[i].number != 0 {
			numbers = append(numbers, all[i].number)
		}
	}
	slices.Sort(numbers)
	// Two packets with one sequence get the same rank. The model then rejects the second, which is
	// the intended violation.
	rankOf := func(number uint64) int {
		at, found := slices.BinarySearch(numbers, number)
		if found {
			at++
		}
		return at
	}
	ops, readsByRank := p.readOperations(numbers, len(all) >= MaxRecorded, rankOf)
	for _, x := range all {
		if x.number == 0 {
			continue // no effect was observed
		}
		end := int64(x.done)
		if x.open {
			end = forever
		}
		rank := rankOf(x.number)
		ops = append(ops, porcupine.Operation{Input: modelInput{rank: rank, nth: readsByRank[rank-1]}, Call: int64(x.call), Return: end})
	}
	return ops
}

// readOperations also returns how many reads there are of each rank.
func (p *repoHistory) readOperations(numbers []uint64, cut bool, rankOf func(uint64) int) (ops []porcupine.Operation, readsByRank map[int]int) {
	reads := slices.Clone(p.reads)
	slices.SortStableFunc(reads, func(a, b readCall) int { return cmp.Compare(a.call, b.call) })
	readsByRank = map[int]int{}
	for _, x := range reads {
		if cut && (len(numbers) == 0 || x.head >= numbers[len(numbers)-1]) {
			continue // the read may reflect packets that were not recorded
		}
		rank := rankOf(x.head)
		ops = append(ops, porcupine.Operation{
			Input: modelInput{read: true, rank: rank, nth: readsByRank[rank]}, Call: int64(x.call), Return: int64(x.done),
		})
		readsByRank[rank]++
	}
	return ops, readsByRank
}
