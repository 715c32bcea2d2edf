package client

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
)

// WithCompression compresses a packet's content with zstd if the content has at least minBytes bytes and
// shrinks by an eighth or more. Packets that already have a ContentEncoding are sent unchanged. The content
// limit of 8 MiB applies after compression. Workers receive the compressed content and call [Delivery.Decoded],
// which refuses to produce more than 64 MiB. So do not publish larger contents unless your workers decode them.
//
// Without this option, the client and the nodes compress with S2, which is transparent to workers. zstd
// saves more space than S2, but takes about three times as long. A content is never compressed twice.
//
// Compression runs in the publishing goroutine. For Go source it takes 5 to 6 µs per KiB on one
// core, and shrinks 4 KiB to 46 % and 256 KiB to 33 % (BenchmarkCompression).
//
// The cluster compares duplicates by the bytes that were sent. So all senders of one packet id must
// compress in the same way, or set Packet.FirstWins.
func WithCompression(minBytes int) Option { return func(c *config) { c.compressFrom = minBytes } }

// newEncoder is not called until a client first compresses a packet, because an encoder takes several MiB. Clients
// share no encoder, because it contains a channel, and tests under testing/synctest cannot share channels.
func newEncoder() (*zstd.Encoder, error) {
	return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithLowerEncoderMem(true))
}

// prepare compresses and validates a packet.
func (c *Client) prepare(p *Packet) (*Packet, error) {
	p, err := c.compressed(p)
	if err != nil {
		return nil, err
	}
	return p, p.check()
}

// compressed returns p, or a copy of p with compressed content.
func (c *Client) compressed(p *Packet) (*Packet, error) {
	if c.cfg.compressFrom == 0 || len(p.Content) < c.cfg.compressFrom || p.ContentEncoding != EncodingIdentity || p.IDByContent {
		return p, nil
	}
	enc, err := c.compressor()
	if err != nil {
		return nil, fmt.Errorf("open compressor: %w", err)
	}
	content := enc.EncodeAll(p.Content, make([]byte, 0, len(p.Content)/2))
	if len(content) > len(p.Content)/8*7 {
		return p, nil
	}
	out := *p
	out.Content, out.ContentEncoding = content, EncodingZstd
	return &out, nil
}

// maxDecoded limits the size of decoded content. Without a limit, a few KiB of compressed zeros
// could exhaust a worker's memory.
const maxDecoded = 8 * maxContent

// decompressor is small until it is used. It is made at the start, outside any synctest bubble.
var decompressor, errDecompressor = zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxDecoded), zstd.WithDecoderConcurrency(0))

// Decode decompresses content. It fails if the result would exceed 64 MiB. With [EncodingIdentity]
// it returns content itself, not a copy.
func Decode(content []byte, encoding ContentEncoding) (decoded []byte, err error) {
	switch encoding {
	case EncodingIdentity:
		return content, nil
	case EncodingGzip:
		decoded, err = gunzip(content)
	case EncodingZstd:
		if err = errDecompressor; err == nil {
			decoded, err = decompressor.DecodeAll(content, nil)
		}
	default:
		err = fmt.Errorf("unknown encoding %d: identity, gzip and zstd are supported", encoding)
	}
	if err != nil {
		return nil, fmt.Errorf("decode content: %w", err)
	}
	return decoded, nil
}

func gunzip(content []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(content))
	if err != nil {
		return nil, err
	}
	decoded, err := io.ReadAll(io.LimitReader(r, maxDecoded+1))
	if err == nil && len(decoded) > maxDecoded {
		err = fmt.Errorf("more than %d bytes", maxDecoded)
	}
	return decoded, err
}

// Decoded returns the decompressed content. See [Decode].
func (d *Delivery) Decoded() ([]byte, error) { return Decode(d.Content, d.ContentEncoding) }
