package repository

import (
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/hashtable"
)

// repoPrefetcher reads a publish command a few repositories ahead of Apply, and prefetches their
// slots in the record cache. With very many repositories these are not in the CPU caches, and the
// chain of cache misses takes longer than all other work for a packet.
type repoPrefetcher struct {
	m      *Machine // nil: prefetching is off
	d      decode.Decoder
	hashes [2 * prefetchDistance]uint64 // ring buffer of the last repositories read
	n      int
}

// prefetchDistance is the number of repositories between the two prefetch stages: first the
// locator, then the slot that it points to.
const prefetchDistance = 4

// newRepoPrefetcher returns a prefetcher that is already ahead. It is off unless the previous
// publish command missed the repository cache.
func (m *Machine) newRepoPrefetcher(body []byte) repoPrefetcher {
	s := repoPrefetcher{d: decode.New(body)}
	if m.repoCacheThrashing {
		s.m = m
	}
	for range 2 * prefetchDistance {
		s.step()
	}
	return s
}

func (s *repoPrefetcher) step() {
	switch {
	case s.m == nil:
		return
	case !s.d.More():
		s.push(0)
		return
	}
	repo := s.d.Bytes()
	hash := s.m.state.HashRepo(repo)
	s.m.state.Repos.ByName.Prefetch(hashtable.Hash(repo))
	s.m.state.Repos.Records.PrefetchLocator(hash)
	s.push(hash)
	var p commandPacket
	for n := s.d.Little32(); n > 0 && s.d.Err() == nil; n-- {
		p.decode(&s.d)
		prefetchPacket(&s.d)
	}
}

func (s *repoPrefetcher) push(hash uint64) {
	s.m.state.Repos.Records.PrefetchSlot(s.hashes[(s.n+prefetchDistance)%len(s.hashes)])
	s.hashes[s.n%len(s.hashes)] = hash
	s.n++
}
