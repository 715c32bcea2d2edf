package forward

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
)

// maxQuotedBodyBytes is how much of a refusal's body is kept with the error.
const maxQuotedBodyBytes = 512

// maxQuotedLocationBytes is how much of a redirect's target is kept with the error.
const maxQuotedLocationBytes = 256

// maxRetryAfter bounds a Retry-After: the node takes no longer delay.
const maxRetryAfter = 24 * time.Hour

// serviceResponse is what a service said.
type serviceResponse struct {
	status int // 0: nothing
	header http.Header
	body   []byte
	err    error // why it said nothing
}

func (r *serviceResponse) succeeded() bool { return r.err == nil && r.status/100 == 2 }

// serviceDown says whether the service, not the packet, is at fault: what a fallback is for.
func (r *serviceResponse) serviceDown() bool { return r.err != nil || r.status/100 == 5 }

// retriable says whether the same packet may be taken later: the answer says so itself, or is one of more.
func (r *serviceResponse) retriable(extra Statuses) bool {
	switch r.status {
	case http.StatusRequestTimeout, http.StatusTooEarly, http.StatusTooManyRequests:
		return true
	}
	return r.serviceDown() || extra.Has(r.status)
}

// serviceDownError is the fault of a service that is down.
type serviceDownError struct{ error }

func (e *serviceDownError) Unwrap() error { return e.error }

// Down says whether an error of Handle says that the service, not the packet, is at
// fault: there was no answer, or one of 5xx.
func Down(err error) bool {
	var down *serviceDownError
	return errors.As(err, &down)
}

// ErrGone is what an error of Handle wraps when the service answered 410: it wants no packets any more.
var ErrGone = errors.New("the service is gone for good")

// settlementError is the error to settle the packet with: nil for done.
func (r *serviceResponse) settlementError(now time.Time, extra Statuses) error {
	switch err := r.failure(); {
	case r.succeeded():
		return nil
	case !r.retriable(extra):
		return client.Dead(err)
	case r.status == http.StatusTooManyRequests: // that is the service's limit, not the packet's fault
		return client.Uncharged(client.RetryAfter(err, parseRetryAfter(r.header.Get("Retry-After"), now)))
	case r.serviceDown():
		err = &serviceDownError{err}
		fallthrough
	default:
		return client.RetryAfter(err, parseRetryAfter(r.header.Get("Retry-After"), now))
	}
}

// failure says what was wrong.
func (r *serviceResponse) failure() error {
	if r.err != nil {
		return r.err
	}
	quoted := strings.TrimSpace(strings.ToValidUTF8(string(r.body[:min(len(r.body), maxQuotedBodyBytes)]), "\uFFFD"))
	text := fmt.Sprintf("answered %d %s", r.status, http.StatusText(r.status))
	if r.status/100 == 3 {
		text += ", and redirects are not followed"
		if to := r.header.Get("Location"); to != "" {
			text += ": it points to " + strings.ToValidUTF8(to[:min(len(to), maxQuotedLocationBytes)], "\uFFFD")
		}
	}
	if quoted != "" {
		text += ": " + quoted
	}
	if r.status == http.StatusGone {
		return fmt.Errorf("%s (%w)", text, ErrGone)
	}
	return errors.New(text)
}

// parseRetryAfter reads the header: seconds, or a date; 0 for neither.
func parseRetryAfter(s string, now time.Time) time.Duration {
	s = strings.TrimSpace(s)
	d := time.Duration(0)
	if n, err := strconv.ParseUint(s, 10, 64); err == nil {
		d = time.Duration(min(n, uint64(maxRetryAfter/time.Second))) * time.Second
	} else if at, err := http.ParseTime(s); err == nil {
		d = at.Sub(now)
	}
	return min(max(d, 0), maxRetryAfter)
}
