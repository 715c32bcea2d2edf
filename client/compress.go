package client

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// WithCompression has the content of packets that have at least so many bytes compressed with zstd, where that makes it
// shorter by an eighth or more. The limit of 8 MiB is for what is sent. Packets with a ContentEncoding of their own stay as
// they are. Workers get the content as it was sent: see Decode.
//
// In the goroutine that publishes, Go source costs 5 to 6 µs a KiB on one core and shrinks to 46 % in contents of 4 KiB, to
// 33 % in those of 256 KiB (BenchmarkCompression). The relay compares the content of two packets with the same id as it was sent, so that one
// that was compressed and one that was not show as Receipt.ContentDiffers.
func WithCompression(minBytes int) Option { return func(c *config) { c.compressFrom = minBytes } }

// compressor is shared by all clients of the process, as it has some MiB.
var compressor = sync.OnceValues(func() (*zstd.Encoder, error) {
	return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithLowerEncoderMem(true))
})

// prepare returns the packet as it is to be sent, or what is wrong with it.
func (c *Client) prepare(p *Packet) (*Packet, error) {
	p, err := c.compressed(p)
	if err != nil {
		return nil, err
	}
	return p, p.check()
}

// compressed returns the packet itself, or a copy with its content compressed.
func (c *Client) compressed(p *Packet) (*Packet, error) {
	if c.cfg.compressFrom == 0 || len(p.Content) < c.cfg.compressFrom || p.ContentEncoding != EncodingIdentity {
		return p, nil
	}
	enc, err := compressor()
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

// maxDecoded bounds what a content may have once it is decoded: eight times what it may have before. A few KiB of zeros
// could otherwise take all of a worker's memory.
const maxDecoded = 8 * maxContent

var decompressor = sync.OnceValues(func() (*zstd.Decoder, error) {
	return zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxDecoded), zstd.WithDecoderConcurrency(0))
})

// Decode returns a content as it was before it was encoded, 64 MiB at most; one that was not encoded is returned itself.
func Decode(content []byte, encoding ContentEncoding) (decoded []byte, err error) {
	switch encoding {
	case EncodingIdentity:
		return content, nil
	case EncodingGzip:
		decoded, err = gunzip(content)
	case EncodingZstd:
		var dec *zstd.Decoder
		if dec, err = decompressor(); err == nil {
			decoded, err = dec.DecodeAll(content, nil)
		}
	default:
		err = fmt.Errorf("encoding %d is none of identity, gzip, zstd", encoding)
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

// Decoded returns the content as it was before it was encoded: see Decode.
func (d *Delivery) Decoded() ([]byte, error) { return Decode(d.Content, d.ContentEncoding) }
