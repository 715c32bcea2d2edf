// Package codec is the gRPC codec of the server and the client. It leaves the most frequent messages as bytes, and encodes all other
// messages with protobuf. Start with codec.go.
//
//   - A server receives a frame (a batch of packets) as a *PublishFrame. The packets point into one buffer. Free returns it to a pool.
//   - A *Raw sends or receives the encoded bytes of any message.
//   - Any other value must be a proto.Message.
//   - A FrameSender compresses the packets of a frame, if the receiver accepts compression: see packing.go.
//
// If a codec cannot decode a request, grpc-go returns INTERNAL before any handler runs. But Waystation promises INVALID_ARGUMENT with the
// field's name, especially for invalid UTF-8. So the server's codec never fails. Instead it clears the message, and stores the error in
// the message. A server that uses NewServer must call DecodeError on each request. Otherwise a malformed request would look empty.
//
// Install the codec with grpc.ForceServerCodecV2 or grpc.ForceCodecV2. Its name is "proto", because the wire format is plain protobuf.
package codec

import (
	"fmt"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/wire"
)

// Name is the content subtype: the codec is protobuf on the wire.
const Name = "proto"

var _ encoding.CodecV2 = (*Codec)(nil)

// Codec implements encoding.CodecV2. It is safe for concurrent use.
type Codec struct {
	pool        *Pool
	limits      wire.Limits
	deferErrors bool // store decoding errors in the message, for DecodeError
}

// NewServer returns a codec that stores decoding errors in the message, for DecodeError. Frames
// that exceed limits are reported in the same way. Several codecs may share one pool.
func NewServer(pool *Pool, limits wire.Limits) *Codec {
	return &Codec{pool: pool, limits: limits, deferErrors: true}
}

// NewClient returns a codec that returns decoding errors directly, as gRPC's own codec does.
func NewClient(pool *Pool) *Codec {
	return &Codec{pool: pool, limits: wire.DefaultLimits()}
}

// Name returns Name.
func (c *Codec) Name() string { return Name }

// Marshal implements encoding.CodecV2 for *Raw and proto.Message.
func (c *Codec) Marshal(v any) (mem.BufferSlice, error) {
	switch m := v.(type) {
	case *Raw:
		return m.buffers(), nil
	case proto.Message:
		return c.marshalProto(m)
	}
	return nil, fmt.Errorf("marshal %T: not a message", v)
}

func (c *Codec) marshalProto(m proto.Message) (mem.BufferSlice, error) {
	// proto.Size caches the size in m, and Marshal reuses it.
	size := proto.Size(m)
	opts := proto.MarshalOptions{UseCachedSize: true}
	if mem.IsBelowBufferPoolingThreshold(size) {
		b, err := opts.Marshal(m)
		if err != nil {
			return nil, fmt.Errorf("marshal %T: %w", m, err)
		}
		return mem.BufferSlice{mem.SliceBuffer(b)}, nil
	}
	buf := c.pool.Get(size)
	b, err := opts.MarshalAppend((*buf)[:0], m)
	if err != nil {
		c.pool.Put(buf)
		return nil, fmt.Errorf("marshal %T: %w", m, err)
	}
	*buf = b
	return mem.BufferSlice{mem.NewBuffer(buf, c.pool)}, nil
}

// Unmarshal implements encoding.CodecV2 for *PublishFrame, *Raw and proto.Message.
func (c *Codec) Unmarshal(data mem.BufferSlice, v any) error {
	switch m := v.(type) {
	case *PublishFrame:
		return c.unmarshalFrame(data, m)
	case *Raw:
		m.fill(data)
		return nil
	case proto.Message:
		return c.unmarshalProto(data, m)
	}
	return fmt.Errorf("unmarshal %T: not a message", v)
}

func (c *Codec) unmarshalProto(data mem.BufferSlice, m proto.Message) error {
	buf := data.MaterializeToBuffer(c.pool)
	defer buf.Free()
	if c.deferErrors {
		if fault := tooManyElements(m, buf.ReadOnlyData()); fault != nil {
			storeDecodeError(m, fault)
			return nil
		}
	}
	err := unmarshal(buf.ReadOnlyData(), m)
	switch {
	case err == nil:
		return nil
	case c.deferErrors:
		storeDecodeError(m, locateError(m, buf.ReadOnlyData()))
		return nil
	}
	return fmt.Errorf("unmarshal %T: %w", m, err)
}
