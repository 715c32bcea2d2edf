package httpapi

import (
	"net/http"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/apijson"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
)

// serveCall is the generic handler for the routes in waystation.proto. The other handlers in this file serve routes that need special code.
func (h *Handler) serveCall(w http.ResponseWriter, r *http.Request, p requestParams) error {
	request, response, err := h.invoke(w, r, p)
	if err == nil {
		h.writeResponse(w, request, response)
	}
	return err
}

// invoke reads a route's request, and makes its call.
func (h *Handler) invoke(w http.ResponseWriter, r *http.Request, p requestParams) (request, response proto.Message, err error) {
	response, err = h.calls.Invoke(r.Context(), p.route.Call, func(into proto.Message) error {
		request = into
		return h.readRequest(w, r, p, into)
	})
	return request, response, err
}

// writeResponse writes a call's response. The request may be nil if the response repeats none of the request's fields.
func (h *Handler) writeResponse(w http.ResponseWriter, request, response proto.Message) {
	status := http.StatusOK
	if isUnfinished(response) {
		status = http.StatusAccepted
	}
	h.writeMessage(w, status, apijson.Options{Request: request}, response)
}

// isUnfinished reports whether a response describes an operation that is still in progress. Some routes then answer with status 202.
func isUnfinished(response proto.Message) bool {
	switch x := response.(type) {
	case *waystationv1.ErasePacketResponse:
		return !x.GetErased()
	case *waystationv1.RevokeKeyResponse:
		return len(x.GetUnconfirmed()) > 0
	case interface {
		GetResult() *waystationv1.PacketResult
	}:
		return x.GetResult().GetState() == "pending"
	}
	return false
}

// jsonCopies is how many copies of a packet are in memory while it is encoded as JSON.
const jsonCopies = 4

// readStored serves LookupPacket and ReadPackets. Their responses are charged to a memory budget until they are sent.
func (h *Handler) readStored(w http.ResponseWriter, r *http.Request, p requestParams) error {
	var request, response proto.Message = &waystationv1.ReadPacketsRequest{}, &waystationv1.ReadPacketsResponse{}
	if p.packet != "" {
		request, response = &waystationv1.LookupPacketRequest{}, &waystationv1.LookupPacketResponse{}
	}
	if err := p.readURL(request); err != nil {
		return err
	}
	raw, err := h.calls.ReadStored(r.Context(), request, jsonCopies)
	if err != nil {
		return err
	}
	defer raw.Release()
	if err := proto.Unmarshal(raw.Bytes, response); err != nil {
		return err
	}
	h.writeResponse(w, request, response)
	return nil
}

// errTooLate is only for HTTP: over gRPC, a cancel that changes nothing is no error.
var errTooLate = &refuse.Refusal{
	Code:    api.CodeTooLate,
	Message: "the packet waits for no group: it is done, or a dead letter; erase=true removes what is left of it",
}

var errTooLateInGroup = &refuse.Refusal{
	Code:    api.CodeTooLate,
	Message: "the packet does not wait for this group: it is finished there, or the group does not take it",
}

// erase refuses the URL parameter "group", because a caller might wrongly expect it to limit the erase to one group.
func (h *Handler) erase(w http.ResponseWriter, r *http.Request, p requestParams) error {
	if p.query.Has("group") {
		return refuse.Invalid("group", "is only for a cancel, because an erase removes the packet from all groups: leave out group or erase")
	}
	if p.query.Has("chain") {
		return refuse.Invalid("chain", "is only for a cancel: erase each step by its sequence")
	}
	return h.serveCall(w, r, p)
}

