package gossip

import (
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"
)

// randomSource provides random numbers and is safe for concurrent use.
type randomSource struct {
	mu     sync.Mutex
	reader io.Reader
	rng    *rand.Rand // for values that may be predictable
}

func (s *randomSource) seed(r io.Reader) error {
	var b [16]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return fmt.Errorf("draw seed: %w", err)
	}
	s.reader = r
	s.rng = rand.New(rand.NewPCG(binary.BigEndian.Uint64(b[:]), binary.BigEndian.Uint64(b[8:])))
	return nil
}

func (s *randomSource) uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rng.Uint64()
}

// jitter returns a random duration between 0.5 and 1.5 times d.
func (s *randomSource) jitter(d time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return d/2 + time.Duration(s.rng.Int64N(int64(d)+1))
}

func (s *randomSource) fill(b []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, err := io.ReadFull(s.reader, b)
	return err
}
