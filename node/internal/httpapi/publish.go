package httpapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"net/http"
	"strconv"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/api"
)

// publish publishes one packet.
func (h *Handler) publish(w http.ResponseWriter, r *http.Request, p requestParams) error {
	packet, release, err := h.readPacket(w, r, p.name)
	if err != nil {
		return err
	}
	outcomes, err := h.offer(r.Context(), []wire.PacketFields{packet}, release)
	if err != nil {
		return err
	}
	if outcomes[0].Err != nil {
		return h.refusalOf(r.Header, &packet, outcomes[0].Err)
	}
	h.writeResponse(w, nil, outcomes[0].Receipt)
	return nil
}

// call publishes one packet, and waits for its result.
func (h *Handler) call(w http.ResponseWriter, r *http.Request, p requestParams) error {
	var q waystationv1.CallRequest
	if err := p.readParameters(q.ProtoReflect()); err != nil {
		return err
	}
	if err := access.FromContext(r.Context()).CheckRead(p.name); err != nil {
		return err
	}
	packet, release, err := h.readPacket(w, r, p.name)
	if err != nil {
		return err
	}
	if packet.PacketID == "" && packet.Producer == "" && !packet.IDByContent {
		packet.PacketID = rand.Text()
	}
	frame := wire.AppendFramePacket(make([]byte, 0, wire.SizePacket(&packet)+16), &packet)
	x, err := h.calls.CallFrame(r.Context(), frame, &q, release)
	if err != nil {
		return h.refusalOf(r.Header, &packet, err)
	}
	h.writeResponse(w, nil, x)
	return nil
}

// readPacket reads a packet, either from JSON or from a body that is the raw content. If err is
// nil, the caller must call release when it no longer needs the packet's bytes.
func (h *Handler) readPacket(w http.ResponseWriter, r *http.Request, repo string) (p wire.PacketFields, release func(), err error) {
	json, err := isJSON(r)
	if err = cmp.Or(err, parsePacketHeaders(r.Header, &p)); err != nil {
		return p, nil, err
	}
	var body []byte
	if json {
		body, release, err = h.readJSONBody(w, r, "body")
	} else {
		p.Content, release, err = h.readBody(w, r, int64(h.calls.Limits().Content), "content")
	}
	if err != nil {
		return p, nil, err
	}
	if json {
		err = h.parseJSONPacket(body, repo, &p)
	}
	p.RepoID = repo
	if err = cmp.Or(err, h.applyKey(r.Header, &p, 0, 1), h.checkSize(&p), wire.CheckEncoding(p.Encoding, p.Content)); err != nil {
		release()
		return p, nil, err
	}
	return p, release, nil
}

// parseJSONPacket reads a JSON body into p. The fields that the JSON omits keep the values from the headers.
func (h *Handler) parseJSONPacket(body []byte, repo string, p *wire.PacketFields) error {
	headerMetadata := p.Metadata
	if fault := readJSON(body, func(in *jsonReader) { in.packet(p, h.calls.Limits()) }); fault != nil {
		return fault
	}
	if p.RepoID != "" && !sameRepo(p.RepoID, repo) {
		return refuse.Invalid("repo_id", strconv.Quote(p.RepoID)+" is not the path's "+strconv.Quote(repo)+": leave it out, or send to /v1/packets")
	}
	if len(headerMetadata) > 0 {
		maps.Copy(headerMetadata, p.Metadata)
		p.Metadata = headerMetadata
	}
	return nil
}

// checkSize refuses content or metadata that is too large. The relay would refuse it too, but not
// with the status 413.
func (h *Handler) checkSize(p *wire.PacketFields) error {
	if n := len(p.Content); n > h.calls.Limits().Content {
		return bodyTooLarge("content", int64(h.calls.Limits().Content))
	}
	metadata := 0
	for k, v := range p.Metadata {
		metadata += len(k) + len(v)
	}
	if metadata > h.calls.Limits().MetadataBytes {
		return bodyTooLarge("metadata", int64(h.calls.Limits().MetadataBytes))
	}
	return nil
}

// publishMany publishes packets to any repositories. Each packet gets its own result.
func (h *Handler) publishMany(w http.ResponseWriter, r *http.Request, _ requestParams) error {
	if isProtobuf(r) {
		return h.publishFrame(w, r)
	}
	if r.Header[routesHeader] != nil {
		return refuse.Invalid(routesHeader, "is read only with the Content-Type "+protobufType)
	}
	body, release, err := h.readJSONBody(w, r, "packets")
	if err != nil {
		return err
	}
	var packets []wire.PacketFields
	var faults map[int]*refuse.Refusal
	if fault := readJSON(body, func(in *jsonReader) { packets, faults = in.packets(h.calls.Limits()) }); fault != nil {
		release()
		return fault
	}
	if len(packets) == 0 {
		release()
		return refuse.Invalid("packets", "is empty: send at least one packet")
	}
	for i := range packets {
		if err := h.applyKey(r.Header, &packets[i], i, len(packets)); err != nil {
			release()
			return err
		}
	}
	results := make([]*waystationv1.PublishResult, len(packets))
	valid, indexes, err := filterValid(packets, faults, func(i int, fault *waystationv1.Error) { results[i] = &waystationv1.PublishResult{Error: fault} })
	if err != nil {
		release()
		return err
	}
	outcomes, err := h.offer(r.Context(), valid, release)
	if err != nil {
		return err
	}
	for i, x := range outcomes {
		results[indexes[i]] = &waystationv1.PublishResult{Receipt: x.Receipt}
		if x.Err != nil {
			results[indexes[i]].Error = api.ErrorProto(x.Err)
		}
	}
	h.writeResponse(w, nil, &waystationv1.PublishStreamResponse{Results: results})
	return nil
}

// offer encodes packets as a gRPC client would, and publishes them. release is called once the
// relay no longer needs them.
func (h *Handler) offer(ctx context.Context, packets []wire.PacketFields, release func()) ([]api.PublishOutcome, error) {
	size := 0
	for i := range packets {
		size += wire.SizePacket(&packets[i]) + 16
	}
	if len(packets) > 1 && size > h.calls.Limits().FrameBytes {
		release()
		return nil, api.TooLarge("packets", fmt.Sprintf("are %d bytes together, at most %d are allowed in one request: split it",
			size, h.calls.Limits().FrameBytes))
	}
	frame := make([]byte, 0, size)
	for i := range packets {
		frame = wire.AppendFramePacket(frame, &packets[i])
	}
	views, err := h.calls.Limits().WalkFrame(frame, make([]wire.Packet, 0, len(packets)))
	if err != nil {
		release()
		return nil, err
	}
	return h.calls.PublishPackets(ctx, views, size, release)
}

// readJSONBody reads a JSON body with packets. Its limit allows for base64, which adds a third.
func (h *Handler) readJSONBody(w http.ResponseWriter, r *http.Request, field string) ([]byte, func(), error) {
	if encoding, err := encodingOf(r.Header.Values("Content-Encoding")); err != nil || encoding != 0 {
		return nil, nil, refuse.Invalid("Content-Encoding", strconv.Quote(r.Header.Get("Content-Encoding"))+": a compressed JSON body is not supported; the field content_encoding says how the packet's content is compressed")
	}
	limit := int64(h.calls.Limits().Content)/3*4 + int64(h.calls.Limits().Overhead)*4
	return h.readBody(w, r, limit, field)
}
