package api

import (
	"errors"
	"io"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/waystation/waystation/actors/refuse"
)

// How slowly a body may arrive, so that neither a client that stops nor one that trickles holds memory: with pauses of
// maxBodyPause at most, and after bodyGracePeriod at minBodyRate bytes a second on average.
const (
	maxBodyPause    = 10 * time.Second
	bodyGracePeriod = time.Minute
	minBodyRate     = 1 << 10
)

// timeAtMinRate is the time that so many bytes may take at bodyRate.
func timeAtMinRate(bytes int) time.Duration {
	return time.Duration(bytes) * (time.Second / minBodyRate)
}

var errTooSlow = errors.New("too slow")

// readBody reads a request's body of at most limit bytes; field is what is too
// large when it is longer. release gives its bytes back to the budget of all
// bodies; it is to be called exactly once when err is nil.
func (h *HTTP) readBody(w http.ResponseWriter, r *http.Request, limit int64, field string) (body []byte, release func(), err error) {
	size := r.ContentLength
	if size > limit {
		return nil, nil, bodyTooLarge(field, limit)
	}
	if size < 0 { // unknown: it may be as long as is allowed
		size = limit
	}
	if !h.bodyBudget.reserve(size) {
		return nil, nil, h.calls.overloads.refuse(refuse.ReasonHTTPMemory, "HTTP request bodies", h.bodyBudget, size)
	}
	body, err = h.readWithDeadlines(w, r, limit)
	if int64(len(body)) > limit {
		err = bodyTooLarge(field, limit)
	}
	if err != nil {
		h.bodyBudget.release(size)
		return nil, nil, bodyError(err, field, limit)
	}
	return body, func() { h.bodyBudget.release(size) }, nil
}

func bodyTooLarge(field string, limit int64) error {
	message := "has more than " + strconv.FormatInt(limit, 10) + " bytes, the most that are allowed here"
	if field == "packets" {
		message += ": split it"
	}
	return tooLarge(field, message)
}

// maxDiscardBytes is how much of a refused request's body is read for nothing.
const maxDiscardBytes = 64 << 20

// discardBody reads what is left of a request's body that is refused, under the deadline that holds. Many clients
// look at the answer only once they have sent all, and would not get to see why. Who asked before sending need not
// send it.
func discardBody(r *http.Request) {
	if r.Header.Get("Expect") == "" {
		_, _ = io.CopyN(io.Discard, r.Body, maxDiscardBytes) // who is too slow for it does not see the reason
	}
}

func bodyError(err error, field string, limit int64) error {
	var call *callError
	switch {
	case errors.As(err, &call):
		return err
	case errors.Is(err, errTooSlow):
		return requestTimeout("the body arrived at less than 1 KiB a second; it was not stored: send it over a faster connection, or in smaller packets")
	case errors.Is(err, os.ErrDeadlineExceeded):
		return requestTimeout("the body stopped arriving; it was not stored: send it again")
	}
	return invalid(field, "the body ended early: "+err.Error())
}

func requestTimeout(message string) error {
	return &callError{Code: refuse.CodeUnavailable, Message: message, HTTP: http.StatusRequestTimeout}
}

// readWithDeadlines reads the body under the deadlines above. Once all of it is there it
// clears them: net/http would else take one that passes during the call for a
// client that is gone. After a failure they stay, for net/http reads the rest.
func (h *HTTP) readWithDeadlines(w http.ResponseWriter, r *http.Request, limit int64) ([]byte, error) {
	control := http.NewResponseController(w)
	if r.Body == nil || r.ContentLength == 0 {
		_ = control.SetReadDeadline(time.Time{})
		return nil, nil
	}
	begin := time.Now()
	in := io.LimitReader(r.Body, limit+1) // one more says that it is too large
	body := make([]byte, 0, max(min(r.ContentLength, limit), 512)+1)
	for {
		end, next := begin.Add(h.bodyGracePeriod+timeAtMinRate(len(body))), time.Now().Add(h.maxBodyPause)
		belowMinRate := end.Before(next)
		if belowMinRate {
			next = end
		}
		_ = control.SetReadDeadline(next) // a writer without deadlines has none to fear
		n, err := in.Read(body[len(body):cap(body)])
		body = body[:len(body)+n]
		if errors.Is(err, io.EOF) {
			if int64(len(body)) <= limit { // else there is more
				_ = control.SetReadDeadline(time.Time{})
			}
			return body, nil
		}
		if belowMinRate && errors.Is(err, os.ErrDeadlineExceeded) {
			return nil, errTooSlow
		}
		if err != nil {
			return nil, err
		}
		if len(body) == cap(body) {
			body = append(body, 0)[:len(body)]
		}
	}
}
