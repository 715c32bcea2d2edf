package rude

// These clients write gRPC's HTTP/2 frames themselves, so that a call can be cut off at any byte. This also leaves
// more CPU for the nodes: a gRPC client would use more CPU to send a flood than the nodes use to refuse it.

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strconv"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
)

// DialHTTP2 connects to a node, over TLS unless config is nil.
func DialHTTP2(ctx context.Context, dialer *net.Dialer, target string, config *tls.Config) (net.Conn, error) {
	if config == nil {
		return dialer.DialContext(ctx, "tcp", target)
	}
	config = config.Clone()
	config.NextProtos = []string{"h2"}
	return (&tls.Dialer{NetDialer: dialer, Config: config}).DialContext(ctx, "tcp", target)
}

// OpeningFrames returns the bytes with which a client starts an HTTP/2 connection.
func OpeningFrames() []byte {
	return appendFrame([]byte(http2.ClientPreface), http2.FrameSettings, 0, 0, nil)
}

// AppendCall appends the HTTP/2 frames of a call that sends one encoded message. Pass the flag http2.FlagDataEndStream
// to close the client's side of the stream, or 0 to keep it open.
func AppendCall(b []byte, stream uint32, headers, message []byte, flags http2.Flags) []byte {
	data := append(binary.BigEndian.AppendUint32(make([]byte, 1, 5), uint32(len(message))), message...)
	b = appendFrame(b, http2.FrameHeaders, http2.FlagHeadersEndHeaders, stream, headers)
	return appendFrame(b, http2.FrameData, flags, stream, data)
}

func appendFrame(b []byte, kind http2.FrameType, flags http2.Flags, stream uint32, payload []byte) []byte {
	b = append(binary.BigEndian.AppendUint32(b, uint32(len(payload))<<8|uint32(kind)), byte(flags))
	return append(binary.BigEndian.AppendUint32(b, stream), payload...)
}

// CallHeaders returns the encoded headers of a call. key may be empty.
func CallHeaders(method, key string) []byte {
	b := encodeHeaders(":method", "POST", ":scheme", "http", ":authority", "localhost", ":path", method,
		"content-type", "application/grpc", "te", "trailers")
	if key == "" {
		return b
	}
	return append(b, encodeHeaders("authorization", "Bearer "+key)...)
}

// encodeHeaders encodes names and values of up to 126 bytes as literals without indexing: RFC 7541.
func encodeHeaders(pairs ...string) (b []byte) {
	for i, text := range pairs {
		if i%2 == 0 {
			b = append(b, 0)
		}
		b = append(append(b, byte(len(text))), text...)
	}
	return b
}

// Conn makes one small call at a time. It has no flow control, so it can transfer at most 64 KiB in each direction.
type Conn struct {
	net.Conn
	in     *http2.Framer
	unsent []byte
	stream uint32 // of the next call
}

// NewConn wraps a connection on which nothing has been sent yet.
func NewConn(conn net.Conn) *Conn {
	const hpackTableBytes = 4096 // HTTP/2's default
	in := http2.NewFramer(nil, bufio.NewReaderSize(conn, 1<<10))
	in.ReadMetaHeaders = hpack.NewDecoder(hpackTableBytes, nil)
	return &Conn{Conn: conn, in: in, unsent: OpeningFrames(), stream: 1}
}

// Call sends one message, and returns the call's status code. See AppendCall for the flags.
func (c *Conn) Call(headers []byte, request proto.Message, flags http2.Flags) (codes.Code, error) {
	message, err := proto.Marshal(request)
	if err != nil {
		return codes.Unknown, err
	}
	frames := AppendCall(c.unsent, c.stream, headers, message, flags)
	c.unsent, c.stream = frames[:0], c.stream+2
	if _, err := c.Write(frames); err != nil {
		return codes.Unknown, err
	}
	return c.awaitStatus()
}

func (c *Conn) awaitStatus() (codes.Code, error) {
	for {
		frame, err := c.in.ReadFrame()
		if err != nil {
			return codes.Unknown, err
		}
		trailers, ok := frame.(*http2.MetaHeadersFrame)
		if !ok || !trailers.StreamEnded() {
			continue
		}
		for _, field := range trailers.Fields {
			if field.Name == "grpc-status" {
				code, err := strconv.ParseUint(field.Value, 10, 32)
				return codes.Code(code), err
			}
		}
		return codes.Unknown, errors.New("a call ended without a status")
	}
}

// SendTruncated connects, sends part of a call, and disconnects.
func SendTruncated(ctx context.Context, addr string, part []byte) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return fmt.Errorf("send truncated call: %w", err)
	}
	_, _ = conn.Write(part) // the node may have hung up first
	_ = conn.Close()
	return nil
}
