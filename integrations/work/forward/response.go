package forward

import (
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/provider"
	"github.com/waystation/waystation/internal/command"
)

// costHeader carries the packet's estimated cost in a request. In a response or its trailer, it carries the real cost.
const costHeader = "Waystation-Cost"

// maxDiscardBytes limits how much of an unneeded response body is read. Reading a body to its end allows the connection to be reused.
const maxDiscardBytes = 256 << 10

// closeWait is how long a response may stay open after the last event of a chat completion.
const closeWait = 2 * time.Second

// reply holds a response's body. A long body is truncated to the largest allowed result plus one byte, so the excess can be detected.
type reply struct {
	provider.Answer
	header http.Header
	body   []byte
}

// readBody reads as much of the response as is needed to settle the packet. It reads an event stream completely,
// because any event may report an error. The abort function must cancel the request.
func (f *Forwarder) readBody(resp *http.Response, d *client.Delivery, abort func()) (*reply, *provider.Failure) {
	r := &reply{header: resp.Header}
	switch {
	case resp.StatusCode/100 != 2:
		return r, provider.ReadError(resp, f.cfg.Retry.Has)
	case resp.StatusCode == http.StatusNoContent:
		return r, nil
	}
	r.Asked = (f.cfg.MaxResult > 0 || f.cfg.StreamOutput || f.cfg.Next != nil) && provider.AskedModel(resp, d.Content)
	raw, joined := &prefixWriter{room: command.MaxResultBytes + 1}, &prefixWriter{room: command.MaxResultBytes + 1}
	joiner := &provider.Joiner{To: joined, After: command.MaxResultBytes / 2, Answer: &r.Answer}
	if f.cfg.StreamOutput {
		joiner.To = io.MultiWriter(joined, d.Output())
	}
	if resp.Header.Get("Content-Encoding") != "" {
		joiner.After = math.MaxInt
	}
	from := io.TeeReader(resp.Body, io.MultiWriter(raw, joiner))
	_, costFollows := resp.Trailer[costHeader]
	var closing *time.Timer
	failure := r.Read(resp.Header, from, func(data []byte) {
		if closing == nil && !costFollows && r.FromModel && string(data) == provider.StreamEnd {
			closing = time.AfterFunc(closeWait, abort)
		}
	})
	var err error
	switch {
	case closing != nil:
		closing.Stop()
	case costFollows || failure == nil && f.cfg.StreamOutput:
		_, err = io.Copy(io.Discard, from)
	case failure == nil && (f.cfg.MaxResult > 0 || f.cfg.Next != nil || f.cfg.StateInBody):
		_, err = io.Copy(io.Discard, io.LimitReader(from, int64(raw.room)))
	case failure == nil:
		_, _ = io.CopyN(io.Discard, from, maxDiscardBytes) // on an error, the connection is just not reused
	}
	if failure == nil && err != nil {
		failure = &provider.Failure{Err: fmt.Errorf("read answer: %w", err), Billed: true}
	}
	joiner.Flush()
	if r.body = raw.bytes; raw.room == 0 || f.cfg.StreamOutput { // the result must match the live output, because --follow compares them
		r.body = joined.bytes
	}
	return r, failure
}

// prefixWriter keeps the first bytes that are written to it.
type prefixWriter struct {
	bytes []byte
	room  int
}

func (w *prefixWriter) Write(p []byte) (int, error) {
	n := min(len(p), w.room)
	w.bytes, w.room = append(w.bytes, p[:n]...), w.room-n
	return len(p), nil
}

// serviceDownError marks an error for IsServiceDown.
type serviceDownError struct{ error }

func (e *serviceDownError) Unwrap() error { return e.error }

// IsServiceDown reports whether an error from Handler means that the service is down. It is true if the service did not respond, or failed
// repeatedly on the packet. It is also true after a 5xx status, a status in Config.FallbackStatus, or a 2xx response without an answer.
func IsServiceDown(err error) bool {
	return errors.As(err, new(*serviceDownError))
}

// ErrGone means that the service returned status 410, and so wants no more packets. The error from Handler wraps ErrGone.
var ErrGone = errors.New("the service is gone for good")

// markFailure wraps a failure's error, so that IsServiceDown and errors.Is(err, ErrGone) can classify it. f may be nil.
func markFailure(f *provider.Failure) *provider.Failure {
	switch {
	case f == nil:
	case f.Status == http.StatusGone:
		f.Err = fmt.Errorf("%w (%w)", f.Err, ErrGone)
	case !f.RefusesPacket() && (f.Status == 0 || f.Status >= 500):
		f.Err = &serviceDownError{f.Err}
	}
	return f
}
