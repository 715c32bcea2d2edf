// Package resultcodec compresses the results that workers return. The leader compresses a result
// before it proposes the settlement. Apply never compresses, so replicas of different builds need
// not produce the same bytes.
package resultcodec

import (
	"fmt"

	"github.com/klauspost/compress/zstd"

	"github.com/waystation/waystation/actors/repository"
)

const (
	// MaxBytes is the largest result that a worker may return.
	MaxBytes = 1 << 20
	// CompressAbove is the size in bytes above which a result is compressed. Most results have a few
	// hundred bytes, and there is little to gain from those.
	CompressAbove = 10_000
)

// Compressor compresses results. It is safe for concurrent use.
type Compressor struct{ enc *zstd.Encoder }

// NewCompressor returns a Compressor.
func NewCompressor() (*Compressor, error) {
	enc, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(MaxBytes))
	if err != nil {
		return nil, fmt.Errorf("open compressor: %w", err)
	}
	return &Compressor{enc}, nil
}

// Compress returns data in compressed form if it is long and shrinks. Otherwise it returns data
// itself and false.
func (c *Compressor) Compress(data []byte) (out []byte, compressed bool) {
	if len(data) <= CompressAbove {
		return data, false
	}
	out = c.enc.EncodeAll(data, make([]byte, 0, len(data)/2))
	if len(out) >= len(data) {
		return data, false
	}
	return out, true
}

// Decompressor restores stored results. It is safe for concurrent use.
type Decompressor struct{ dec *zstd.Decoder }

// NewDecompressor returns a Decompressor.
func NewDecompressor() (*Decompressor, error) {
	dec, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(2*MaxBytes))
	if err != nil {
		return nil, fmt.Errorf("open decompressor: %w", err)
	}
	return &Decompressor{dec}, nil
}

// Decompress returns the bytes that the worker sent. They may alias x.Data.
func (d *Decompressor) Decompress(x *repository.Result) ([]byte, error) {
	if !x.Compressed {
		return x.Data, nil
	}
	data, err := d.dec.DecodeAll(x.Data, nil)
	if err != nil {
		return nil, fmt.Errorf("decompress result of packet %d: %w", x.Seq, err)
	}
	return data, nil
}
