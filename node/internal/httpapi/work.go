package httpapi

import (
	"net/http"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/apijson"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
)

func (h *Handler) pull(w http.ResponseWriter, r *http.Request, p requestParams) error {
	req := &waystationv1.PullRequest{Group: p.name}
	if err := h.readJSONRequest(w, r, func(in *jsonReader) { in.pull(req) }); err != nil {
		return err
	}
	ctx, finish := api.TrackAnswer(r.Context())
	sent := false
	defer func() { finish(sent) }()
	raw, err := h.calls.PullEncoded(ctx, req)
	if err != nil {
		return err
	}
	var resp waystationv1.PullResponse
	if err := proto.Unmarshal(raw.Bytes, &resp); err != nil {
		return err
	}
	sent = h.writeMessage(w, http.StatusOK, apijson.Options{}, &resp)
	return nil
}

func (h *Handler) settle(w http.ResponseWriter, r *http.Request, p requestParams) error {
	req, faults := &waystationv1.SettleRequest{Group: p.name}, map[int]*refuse.Refusal{}
	if err := h.readJSON(w, r, maxSettleBytes, true, func(in *jsonReader) { in.settle(req, faults, h.calls.Limits()) }); err != nil {
		return err
	}
	results := make([]*waystationv1.SettlementResult, len(req.GetSettlements()))
	valid, indexes, err := filterValid(req.GetSettlements(), faults, func(i int, fault *waystationv1.Error) {
		x := req.GetSettlements()[i]
		results[i] = &waystationv1.SettlementResult{RepoId: x.GetRepoId(), Sequence: x.GetSequence(), Error: fault}
	})
	if err != nil {
		return err
	}
	req.Settlements = valid
	resp, err := h.calls.Settle(r.Context(), req)
	if err != nil {
		return err
	}
	for i, x := range resp.GetResults() {
		results[indexes[i]] = x
	}
	writeResults(h, w, &waystationv1.SettleResponse{Results: results}, results)
	return nil
}

func (h *Handler) renew(w http.ResponseWriter, r *http.Request, p requestParams) error {
	req := &waystationv1.RenewRequest{Group: p.name}
	if err := h.readJSONRequest(w, r, func(in *jsonReader) { in.renew(req) }); err != nil {
		return err
	}
	resp, err := h.calls.Renew(r.Context(), req)
	if err != nil {
		return err
	}
	writeResults(h, w, resp, resp.GetResults())
	return nil
}

// writeResults responds with a list of results. If all of them are errors, the status is that of
// the first, so that a script that settles one packet under a stale lease gets a 409.
func writeResults[R interface{ GetError() *waystationv1.Error }](h *Handler, w http.ResponseWriter, response proto.Message, results []R) {
	if len(results) == 0 || slices.ContainsFunc(results, func(x R) bool { return x.GetError() == nil }) {
		h.writeResponse(w, nil, response)
		return
	}
	first := api.ErrorFromProto(results[0].GetError())
	if first.RetryAfter > 0 {
		w.Header().Set("Retry-After", api.RetryAfterHeader(first))
	}
	h.writeMessage(w, api.HTTPStatus(first), apijson.Options{Error: api.ErrorProto(first)}, response)
}
