package rude

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// EncodeCall returns all bytes that a client sends on a new connection to make one gRPC call.
func EncodeCall(method string, message []byte) []byte {
	var headers, out bytes.Buffer
	encoder := hpack.NewEncoder(&headers)
	for _, h := range [][2]string{
		{":method", "POST"},
		{":scheme", "http"},
		{":path", method},
		{":authority", "localhost"},
		{"content-type", "application/grpc"},
		{"te", "trailers"},
	} {
		_ = encoder.WriteField(hpack.HeaderField{Name: h[0], Value: h[1]}) // writing to a buffer cannot fail
	}
	out.WriteString(http2.ClientPreface)
	f := http2.NewFramer(&out, nil)
	framed := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...)
	_ = errors.Join(f.WriteSettings(), f.WriteHeaders(http2.HeadersFrameParam{
		StreamID: 1, BlockFragment: headers.Bytes(), EndHeaders: true,
	}), f.WriteData(1, true, framed))
	return out.Bytes()
}

// SendTruncated connects, sends part of a call, and disconnects.
func SendTruncated(ctx context.Context, addr string, part []byte) error {
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "tcp", addr)
	if err != nil {
		return fmt.Errorf("send truncated call: %w", err)
	}
	_, _ = conn.Write(part) // the node may have hung up first
	_ = conn.Close()
	return nil
}
