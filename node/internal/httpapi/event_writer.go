package httpapi

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/waystation/waystation/internal/protocol/apijson"
	"github.com/waystation/waystation/node/internal/api"
)

const (
	eventStreamType = "text/event-stream"
	// reconnectDelay is the minimum time that an EventSource waits before it reconnects.
	reconnectDelay = time.Second
)

// interruptEventSource handles a temporary refusal if the client may be an EventSource: it sends a stream that ends at once. An
// EventSource reconnects when a stream ends, but gives up after any status other than 200. Other errors are returned unchanged.
func (h *Handler) interruptEventSource(w http.ResponseWriter, r *http.Request, err error) error {
	if err == nil || !api.ErrorOf(err).Retriable() || !slices.Contains(mediaTypes(r.Header["Accept"]), eventStreamType) {
		return err
	}
	e := eventWriter{w: w, grace: h.writeGracePeriod}
	e.interrupt(err, r.Header.Get(lastEventHeader))
	return nil
}

// eventWriter writes a response that consists of server-sent events.
type eventWriter struct {
	w     http.ResponseWriter
	grace time.Duration // the write timeout for each chunk of writeChunkBytes

	events     []byte // the encoded events that are not yet written
	begun      bool   // true once the HTTP status is written
	wrote      time.Time
	retryAfter time.Duration // the retry delay of the refusal that interrupts the stream
}

// add adds an event. data must have no line break; compact JSON has none. If id is empty, the reader keeps its previous event id.
func (e *eventWriter) add(name, id string, data []byte) {
	if e.events = fmt.Appendf(e.events, "event: %s\n", name); id != "" {
		e.events = fmt.Appendf(e.events, "id: %s\n", id)
	}
	e.events = append(append(append(e.events, "data: "...), data...), "\n\n"...)
}

// interrupt sends an error as the last event. If no event came before, the error event repeats the id from which the reader
// resumed. The standard would otherwise let the reader forget that id, and lose its place at the next reconnect.
func (e *eventWriter) interrupt(err error, lastID string) {
	refusal := api.ErrorOf(err)
	if e.retryAfter = refusal.RetryAfter; e.begun {
		lastID = ""
	}
	e.add("interrupted", lastID, apijson.Marshal(api.ErrorProto(refusal)))
	_ = e.flush() // the error is ignored, because the stream ends anyway
}

func (e *eventWriter) begin() {
	beginStreaming(e.w, eventStreamType+"; charset=utf-8")
	e.begun = true
}

// beginStreaming writes the headers and the status of a long-lived response.
func beginStreaming(w http.ResponseWriter, contentType string) {
	header := w.Header()
	header.Set("Content-Type", contentType)
	header.Set("Cache-Control", "no-store")
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("X-Accel-Buffering", "no")                          // stops nginx from buffering the events
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{}) // the server's read timeout would otherwise end the stream
	w.WriteHeader(http.StatusOK)
}

// flush sends the pending events. If there are none, it sends a comment as a heartbeat. If the reader does not read, flush
// fails after the grace period. The heartbeat has no blank line, because a blank line makes some readers forget their last id.
func (e *eventWriter) flush() error {
	b, control := e.events, http.NewResponseController(e.w)
	if e.events = nil; len(b) == 0 {
		b = []byte(": waiting\n")
	}
	if !e.begun {
		e.begin()
		b = fmt.Appendf(nil, "retry: %d\n%s", max(e.retryAfter, reconnectDelay).Milliseconds(), b)
	}
	for chunk := range slices.Chunk(b, writeChunkBytes) {
		_ = control.SetWriteDeadline(time.Now().Add(e.grace)) // fails only if the writer has no deadlines
		if _, err := e.w.Write(chunk); err != nil {
			return err
		}
	}
	e.wrote = time.Now()
	return control.Flush()
}
