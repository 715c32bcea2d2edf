package repository

import "github.com/waystation/waystation/internal/hashtable"

// repoPrefetcher goes through a publish command ahead of Apply, and has what is known of its repositories fetched from memory.
// Where there are very many of them nothing is at hand, and to wait for one thing after the other takes longer than
// all that is done for a packet.
type repoPrefetcher struct {
	m      *Machine // nil: there is no need
	d      decoder
	hashes [2 * prefetchDistance]uint64 // of the repositories that it came to last
	n      int
}

// prefetchDistance is how many repositories lie between two things of one that are fetched, where the first says where
// the second is.
const prefetchDistance = 4

// newRepoPrefetcher returns one that is ahead already. It does nothing where the repositories are in the cache: it goes by what
// was published last.
func (m *Machine) newRepoPrefetcher(body []byte) repoPrefetcher {
	s := repoPrefetcher{d: decoder{b: body}}
	if m.cacheMissing {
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
	case !s.d.more():
		s.push(0)
		return
	}
	repo := s.d.bytes()
	hash := s.m.hashRepo(repo)
	s.m.repos.byName.Prefetch(hashtable.Hash(repo))
	s.m.repos.records.prefetchLocator(hash)
	s.push(hash)
	var p commandPacket
	for n := s.d.uint32(); n > 0 && s.d.err == nil; n-- {
		p.decode(&s.d)
		s.d.prefetchPacket()
	}
}

func (s *repoPrefetcher) push(hash uint64) {
	s.m.repos.records.prefetchSlot(s.hashes[(s.n+prefetchDistance)%len(s.hashes)])
	s.hashes[s.n%len(s.hashes)] = hash
	s.n++
}