// cancel responds with 409 if the packet was no longer waiting, because some scripts check only the status. An erase uses the same
// path, with ?erase=true. A path ending in /erase would be ambiguous, because repository names contain slashes.
func (h *Handler) cancel(w http.ResponseWriter, r *http.Request, p requestParams) error {
	if _, err := parseBool("erase", p.query.Get("erase")); err != nil && p.query.Has("erase") {
		return err
	}
	for _, name := range []string{"wait_ms", "forgotten"} {
		if p.query.Has(name) {
			return refuse.Invalid(name, "is only for an erase: add erase=true, or leave it out")
		}
	}
	refusal := errTooLate
	if p.query.Has("group") {
		if refusal = errTooLateInGroup; p.query.Get("group") == "" { // an empty value probably comes from an unset variable in a script
			return refuse.Invalid("group", "is empty: name a group, or leave the parameter out to cancel the packet in all groups")
		}
	}
	request, response, err := h.invoke(w, r, p)
	switch x, _ := response.(*waystationv1.CancelPacketResponse); {
	case err != nil:
	case x.GetCancelled():
		h.writeResponse(w, request, x)
	default:
		h.writeMessage(w, api.HTTPStatus(refusal), apijson.Options{Request: request, Error: api.ErrorProto(refusal)}, x)
	}
	return err
}

func (h *Handler) group(w http.ResponseWriter, r *http.Request, p requestParams) error {
	g, err := h.calls.VisibleGroup(r.Context(), p.name, false)
	if err == nil {
		h.writeResponse(w, nil, g)
	}
	return err
}

func (h *Handler) schedule(w http.ResponseWriter, r *http.Request, p requestParams) error {
	_, response, err := h.invoke(w, r, p)
	if list, _ := response.(*waystationv1.ListSchedulesResponse); err == nil {
		h.writeResponse(w, nil, list.GetSchedules()[0])
	}
	return err
}

func (h *Handler) sharedLimit(w http.ResponseWriter, r *http.Request, p requestParams) error {
	_, response, err := h.invoke(w, r, p)
	if list, _ := response.(*waystationv1.ListSharedLimitsResponse); err == nil {
		h.writeResponse(w, nil, list.GetLimits()[0])
	}
	return err
}

func (h *Handler) redrive(w http.ResponseWriter, r *http.Request, p requestParams) error {
	q, err := h.readDeadLetterSelection(w, r, p, nil)
	if err != nil {
		return err
	}
	response, err := h.calls.RedriveDeadLetters(r.Context(), q)
	if err == nil {
		h.writeResponse(w, q, response)
	}
	return err
}

func (h *Handler) discard(w http.ResponseWriter, r *http.Request, p requestParams) error {
	all := false
	q, err := h.readDeadLetterSelection(w, r, p, &all)
	if err != nil {
		return err
	}
	response, err := h.calls.DiscardAtRate(r.Context(), &waystationv1.DiscardDeadLettersRequest{
		Group: q.GetGroup(), RepoId: q.GetRepoId(), Sequence: q.GetSequence(), Reason: q.GetReason(),
		Limit: q.GetLimit(), Cursor: q.GetCursor(), Since: q.GetSince(), Until: q.GetUntil(),
		ErrorGroup: q.GetErrorGroup(), ErrorText: q.GetErrorText(), Letters: q.GetLetters(), All: all,
	}, q.GetRate())
	if err == nil {
		h.writeResponse(w, q, response)
	}
	return err
}

// readDeadLetterSelection reads a redrive or discard request. It then clears the server's deadlines, because a rate-limited request may take hours.
func (h *Handler) readDeadLetterSelection(w http.ResponseWriter, r *http.Request, p requestParams, all *bool) (*waystationv1.RedriveDeadLettersRequest, error) {
	q := &waystationv1.RedriveDeadLettersRequest{Group: p.name}
	if err := h.readJSONRequest(w, r, func(in *jsonReader) { in.deadLetterSelection(q, all) }); err != nil {
		return nil, err
	}
	control := http.NewResponseController(w) // errors are ignored below, because they only mean that w does not support deadlines
	_ = control.SetReadDeadline(time.Time{})
	_ = control.SetWriteDeadline(time.Time{})
	return q, nil
}
