package httpapi

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/node/internal/access"
)

const (
	protobufType = "application/x-protobuf"
	routesHeader = headerPrefix + "Routes"
	// memoryWait is how long a protobuf request waits for memory. The wait imitates gRPC's flow control.
	memoryWait = time.Second
	// smallBodyBytes is the largest protobuf body that bypasses the memory budget. Without this exception, publishers could delay a
	// worker's renewals. The connection limit keeps down the total size of these bodies.
	smallBodyBytes = 16 << 10
)

func isProtobuf(r *http.Request) bool {
	values := r.Header["Content-Type"]
	return len(values) == 1 && values[0] == protobufType || slices.Equal(mediaTypes(values), []string{protobufType})
}

// readProtobuf reads a body in protobuf. If err is nil, the caller owns body, which is from the pool h.calls.Buffers,
// and must call release exactly once, to return the bytes to the budget.
func (h *Handler) readProtobuf(w http.ResponseWriter, r *http.Request, field string) (body *[]byte, release func(), err error) {
	if r.Header["Content-Encoding"] != nil {
		return nil, nil, refuse.Invalid("Content-Encoding", "is not supported here: a body in protobuf may only have gzip, and only at /v1/packets; the field content_encoding says how a packet's content is compressed")
	}
	return h.readEncodedProtobuf(w, r, field)
}

// readFrame is like readProtobuf, but also accepts a body that is compressed with gzip.
func (h *Handler) readFrame(w http.ResponseWriter, r *http.Request) (body *[]byte, release func(), err error) {
	if encoding := r.Header["Content-Encoding"]; len(encoding) != 1 || !strings.EqualFold(encoding[0], "gzip") {
		return h.readProtobuf(w, r, "packets")
	}
	compressed, release, err := h.readEncodedProtobuf(w, r, "packets")
	if err != nil {
		return nil, nil, err
	}
	defer h.calls.Buffers().Put(compressed)
	err = h.gzip.expand(*compressed, h.protobufLimit(), "packets", func(size int) []byte {
		body = h.calls.Buffers().Get(size)
		return *body
	})
	if err != nil {
		release()
		return nil, nil, err
	}
	return body, release, nil
}

// protobufLimit is twice the largest valid message, so that an oversized packet is refused individually instead of failing the whole request.
func (h *Handler) protobufLimit() int64 { return 2 * int64(h.calls.Limits().MessageBytes()) }

// readEncodedProtobuf is like readProtobuf, but ignores Content-Encoding.
func (h *Handler) readEncodedProtobuf(w http.ResponseWriter, r *http.Request, field string) (body *[]byte, release func(), err error) {
	if !isProtobuf(r) && r.Header.Get("Content-Type") != "application/octet-stream" { // some generated clients can send only this binary type
		return nil, nil, refuse.Invalid("Content-Type", "must be "+protobufType+": this call has no JSON form")
	}
	limit, size := h.protobufLimit(), r.ContentLength
	switch release = func() {}; {
	case size > limit:
		err = bodyTooLarge(field, limit)
	case size < 0:
		limit /= 2
		release, err = h.reserveBodyUntil(access.FromContext(r.Context()), limit, time.Now().Add(memoryWait))
	case size > smallBodyBytes:
		release, err = h.reserveBodyUntil(access.FromContext(r.Context()), size, time.Now().Add(memoryWait))
	}
	if err != nil {
		return nil, nil, err
	}
	body = h.calls.Buffers().Get(int(size + 1))
	if *body, err = h.readReserved(w, r, (*body)[:0], limit, field); err != nil {
		release()
		return nil, nil, err
	}
	return body, release, nil
}

// publishFrame publishes a PublishStreamRequest. Its packets are not decoded.
func (h *Handler) publishFrame(w http.ResponseWriter, r *http.Request) (err error) {
	var withRoutes bool
	if value := r.Header.Get(routesHeader); value != "" {
		if withRoutes, err = parseBool(routesHeader, value); err != nil {
			return err
		}
	}
	body, release, err := h.readFrame(w, r)
	if err != nil {
		return err
	}
	if err := h.applyKeyToFrame(r.Header, body); err != nil {
		h.calls.Buffers().Put(body)
		release()
		return err
	}
	call, err := h.calls.OfferFrame(r.Context(), body)
	release() // from here on, the frame counts against the relay's budget instead
	if err != nil {
		return err
	}
	response, err := call.Response(r.Context(), withRoutes)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", protobufType)
	h.writeBody(w, http.StatusOK, response)
	return nil
}
