package httpapi

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/apijson"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/api"
)

func (h *Handler) writeOutput(w http.ResponseWriter, r *http.Request, p requestParams) error {
	q := &waystationv1.WriteOutputRequest{Group: p.name}
	if err := h.readJSONRequest(w, r, func(in *jsonReader) { in.outputWrite(q) }); err != nil {
		return err
	}
	response, err := h.calls.WriteOutput(r.Context(), q)
	if err == nil {
		h.writeResponse(w, q, response)
	}
	return err
}

// saveCheckpoint reads its request like a write of output.
func (h *Handler) saveCheckpoint(w http.ResponseWriter, r *http.Request, p requestParams) error {
	var x waystationv1.WriteOutputRequest
	if err := h.readJSONRequest(w, r, func(in *jsonReader) { in.outputWrite(&x) }); err != nil {
		return err
	}
	if x.Offset != 0 {
		return refuse.Invalid("offset", "is not a field of a checkpoint, which is replaced as a whole: leave it out")
	}
	q := &waystationv1.SaveCheckpointRequest{Group: p.name, RepoId: x.RepoId, Sequence: x.Sequence, LeaseToken: x.LeaseToken, Data: x.Data}
	response, err := h.calls.SaveCheckpoint(r.Context(), q)
	if err == nil {
		h.writeResponse(w, q, response)
	}
	return err
}

func (r *jsonReader) outputWrite(q *waystationv1.WriteOutputRequest) {
	data := bytesField{textKey: "text"}
	r.object(func(key string) {
		switch key {
		case "repo_id":
			q.RepoId = r.text()
		case "sequence":
			q.Sequence = r.uint64()
		case "lease_token":
			q.LeaseToken = r.uint64()
		case "offset":
			q.Offset = r.uint64()
		case "data", "text":
			r.bytesField(&data, key, &q.Data)
		default:
			r.failUnknownField()
		}
	})
}

const (
	// heartbeatInterval is the longest time for which a stream sends nothing. Proxies commonly close an idle connection after a minute.
	heartbeatInterval = 15 * time.Second

	lastEventHeader = "Last-Event-ID"
	// positionID is the form of an event's id: the packet's sequence, the run and the offset.
	positionID = "%d-%d-%d"
	// endID is the id of the final event. An EventSource always reconnects. If it sends this id, the node answers 204 to end the reconnects.
	endID = "end"
)

