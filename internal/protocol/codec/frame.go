package codec

import (
	"errors"
	"sync/atomic"
	"unsafe"

	"google.golang.org/grpc/mem"

	"github.com/waystation/waystation/internal/protocol/wire"
)

var errFrameInUse = errors.New("unmarshal frame: the previous frame was not freed")

// PublishFrame receives one PublishStreamRequest in ServerStream.RecvMsg. Use a new one for each
// frame, because it is passed on together with its packets. A PublishRequest is encoded like a
// frame of one packet, and can be received in the same way.
type PublishFrame struct {
	// Packets alias the frame's buffer. They must not be used after Free.
	Packets []wire.Packet

	decodeErr *wire.FieldError
	buffers   atomic.Pointer[frameBuffers]
}

// frameBuffers is the pooled memory of a frame.
type frameBuffers struct {
	pool     *Pool
	buf      *[]byte
	packets  *[]wire.Packet
	unpacked *[]byte // the buffer for decompressed packets; nil if no packet was packed
}

// Bytes returns how much memory the frame holds, for charging to a budget. It includes the packet
// views, which dominate when packets are small. After Free it returns 0.
func (f *PublishFrame) Bytes() int {
	h := f.buffers.Load()
	if h == nil {
		return 0
	}
	n := cap(*h.buf) + len(*h.packets)*int(unsafe.Sizeof(wire.Packet{}))
	if h.unpacked != nil {
		n += cap(*h.unpacked)
	}
	return n
}

// Unpack decompresses the compressed packets of the frame, within the given limits. Call it at most once, before the frame is
// passed on. Until Unpack has run, the compressed packets are marked as malformed.
func (f *PublishFrame) Unpack(limits *wire.Limits) {
	h := f.buffers.Load()
	limits.UnpackFrame(f.Packets, func(size int) []byte {
		h.unpacked = h.pool.Get(size)
		return *h.unpacked
	})
}

// Raw returns the encoded frame. It must not be used after Free.
func (f *PublishFrame) Raw() []byte {
	if h := f.buffers.Load(); h != nil {
		return *h.buf
	}
	return nil
}

// Free returns the frame's memory to the pool. It may be called from any goroutine, and more than
// once. The packets must not be used after the first call.
func (f *PublishFrame) Free() {
	h := f.buffers.Swap(nil)
	if h == nil {
		return
	}
	f.Packets = nil
	h.pool.putPackets(h.packets)
	h.pool.Put(h.buf)
	if h.unpacked != nil {
		h.pool.Put(h.unpacked)
	}
}

// unmarshalFrame copies the frame into one buffer. gRPC delivers a frame in pieces of 16 KiB, and
// even a frame in one piece shares its buffer with other messages. Keeping that buffer would pin up
// to 16 KiB for a packet of a few bytes.
func (c *Codec) unmarshalFrame(data mem.BufferSlice, f *PublishFrame) error {
	if f.buffers.Load() != nil {
		return errFrameInUse
	}
	buf := c.pool.Get(data.Len())
	data.CopyTo(*buf)
	if err := c.ParseFrame(buf, f); err != nil && (!c.deferErrors || !errors.As(err, &f.decodeErr)) {
		return err
	}
	return nil
}

// ParseFrame parses a buffer in place into a new frame. It takes ownership of the buffer, which must be from the
// codec's pool. If parsing fails, it frees the frame and returns a *wire.FieldError.
func (c *Codec) ParseFrame(buf *[]byte, f *PublishFrame) error {
	h := &frameBuffers{pool: c.pool, buf: buf, packets: c.pool.getPackets()}
	packets, err := c.limits.WalkFrame(*h.buf, (*h.packets)[:0])
	*h.packets = packets
	f.buffers.Store(h)
	f.Packets, f.decodeErr = packets, nil
	if err != nil {
		f.Free()
	}
	return err
}
