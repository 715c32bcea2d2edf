package forward

import (
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/provider"
)

// costHeader has the packet's cost in a request, and the real cost in a response or its trailer.
const costHeader = "Waystation-Cost"

// maxDiscardBytes limits how much more of a response is read, so that its connection can be reused.
const maxDiscardBytes = 256 << 10

// readBody returns as much of a successful response as the settlement needs. It reads a stream to its end,
// because any event may be an error.
func (f *Forwarder) readBody(resp *http.Response, d *client.Delivery) ([]byte, *provider.Failure) {
	switch {
	case resp.StatusCode/100 != 2:
		return nil, provider.ReadError(resp, f.cfg.Retry.Has)
	case resp.StatusCode == http.StatusNoContent:
		return nil, nil
	}
	kept := &prefixWriter{room: f.cfg.MaxResult}
	if f.cfg.Next != nil {
		kept.room = maxResultBytes + 1
	}
	from := io.TeeReader(resp.Body, kept)
	if f.cfg.StreamOutput {
		from = io.TeeReader(from, d.Output())
	}
	failure := provider.ReadStream(resp.Header, from, nil)
	var err error
	if _, costFollows := resp.Trailer[costHeader]; costFollows || failure == nil && f.cfg.StreamOutput {
		_, err = io.Copy(io.Discard, from)
	} else if failure == nil {
		_, err = io.Copy(io.Discard, io.LimitReader(from, int64(kept.room)))
		_, _ = io.CopyN(io.Discard, from, maxDiscardBytes) // on an error, the connection is just not reused
	}
	if failure == nil && err != nil {
		failure = &provider.Failure{Err: fmt.Errorf("read answer: %w", err)}
	}
	return kept.bytes, failure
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

// IsServiceDown reports whether an error from Handler means that the service is down: it returned 5xx, no
// response, or a stream that failed.
func IsServiceDown(err error) bool {
	return errors.As(err, new(*serviceDownError))
}

// ErrGone is wrapped by the error from Handler if the service returned 410: it wants no more
// packets.
var ErrGone = errors.New("the service is gone for good")

// markFailure prepares the error of f, which may be nil, for IsServiceDown and ErrGone.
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
