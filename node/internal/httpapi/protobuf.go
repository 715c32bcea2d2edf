package httpapi

import (
	"net/http"
	"slices"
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
	switch {
	case !isProtobuf(r) && r.Header.Get("Content-Type") != "application/octet-stream": // some generated clients can send only this binary type
		return nil, nil, refuse.Invalid("Content-Type", "must be "+protobufType+": this call has no JSON form")
	case r.Header["Content-Encoding"] != nil:
		return nil, nil, refuse.Invalid("Content-Encoding", "is not supported for a body in protobuf; the field content_encoding says how a packet's content is compressed")
	}
	// The limit is twice the largest valid message. An oversized packet then gets its own error, and does not make the whole request fail.
	limit, size := 2*int64(h.calls.Limits().MessageBytes()), r.ContentLength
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
	body, release, err := h.readProtobuf(w, r, "packets")
	if err != nil {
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
