package workload

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
)

// Synthetic is a stream of incompressible packets of one size, over
// repositories that are drawn uniformly.
type Synthetic struct {
	repos []string
	size  int
	fill  *rand.ChaCha8
	rng   *rand.PCG
}

// NewSynthetic returns a stream of packets of size bytes over that many repositories.
func NewSynthetic(repos, size int, seed uint64) *Synthetic {
	s := &Synthetic{size: size, rng: rand.NewPCG(seed, 1)}
	s.repos = make([]string, repos)
	for i := range s.repos {
		s.repos[i] = fmt.Sprintf("repo-%06d", i)
	}
	var key [32]byte
	binary.BigEndian.PutUint64(key[:], seed)
	s.fill = rand.NewChaCha8(key)
	return s
}

// Repos implements Stream.
func (s *Synthetic) Repos() []string { return s.repos }

// Next returns the next packet and never fails. It reuses the bytes of a buf that it filled
// earlier. With thousands of buffers in rotation nothing repeats within a compressor's window, and
// generating new bytes would cost more than everything else.
func (s *Synthetic) Next(buf []byte) (Packet, error) {
	repo := int(scale(uint32(s.rng.Uint64()), uint32(len(s.repos))))
	if len(buf) == s.size && s.size >= MarkSize {
		return Packet{Repo: repo, Content: buf, Writable: true}, nil
	}
	buf = make([]byte, s.size)
	_, _ = s.fill.Read(buf) // never fails
	if s.size < MarkSize {
		return Packet{Repo: repo, Content: buf, Sum: Sum(buf)}, nil
	}
	Mark{}.Stamp(buf)
	return Packet{Repo: repo, Content: buf, Writable: true}, nil
}

// scale maps a random 32-bit number onto 0 to n-1.
func scale(random, n uint32) uint32 { return uint32(uint64(random) * uint64(n) >> 32) }