// followOutput serves ReadOutput as server-sent events.
func (h *Handler) followOutput(w http.ResponseWriter, r *http.Request, p requestParams) error {
	s := &outputStream{eventWriter: eventWriter{w: w, grace: h.writeGracePeriod}, calls: h.calls, q: &waystationv1.ReadOutputRequest{}, urlRepo: p.name}
	if err := p.readURL(s.q); err != nil {
		return err
	}
	last := r.Header.Get(lastEventHeader)
	if last == endID {
		if err := access.FromContext(r.Context()).CheckRead(p.name); err != nil {
			return err
		}
		w.Header().Set("Cache-Control", "no-store")
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
	if err := s.resumeAfter(last); err != nil {
		return err
	}
	err := s.run(r)
	// Before the first event, return errors as an HTTP status. But if a reader resumes at a draining node, send the error as an event.
	if err == nil || !s.begun && (last == "" || !errors.Is(err, api.ErrDraining)) {
		return err
	}
	if ended := access.FromContext(r.Context()).Err(); ended != nil {
		err = ended
	}
	s.interrupt(err, last)
	return nil
}

// outputStream turns repeated calls of ReadOutput into events. It reads the next page only after writing the previous
// page, so a slow reader uses one page of memory here, and none on the leader.
type outputStream struct {
	eventWriter
	calls   *api.Calls
	q       *waystationv1.ReadOutputRequest // the request for the next call of ReadOutput
	urlRepo string

	partial   []byte // the first bytes of an incomplete UTF-8 character, which have not been sent yet
	truncated bool   // true once the reader was told that this attempt's output is truncated
}

// resumeAfter makes the stream continue after the event with the given id. It does nothing if the id is empty.
func (s *outputStream) resumeAfter(id string) error {
	if id == "" {
		return nil
	}
	var sequence uint64
	_, err := fmt.Sscanf(id, positionID, &sequence, &s.q.Run, &s.q.Offset)
	if err != nil || id != fmt.Sprintf(positionID, sequence, s.q.Run, s.q.Offset) {
		return refuse.Invalid(lastEventHeader, fmt.Sprintf("%.80q is not an id of this stream: send the id of the last event, or leave the header out", id))
	}
	s.q.Sequence = cmp.Or(s.q.Sequence, sequence)
	return nil
}

// position returns the event id from which a reader resumes. It names the packet by sequence, because the node may forget the
// packet's id. For an unordered packet, the sequence in the event id is 0. Such a packet has a repository of its own, so its
// sequence means nothing in the repository that the URL names.
func (s *outputStream) position() string {
	sequence := s.q.Sequence
	if s.q.RepoId != s.urlRepo {
		sequence = 0
	}
	return fmt.Sprintf(positionID, sequence, s.q.Run, s.q.Offset-uint64(len(s.partial)))
}

// run sends events until the packet has an outcome. Its first ReadOutput call does not wait, so that the HTTP status can be sent at once.
func (s *outputStream) run(r *http.Request) error {
	for s.wrote = time.Now(); ; {
		x, err := s.calls.ReadOutput(r.Context(), s.q)
		switch {
		case err == nil:
			s.addResponse(x)
			s.q.WaitMs = uint32(heartbeatInterval.Milliseconds())
		case errors.Is(err, api.ErrDraining), !api.ErrorOf(err).Retriable(), !cadence.Sleep(r.Context(), api.ErrorOf(err).RetryAfter):
			return err
		}
		if len(s.events) == 0 && time.Since(s.wrote) < heartbeatInterval {
			continue
		}
		if r.Method == http.MethodHead {
			s.begin()
			return nil
		}
		if s.flush() != nil || x.GetOutcome() != nil {
			return nil //nolint:nilerr // a reader that has disconnected or stalls is not the node's error
		}
	}
}

// addResponse queues the events for a response, and updates s.q to continue after that response.
func (s *outputStream) addResponse(x *waystationv1.ReadOutputResponse) {
	s.q.RepoId, s.q.Sequence = x.GetRepoId(), x.GetSequence()
	if s.q.WaitMs == 0 { // on the first response, send an event id, so that the reader can resume even before there is output
		s.events = fmt.Appendf(s.events, "id: %s\n\n", s.position())
	}
	if x.GetRun() != s.q.Run {
		s.addOutput(nil, true)
		s.q.Run, s.q.Offset, s.truncated = x.GetRun(), 0, false
		s.add("attempt", s.position(), apijson.Marshal(&waystationv1.AttemptEvent{Attempt: x.GetAttempt(), Run: x.GetRun()}))
	}
	s.addOutput(x.GetData(), len(x.GetData()) == 0 || x.GetTruncated() || x.GetOutcome() != nil)
	if x.GetTruncated() && !s.truncated {
		s.truncated = true
		s.add("truncated", s.position(), apijson.Marshal(&waystationv1.TruncatedEvent{Size: s.q.Offset}))
	}
	if x.GetOutcome() != nil {
		s.add("outcome", endID, apijson.Marshal(x.GetOutcome()))
	}
}

// addOutput adds an event with the next bytes. An incomplete UTF-8 character at the end is kept for the next event,
// so that readers of text never have to decode base64. If the last argument is true, all bytes are sent.
func (s *outputStream) addOutput(next []byte, all bool) {
	data := slices.Concat(s.partial, next)
	event := &waystationv1.OutputEvent{Offset: s.q.Offset - uint64(len(s.partial))}
	s.q.Offset, s.partial = s.q.Offset+uint64(len(next)), nil
	if whole := withoutPartialRune(data); !all && utf8.Valid(whole) {
		data, s.partial = whole, slices.Clone(data[len(whole):])
	}
	switch {
	case len(data) == 0:
		return
	case utf8.Valid(data):
		event.Text = string(data)
	default:
		event.Data = data
	}
	s.add("output", s.position(), apijson.Marshal(event))
}

// withoutPartialRune removes an incomplete UTF-8 character from the end of b.
func withoutPartialRune(b []byte) []byte {
	for i := len(b) - 1; i >= max(len(b)-utf8.UTFMax+1, 0); i-- {
		if !utf8.FullRune(b[i:]) {
			return b[:i]
		}
	}
	return b
}
