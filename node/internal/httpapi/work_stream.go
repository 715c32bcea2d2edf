package httpapi

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/codec"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/access/edge"
	"github.com/waystation/waystation/node/internal/api"
)

// work opens a worker's stream over HTTP, and writes the responses until it ends. The worker's further messages arrive as separate requests.
func (h *Handler) work(w http.ResponseWriter, r *http.Request, p requestParams) error {
	first, err := h.readOpen(w, r, p.name)
	if err != nil {
		return err
	}
	ctx := r.Context()
	local, _ := ctx.Value(http.LocalAddrContextKey).(net.Addr)
	defer edge.Of(local).CloseWhenLost()()
	stall := time.Duration(first.GetOpen().GetStallMs()) * time.Millisecond // extends the write timeout, because a stalled worker does not read
	out := &frameWriter{w: w, control: http.NewResponseController(w), buffers: h.calls.Buffers(), grace: h.writeGracePeriod + stall}
	if acceptsGzipFrames(r) {
		out.gzip = h.gzip
	}
	if err = h.calls.ServeWork(ctx, first, out); !out.begun {
		return err
	}
	out.end(h.streamEnd(ctx, err))
	return nil
}

func (h *Handler) readOpen(w http.ResponseWriter, r *http.Request, group string) (*waystationv1.WorkRequest, error) {
	body, release, err := h.readProtobuf(w, r, "body")
	if err != nil {
		return nil, err
	}
	defer release()
	defer h.calls.Buffers().Put(body)
	first := new(waystationv1.WorkRequest)
	if err := codec.Decode(*body, first); err != nil {
		return nil, err
	}
	if o := first.GetOpen(); o != nil {
		if o.Group = cmp.Or(o.GetGroup(), group); o.GetGroup() != group {
			return nil, refuse.Invalid("open.group", strconv.Quote(o.GetGroup())+" is not the path's "+strconv.Quote(group)+": leave it out")
		}
	}
	return first, nil
}

// streamEnd returns the error for a stream's last frame, or nil if the stream has ended normally.
func (h *Handler) streamEnd(ctx context.Context, err error) *waystationv1.Error {
	if err == nil {
		return nil
	}
	e := cmp.Or(api.ErrorInNamespace(ctx, err), api.ErrorOf(cmp.Or(access.FromContext(ctx).Err(), err)))
	h.logInternal(e)
	return api.ErrorProto(e)
}

// sendToStream passes a worker's request to its stream.
func (h *Handler) sendToStream(w http.ResponseWriter, r *http.Request, p requestParams) error {
	body, release, err := h.readProtobuf(w, r, "body")
	if err != nil {
		return err
	}
	defer release()
	defer h.calls.Buffers().Put(body)
	return h.passToStream(w, r, &peerv1.SendToStreamRequest{Stream: p.name, Request: *body})
}

// closeStream ends the worker's side of a stream.
func (h *Handler) closeStream(w http.ResponseWriter, r *http.Request, p requestParams) error {
	return h.passToStream(w, r, &peerv1.SendToStreamRequest{Stream: p.name, Close: true})
}

func (h *Handler) passToStream(w http.ResponseWriter, r *http.Request, q *peerv1.SendToStreamRequest) error {
	err := h.calls.Streams().Send(r.Context(), q)
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}
