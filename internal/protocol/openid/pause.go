package openid

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

const (
	minPause, maxPause = 500 * time.Millisecond, 30 * time.Second
	// maxRetryAfter limits the pause for which a provider may ask.
	maxRetryAfter = time.Hour
)

var errPaused = errors.New("its last request has failed, and the next one is not due yet")

// Pause is the back-off between the failed requests of one sign-in, or for one provider's keys. It doubles, and is at least the provider's Retry-After.
// The zero value allows a request at once.
type Pause struct {
	Failures int       `json:"failures"` // in a row
	Until    time.Time `json:"until"`
}

// Left returns the time until the next request is due.
func (p *Pause) Left() time.Duration {
	if left := time.Until(p.Until); left > 0 && left <= maxRetryAfter { // it can be longer only if the clock was set back
		return left
	}
	return 0
}

// Try makes a request when it is due, and repeats it until the provider accepts or refuses it. It stops if the next
// request would be due later than patience from its start, and then returns the last error.
func (p *Pause) Try(ctx context.Context, patience time.Duration, request func() error) error {
	err := errPaused
	for end := time.Now().Add(patience); p.Left() <= time.Until(end); {
		if !cadence.Sleep(ctx, p.Left()) {
			return context.Cause(ctx)
		}
		if err = request(); err == nil {
			*p = Pause{}
			return nil
		}
		wait := cadence.Backoff{Min: minPause, Max: maxPause}.Doubled(p.Failures)
		if down, ok := errors.AsType[*statusError](err); ok {
			wait = max(wait, down.retryAfter)
		}
		if *p = (Pause{p.Failures + 1, time.Now().Add(wait)}); errors.As(err, new(*RefusedError)) {
			break
		}
	}
	return err
}

// statusError is an answer that is neither a success nor a refusal.
type statusError struct {
	status     string
	retryAfter time.Duration
}

// NewStatusError returns the error for a failed answer, from which Try takes the Retry-After.
func NewStatusError(resp *http.Response) error {
	header := resp.Header.Get("Retry-After")
	seconds, _ := strconv.ParseUint(header, 10, 31)
	wait := time.Duration(seconds) * time.Second
	if at, err := http.ParseTime(header); err == nil {
		wait = time.Until(at)
	}
	return &statusError{resp.Status, min(wait, maxRetryAfter)}
}

func (e *statusError) Error() string {
	if e.retryAfter > 0 {
		return fmt.Sprintf("the issuer answers %s, and asks for a pause of %v", e.status, e.retryAfter.Round(time.Second))
	}
	return "the issuer answers " + e.status
}
