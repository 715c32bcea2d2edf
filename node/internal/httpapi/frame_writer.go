package httpapi

import (
	"encoding/binary"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/codec"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
)

// A frame consists of its type (one byte), the payload's length (four bytes, big-endian), and the payload.
const (
	frameResponse = 0
	frameEnd      = 1
	frameGzip     = 2 // a response that is compressed with gzip
	// frameChunkBytes is how much of a frame is written under one deadline.
	frameChunkBytes = 1 << 20
)

const framesType = "application/x-waystation-frames"

var errStreamBroken = api.Unavailable("the worker has disconnected, or has stopped reading its stream; open a new one", 100*time.Millisecond)

// frameWriter writes a response that consists of frames. It implements api.ResponseSender.
type frameWriter struct {
	w       http.ResponseWriter
	control *http.ResponseController
	buffers *codec.Pool
	gzip    *gzipCodec    // nil unless the worker accepts compressed frames
	grace   time.Duration // the write timeout for each chunk of frameChunkBytes
	begun   bool          // true once the HTTP status is written
}

// Begin implements api.ResponseSender.
func (f *frameWriter) Begin(id string, pulseInterval time.Duration) error {
	if pulseInterval > 0 {
		f.w.Header().Set(headerPrefix+"Pulse-Ms", strconv.FormatInt(pulseInterval.Milliseconds(), 10))
	}
	f.w.Header().Set(headerPrefix+"Stream", id)
	beginStreaming(f.w, framesType)
	f.begun = true
	return f.write(frameResponse, &codec.Raw{}) // send an empty frame, because some proxies delay the headers until the body begins
}

// Send implements api.ResponseSender.
func (f *frameWriter) Send(message any) error {
	switch m := message.(type) {
	case *codec.Raw:
		return f.write(frameResponse, m)
	case proto.Message:
		return f.writeMessage(frameResponse, m)
	}
	return fmt.Errorf("send %T: not a message", message)
}

// end writes the last frame. e is nil if the stream has ended normally.
func (f *frameWriter) end(e *waystationv1.Error) {
	_ = f.writeMessage(frameEnd, e) // the error is ignored, because the connection may already be broken
}

func (f *frameWriter) writeMessage(kind byte, m proto.Message) error {
	b, err := proto.Marshal(m)
	if err != nil {
		return fmt.Errorf("marshal %T: %w", m, err)
	}
	return f.write(kind, &codec.Raw{Bytes: b})
}

// write writes a frame and flushes it. If the payload has several parts, they are joined first, because net/http
// would send each part as a separate chunk, which takes several system calls.
func (f *frameWriter) write(kind byte, payload *codec.Raw) error {
	if payload.Release != nil {
		defer payload.Release()
	}
	body := payload.Bytes
	if len(payload.Parts) > 0 {
		joined := f.join(payload)
		defer f.buffers.Put(joined)
		body = *joined
	}
	if kind == frameResponse && f.gzip != nil && f.gzip.admits(body) {
		buffer := f.buffers.Get(len(body))
		defer f.buffers.Put(buffer)
		if compressed := f.gzip.compress((*buffer)[:0], body); len(compressed) < len(body) {
			kind, body = frameGzip, compressed
		}
	}
	err := f.writeChunk(binary.BigEndian.AppendUint32([]byte{kind}, uint32(len(body))))
	for chunk := range slices.Chunk(body, frameChunkBytes) {
		if err == nil {
			err = f.writeChunk(chunk)
		}
	}
	if err != nil || f.control.Flush() != nil {
		return errStreamBroken
	}
	return nil
}

func (f *frameWriter) writeChunk(b []byte) error {
	_ = f.control.SetWriteDeadline(time.Now().Add(f.grace)) // fails only if the writer has no deadlines
	_, err := f.w.Write(b)
	return err
}

func (f *frameWriter) join(payload *codec.Raw) *[]byte {
	size := len(payload.Bytes)
	for _, part := range payload.Parts {
		size += len(part)
	}
	joined := f.buffers.Get(size)
	at := copy(*joined, payload.Bytes)
	for _, part := range payload.Parts {
		at += copy((*joined)[at:], part)
	}
	return joined
}
