// Package zstd replaces github.com/DataDog/zstd in builds from a checkout, because that library's C code takes about a minute to compile.
// This package has Go versions of the functions that Pebble imports. They are not optimized, because a node compresses with Snappy and
// never calls them. docs/internals/releasing.md discusses the alternatives to this package.
package zstd

import "github.com/klauspost/compress/zstd"

// Ctx compresses and decompresses. It has no state.
type Ctx struct{}

// NewCtx returns a Ctx.
func NewCtx() Ctx { return Ctx{} }

// CompressBound returns an upper limit for the compressed size of n bytes.
func CompressBound(n int) int { return n + n/256 + 64 }

// CompressLevel compresses src into dst, which must have room for CompressBound(len(src)) bytes.
func (Ctx) CompressLevel(dst, src []byte, level int) ([]byte, error) {
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.EncoderLevelFromZstd(level)), zstd.WithZeroFrames(true))
	if err != nil {
		return nil, err
	}
	return append(dst[:0], encoder.EncodeAll(src, nil)...), nil
}

// DecompressInto decompresses src into dst, and returns the number of bytes. It fails if dst is too short.
func (Ctx) DecompressInto(dst, src []byte) (int, error) {
	decoder, err := zstd.NewReader(nil, zstd.WithDecodeAllCapLimit(true))
	if err != nil {
		return 0, err
	}
	defer decoder.Close()
	plain, err := decoder.DecodeAll(src, dst[:0:len(dst)])
	return copy(dst, plain), err
}
