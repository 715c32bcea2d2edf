package server

import (
	"compress/zlib"
	"context"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/gzip"
)

// gRPC clients may compress their messages, with gzip in all languages and with deflate in most. gRPC unpacks a message before
// anybody else sees it, up to MaxRecvMsgSize, which a few KiB can become. So only maxDecompressions are unpacked at the same time, on all
// connections together; what they become then counts in the intake as if it had arrived so.
const maxDecompressions = 2

// gRPC wants its compressors registered in an init function, for the whole process.
func init() {
	free := make(chan struct{}, maxDecompressions)
	encoding.RegisterCompressor(limitedDecompressor{encoding.GetCompressor(gzip.Name), free})
	encoding.RegisterCompressor(limitedDecompressor{deflate{}, free})
}

// limitedDecompressor is a compressor that waits for its turn before it unpacks a message.
type limitedDecompressor struct {
	encoding.Compressor
	semaphore chan struct{}
}

// Decompress implements encoding.Compressor. gRPC has all of the message by then, reads what is returned at once, and closes it.
func (u limitedDecompressor) Decompress(r io.Reader) (io.Reader, error) {
	u.semaphore <- struct{}{}
	out, err := u.Compressor.Decompress(r)
	if err != nil {
		<-u.semaphore
		return nil, err
	}
	return &decompressingReader{out, u.semaphore}, nil
}

type decompressingReader struct {
	io.Reader
	semaphore chan struct{}
}

// Close ends the turn.
func (u *decompressingReader) Close() error {
	defer func() { <-u.semaphore }()
	if c, ok := u.Reader.(io.Closer); ok {
		return c.Close()
	}
	return nil
}

// deflate is what gRPC calls so: zlib's format, RFC 1950.
type deflate struct{}

func (deflate) Name() string { return "deflate" }

func (deflate) Compress(w io.Writer) (io.WriteCloser, error) { return zlib.NewWriter(w), nil }

func (deflate) Decompress(r io.Reader) (io.Reader, error) { return zlib.NewReader(r) }

// uncompressedUnary and plainStream have answers sent as they are: gRPC would compress each one as its request was, which costs more
// time than a receipt is worth.
func uncompressedUnary(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if err := grpc.SetSendCompressor(ctx, encoding.Identity); err != nil {
		return nil, err
	}
	return handle(ctx, req)
}

func uncompressedStream(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	if err := grpc.SetSendCompressor(stream.Context(), encoding.Identity); err != nil {
		return err
	}
	return handle(srv, stream)
}
