package httpapi

import (
	"errors"
	"io"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/api"
)

// These limits keep a stalled or very slow client from holding memory. A body may pause for
// maxBodyPause at most. After bodyGracePeriod, it must arrive at an average of minBodyRate bytes
// per second.
const (
	maxBodyPause    = 10 * time.Second
	bodyGracePeriod = time.Minute
	minBodyRate     = 1 << 10
)

// timeAtMinRate returns how long that many bytes take at minBodyRate.
func timeAtMinRate(bytes int) time.Duration {
	return time.Duration(bytes) * (time.Second / minBodyRate)
}

var errTooSlow = errors.New("too slow")

// readBody reads a request body of at most limit bytes. The error for a longer body names field. If
// err is nil, the caller must call release exactly once, to return the bytes to the budget. It
// fails if the caller's key has ended meanwhile.
func (h *Handler) readBody(w http.ResponseWriter, r *http.Request, limit int64, field string) (body []byte, release func(), err error) {
	size := r.ContentLength
	if size > limit {
		return nil, nil, bodyTooLarge(field, limit)
	}
	if size < 0 { // the length is unknown, so reserve the maximum
		size = limit
	}
	if release, err = h.reserveBody(access.FromContext(r.Context()), size); err != nil {
		return nil, nil, err
	}
	if body, err = h.readReserved(w, r, nil, limit, field); err != nil {
		release()
		return nil, nil, err
	}
	return body, release, nil
}

// readReserved reads a request body for which the caller has already reserved memory. The buffer must be nil or empty.
func (h *Handler) readReserved(w http.ResponseWriter, r *http.Request, buffer []byte, limit int64, field string) ([]byte, error) {
	body, err := h.readWithDeadlines(w, r, buffer, limit)
	if int64(len(body)) > limit {
		err = bodyTooLarge(field, limit)
	}
	if err != nil {
		return nil, bodyError(err, field)
	}
	return body, access.FromContext(r.Context()).Err()
}

// reserveBody reserves memory for a request body. It waits for free memory only if the caller has a deadline.
func (h *Handler) reserveBody(caller *access.Caller, size int64) (release func(), err error) {
	return h.reserveBodyUntil(caller, size, caller.Deadline())
}

func (h *Handler) reserveBodyUntil(caller *access.Caller, size int64, deadline time.Time) (release func(), err error) {
	team, limited := caller.LimitedNamespace()
	var overShare bool
	take := func() bool {
		if overShare = limited && !h.bodyShares.Take(team, size, 0, h.bodyBudget.Limit()/api.TeamShare); overShare {
			return false
		}
		fits := h.bodyBudget.Reserve(size)
		if !fits && limited {
			h.bodyShares.Release(team, size)
		}
		return fits
	}
	switch {
	case take() || h.bodyLine.wait(deadline, take):
	case overShare:
		return nil, caller.OverShare("this node's memory for HTTP request bodies")
	default:
		return nil, h.calls.RefuseOverload(refuse.ReasonHTTPMemory, "HTTP request bodies", h.bodyBudget, size)
	}
	return func() {
		if h.bodyBudget.Release(size); limited {
			h.bodyShares.Release(team, size)
		}
		h.bodyLine.serve()
	}, nil
}

func bodyTooLarge(field string, limit int64) error {
	message := "has more than " + strconv.FormatInt(limit, 10) + " bytes, the most that are allowed here"
	if field == "packets" {
		message += ": split it"
	}
	return api.TooLarge(field, message)
}

// maxDiscardBytes limits how much of a refused request's body is read and discarded.
const maxDiscardBytes = 64 << 20

// discardBody reads the rest of a refused request's body, under the current deadline. Many clients
// read the response only after they have sent everything, and would otherwise miss the reason. A
// client that sent an Expect header does not need to send its body.
func discardBody(r *http.Request) {
	if r.Header.Get("Expect") == "" {
		_, _ = io.CopyN(io.Discard, r.Body, maxDiscardBytes) // a client that is too slow misses the reason
	}
}

func bodyError(err error, field string) error {
	switch {
	case errors.As(err, new(*refuse.Refusal)):
		return err
	case errors.Is(err, errTooSlow):
		return requestTimeout("the body arrived at less than 1 KiB a second; it was not stored: send it over a faster connection, or in smaller packets")
	case errors.Is(err, os.ErrDeadlineExceeded):
		return requestTimeout("the body stopped arriving; it was not stored: send it again")
	}
	return refuse.Invalid(field, "the body ended early: "+err.Error())
}

func requestTimeout(message string) error {
	return &refuse.Refusal{Code: refuse.CodeUnavailable, Message: message, HTTP: http.StatusRequestTimeout}
}

// readWithDeadlines reads the body, and fails if the client pauses too long or sends too slowly. On success it clears the read
// deadline, because net/http would otherwise treat the expired deadline as a disconnect. On failure the deadline stays, so that it
// also limits net/http's reading of the remaining body. The slice must be nil, or an empty buffer that receives the body.
func (h *Handler) readWithDeadlines(w http.ResponseWriter, r *http.Request, body []byte, limit int64) ([]byte, error) {
	control := http.NewResponseController(w)
	if r.Body == nil || r.ContentLength == 0 {
		_ = control.SetReadDeadline(time.Time{})
		return body, nil
	}
	begin := time.Now()
	in := io.LimitReader(r.Body, limit+1) // one more byte shows that the body is too large
	if body == nil {
		body = make([]byte, 0, max(min(r.ContentLength, limit), 512)+1)
	}
	for {
		end, next := begin.Add(h.bodyGracePeriod+timeAtMinRate(len(body))), time.Now().Add(h.maxBodyPause)
		belowMinRate := end.Before(next)
		if belowMinRate {
			next = end
		}
		_ = control.SetReadDeadline(next) // fails only if the writer has no deadlines
		n, err := in.Read(body[len(body):cap(body)])
		body = body[:len(body)+n]
		if errors.Is(err, io.EOF) {
			if int64(len(body)) <= limit { // otherwise the body has more bytes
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
