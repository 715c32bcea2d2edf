package codec

import (
	"math/bits"
	"sync"

	"google.golang.org/grpc/mem"

	"github.com/waystation/waystation/internal/protocol/wire"
)

const (
	// Size classes run from 1 KiB to 4 MiB, four per doubling, so a buffer is at most a quarter
	// larger than needed. gRPC's own pool has no class between 32 KiB and 1 MiB, where most frames
	// are, and it zeroes its buffers. Buffers above 4 MiB hold single packets; they are rare, and
	// too large to keep idle.
	minClassBits = 10
	maxClassBits = 22
	stepBits     = 2
	classes      = (maxClassBits-minClassBits)<<stepBits + 1
)

var _ mem.BufferPool = (*Pool)(nil)

// Pool recycles the buffers of frames and messages. It is safe for concurrent use. The garbage
// collector frees idle buffers.
type Pool struct {
	poison  bool
	buffers [classes]sync.Pool // of *[]byte, by capacity
	packets sync.Pool          // of *[]wire.Packet
}

// NewPool returns an empty pool.
func NewPool() *Pool { return &Pool{} }

// NewPoisonedPool returns a pool for tests. It overwrites each returned buffer, so that a use after
// free shows at once.
func NewPoisonedPool() *Pool { return &Pool{poison: true} }

// Get returns a buffer of the given length. Its bytes are arbitrary.
func (p *Pool) Get(length int) *[]byte {
	class, size := classOf(length)
	if class >= classes {
		return new(make([]byte, length))
	}
	if b, ok := p.buffers[class].Get().(*[]byte); ok {
		*b = (*b)[:length]
		return b
	}
	return new(make([]byte, length, size))
}

// Put recycles a buffer from Get. The buffer must not be used afterwards.
func (p *Pool) Put(b *[]byte) {
	full := (*b)[:cap(*b)]
	if p.poison {
		for i := range full {
			full[i] = 0xdb
		}
	}
	if class, size := classOf(len(full)); class < classes && size == len(full) {
		*b = full
		p.buffers[class].Put(b)
	}
}

// classOf returns the smallest class that holds n bytes, and its size. If n is too large for every
// class, class is at least classes.
func classOf(n int) (class, size int) {
	if n <= 1<<minClassBits {
		return 0, 1 << minClassBits
	}
	// n lies above the power of two 1<<e and is rounded up to a multiple of step.
	e := bits.Len(uint(n-1)) - 1
	step := 1 << (e - stepBits)
	size = (n + step - 1) &^ (step - 1)
	return (e-minClassBits)<<stepBits + (size-1<<e)/step, size
}

// maxIdlePackets is the largest capacity of a packet slice that is recycled.
const maxIdlePackets = 1024

func (p *Pool) getPackets() *[]wire.Packet {
	if s, ok := p.packets.Get().(*[]wire.Packet); ok {
		return s
	}
	return new([]wire.Packet)
}

func (p *Pool) putPackets(s *[]wire.Packet) {
	if cap(*s) > maxIdlePackets {
		return
	}
	clear(*s) // stale views would keep the frame's buffer alive
	*s = (*s)[:0]
	p.packets.Put(s)
}
