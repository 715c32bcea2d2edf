package census

import (
	"sync"
	"time"

	"github.com/waystation/waystation/internal/prefetch"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

const (
	recentSlices = 6
	recentSlice  = time.Minute / recentSlices
	recentWays   = 4
	// A partition has recentSets sets of about 250 bytes. In a cluster with many partitions it has fewer,
	// so that all together have about clusterSets.
	recentSets    = 1 << 11
	minRecentSets = 1 << 6
	clusterSets   = 1 << 15
)

// Recent counts the packets that a partition's repositories got in the last minute, to within ten
// seconds. Its size is fixed. If more repositories are active than it holds, a new one replaces one
// with few packets, so the busiest stay. The zero value is ready, and safe for concurrent use.
type Recent struct {
	// Partitions is n if the partition has one n-th of the repositories. It must be set before the first call.
	Partitions int

	mu       sync.Mutex
	sets     []recentSet             // allocated for the first packet; the length is a power of two
	accepted map[namespace.ID]uint64 // the number of packets accepted since the last call of TakeAccepted
}

func setsPerPartition(partitions int) int {
	n := recentSets
	for n > minRecentSets && n*partitions > clusterSets {
		n /= 2
	}
	return n
}

// recentSet holds the repositories whose hashes select it. The fields that every packet reads come
// first, and share a cache line.
type recentSet struct {
	hashes [recentWays]uint64
	totals [recentWays]uint32
	slice  int64 // the newest slice of time in counts
	counts [recentWays][recentSlices]uint32
	names  [recentWays][]byte
}

// Add counts packets of the repository with this stored name and hash. now is a monotonic time.
func (r *Recent) Add(now time.Duration, hash uint64, repo []byte, packets int) {
	r.AddAll(now, []Accepted{{hash, repo, packets}})
}

// Accepted is the arguments of Add for one repository.
type Accepted struct {
	Hash    uint64
	Repo    []byte
	Packets int
}

// setPrefetchDistance is how many repositories ahead AddAll prefetches.
const setPrefetchDistance = 6

// AddAll is Add for the repositories of an entry. It locks once, because each unlock waits for the
// cache misses of the writes before it. It keeps no slice.
func (r *Recent) AddAll(now time.Duration, list []Accepted) {
	if len(list) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sets == nil {
		r.sets, r.accepted = make([]recentSet, setsPerPartition(r.Partitions)), map[namespace.ID]uint64{}
	}
	ns, inNamespace := namespace.Of(list[0].Repo), 0
	for i, x := range list {
		if next := i + setPrefetchDistance; next < len(list) {
			prefetch.Object(r.setOf(list[next].Hash))
		}
		r.setOf(x.Hash).add(now, x.Hash, x.Repo, x.Packets)
		if id := namespace.Of(x.Repo); id != ns {
			r.accepted[ns] += uint64(inNamespace)
			ns, inNamespace = id, 0
		}
		inNamespace += x.Packets
	}
	r.accepted[ns] += uint64(inNamespace)
}

// Release frees the memory of a partition that gets no more packets. TakeAccepted still returns the last ones.
func (r *Recent) Release() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sets = nil
}

// TakeAccepted counts exactly how many packets each namespace has accepted since the previous call. It adds the counts to `sum`.
func (r *Recent) TakeAccepted(sum map[namespace.ID]uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for ns, n := range r.accepted {
		sum[ns] += n
	}
	clear(r.accepted)
}

func (s *recentSet) add(now time.Duration, hash uint64, repo []byte, packets int) {
	s.advance(now)
	way := s.wayOf(hash)
	if s.hashes[way] != hash || s.totals[way] == 0 {
		s.hashes[way], s.totals[way], s.counts[way] = hash, 0, [recentSlices]uint32{}
		s.names[way] = append(s.names[way][:0], repo...)
	}
	s.counts[way][s.slice%recentSlices] += uint32(packets)
	s.totals[way] += uint32(packets)
}

func (r *Recent) setOf(hash uint64) *recentSet {
	return &r.sets[hash&uint64(len(r.sets)-1)] // the high bits select the partition
}

// advance drops the counts that are older than a minute.
func (s *recentSet) advance(now time.Duration) {
	slice := int64(now / recentSlice)
	for at := max(s.slice, slice-recentSlices) + 1; at <= slice; at++ {
		for way := range recentWays {
			s.totals[way] -= s.counts[way][at%recentSlices]
			s.counts[way][at%recentSlices] = 0
		}
	}
	s.slice = max(s.slice, slice)
}

// wayOf returns the way that holds hash, or else the one with the fewest packets.
func (s *recentSet) wayOf(hash uint64) (way int) {
	for i := range recentWays {
		if s.hashes[i] == hash {
			return i
		}
		if s.totals[i] < s.totals[way] {
			way = i
		}
	}
	return way
}

// Counts returns the packets of the last minute, by the repositories' stored names.
func (r *Recent) Counts(now time.Duration) map[string]uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	counts := map[string]uint64{}
	for i := range r.sets {
		s := &r.sets[i]
		s.advance(now)
		for way, n := range s.totals {
			if n > 0 {
				counts[string(s.names[way])] = uint64(n)
			}
		}
	}
	return counts
}
