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

// mostQuoted is how much of a refusal's body is kept with the error.
const mostQuoted = 512

// mostLocation is how much of a redirect's target is kept with the error.
const mostLocation = 256

// mostRetryAfter bounds a Retry-After: the node takes no longer delay.
const mostRetryAfter = 24 * time.Hour

// answer is what a service said.
type answer struct {
	status int // 0: nothing
	header http.Header
	body   []byte
	err    error // why it said nothing
}

func (a *answer) good() bool { return a.err == nil && a.status/100 == 2 }

// down says whether the service, not the packet, is at fault: what a fallback is for.
func (a *answer) down() bool { return a.err != nil || a.status/100 == 5 }

// passing says whether the same packet may be taken later: the answer says so itself, or is one of more.
func (a *answer) passing(more Statuses) bool {
	switch a.status {
	case http.StatusRequestTimeout, http.StatusTooEarly, http.StatusTooManyRequests:
		return true
	}
	return a.down() || more.Has(a.status)
}

// downError is the fault of a service that is down.
type downError struct{ error }

func (e *downError) Unwrap() error { return e.error }

// Down says whether an error of Handle says that the service, not the packet, is at
// fault: there was no answer, or one of 5xx.
func Down(err error) bool {
	var down *downError
	return errors.As(err, &down)
}

// ErrGone is what an error of Handle wraps when the service answered 410: it wants no packets any more.
var ErrGone = errors.New("the service is gone for good")

// verdict is the error to settle the packet with: nil for done.
func (a *answer) verdict(now time.Time, more Statuses) error {
	switch err := a.fault(); {
	case a.good():
		return nil
	case !a.passing(more):
		return client.Dead(err)
	case a.status == http.StatusTooManyRequests: // that is the service's limit, not the packet's fault
		return client.Uncharged(client.RetryAfter(err, retryAfter(a.header.Get("Retry-After"), now)))
	case a.down():
		err = &downError{err}
		fallthrough
	default:
		return client.RetryAfter(err, retryAfter(a.header.Get("Retry-After"), now))
	}
}

// fault says what was wrong.
func (a *answer) fault() error {
	if a.err != nil {
		return a.err
	}
	quoted := strings.TrimSpace(strings.ToValidUTF8(string(a.body[:min(len(a.body), mostQuoted)]), "\uFFFD"))
	text := fmt.Sprintf("answered %d %s", a.status, http.StatusText(a.status))
	if a.status/100 == 3 {
		text += ", and redirects are not followed"
		if to := a.header.Get("Location"); to != "" {
			text += ": it points to " + strings.ToValidUTF8(to[:min(len(to), mostLocation)], "\uFFFD")
		}
	}
	if quoted != "" {
		text += ": " + quoted
	}
	if a.status == http.StatusGone {
		return fmt.Errorf("%s (%w)", text, ErrGone)
	}
	return errors.New(text)
}

// retryAfter reads the header: seconds, or a date; 0 for neither.
func retryAfter(s string, now time.Time) time.Duration {
	s = strings.TrimSpace(s)
	d := time.Duration(0)
	if n, err := strconv.ParseUint(s, 10, 64); err == nil {
		d = time.Duration(min(n, uint64(mostRetryAfter/time.Second))) * time.Second
	} else if at, err := http.ParseTime(s); err == nil {
		d = at.Sub(now)
	}
	return min(max(d, 0), mostRetryAfter)
}
