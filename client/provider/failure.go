package provider

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/internal/excerpt"
)

// Cause classifies a single failure, before a Judge compares it with the outcomes of other packets.
type Cause int

// The causes.
const (
	Unclear     Cause = iota // the service has failed, perhaps because of the packet
	Unreachable              // there was no connection, so the service has not seen the packet
	Unavailable              // the service, its address or the credentials do not work
	Limited                  // the service is overloaded, a rate limit is reached, or the account has no credit
	Rejected                 // the service refuses the packet
	TooLarge                 // the provider says that the request exceeds a size limit
)

// Failure describes a request that has failed.
type Failure struct {
	Err        error
	Cause      Cause
	Status     int           // the HTTP status; 0 if there was no response, or if a 2xx response failed
	RetryAfter time.Duration // 0 if the service named no delay
	Billed     bool          // a 2xx response has failed, and had output or token counts

	fromProvider bool // the error has the format that model providers use
	reusedConn   bool // a reused idle connection was closed before a response arrived
}

// RefusesPacket reports whether the response says that another attempt is useless.
func (f *Failure) RefusesPacket() bool { return f.Cause == Rejected || f.Cause == TooLarge }

// isRefusal reports whether the service has not worked on the packet, so that the request has cost nothing.
func (f *Failure) isRefusal() bool {
	return f.Cause == Unreachable || f.Cause == Unavailable || f.Cause == Limited
}

// Send performs the request, and makes sure that a POST reaches the service at most once. It
// modifies r. The returned Failure does not include the URL, because a URL may contain a password.
func Send(c *http.Client, r *http.Request) (*http.Response, *Failure) {
	// If a reused connection drops, net/http resends a request that has one of these headers and a rewindable body. Clearing GetBody
	// prevents the resend, unless the body is empty. For an empty body, hide the header by writing its name in lower case.
	for _, name := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
		if values, ok := r.Header[name]; ok {
			if r.GetBody = nil; r.ContentLength == 0 {
				delete(r.Header, name)
				r.Header[strings.ToLower(name)] = values
			}
		}
	}
	var dialing, reused atomic.Bool
	resp, err := c.Do(r.WithContext(httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{
		GetConn: func(string) { dialing.Store(true) },
		GotConn: func(c httptrace.GotConnInfo) { dialing.Store(false); reused.Store(c.Reused) },
	})))
	if err == nil {
		return resp, nil
	}
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		err = urlErr.Err
	}
	if dialing.Load() {
		return nil, &Failure{Err: err, Cause: Unreachable}
	}
	return nil, &Failure{Err: err, reusedConn: reused.Load() && r.Context().Err() == nil}
}

// Size limits for reading a failed response, and for quoting its body and its Location header in an error.
const maxErrorBytes, maxQuotedBytes, maxLocationBytes = 256 << 10, 512, 256

// ReadError reads a response whose status is not 2xx. The statuses 402, 408, 409, 425, 429 and 498 are retried, and so are the errors that
// a known provider's own SDK retries. The callback selects further statuses below 500 to retry.
// If the callback is nil, the further statuses are those that indicate a wrong address or wrong credentials.
func ReadError(resp *http.Response, retries func(status int) bool) *Failure {
	from := decompress(resp.Header, resp.Body)
	defer from.Close()
	body, _ := io.ReadAll(io.LimitReader(from, maxErrorBytes)) // a read error is ignored, because the status alone is enough
	status, hint := resp.StatusCode, resp.Header.Get("X-Should-Retry")
	text := strings.TrimSpace(fmt.Sprintf("answered %d %s", status, http.StatusText(status)))
	if status/100 == 3 {
		text += ", and redirects are not followed"
		if to := resp.Header.Get("Location"); to != "" {
			text += ": it points to " + strings.ToValidUTF8(to[:min(len(to), maxLocationBytes)], "\uFFFD")
		}
	}
	if retries == nil {
		retries = concernsService
	}
	e := parseError(body)
	e.Exception = cmp.Or(resp.Header.Get(awsErrorHeader), e.Exception)
	f := &Failure{Err: e.describe(text, body), Status: status, RetryAfter: retryDelay(resp, time.Now())}
	switch {
	case status == http.StatusTooManyRequests, status == StatusOverloaded:
		f.Cause = Limited
	case status == http.StatusPaymentRequired, status == statusNoCapacity, status == http.StatusServiceUnavailable, concernsService(status) && retries(status):
		f.Cause = Unavailable
	case status < 500 && !slices.Contains(unclearStatuses, status) && !retries(status) && hint != "true":
		f.Cause = Rejected
	}
	f.RetryAfter = cmp.Or(f.RetryAfter, e.delay())
	f.fromProvider = hint == "true" || hint != "false" && e.Message != "" && (e.Type != "" || e.Code != nil && e.Status != nil) // the latter is Gemini's form
	cause, known := e.cause()
	if !known && f.Cause == Rejected && hint != "false" {
		cause, known = e.statusCause(resp, body)
	}
	switch {
	case !known:
	case cause == Limited, cause == TooLarge && (f.Cause == Rejected || f.fromProvider || status == http.StatusTooManyRequests):
		f.Cause = cause
	case f.Cause == Rejected && !concernsService(status): // the caller has chosen not to retry the other statuses
		f.Cause, f.fromProvider = cause, true
	}
	return f
}

// unclearStatuses are the statuses below 500 that do not blame the packet. With 409, a service says that it still runs an earlier attempt.
var unclearStatuses = []int{http.StatusRequestTimeout, http.StatusConflict, http.StatusTooEarly}

// StatusOverloaded is Anthropic's status for an overload.
const StatusOverloaded = 529

// statusNoCapacity is Groq's status for a lack of capacity, and Cohere's for an invalid token.
const statusNoCapacity = 498

func concernsService(status int) bool {
	return status/100 == 3 || slices.Contains([]int{401, 403, 404, 405, 407, 410, 415, 421, 426}, status)
}

func quote(text string, body []byte) error {
	if quoted := strings.TrimSpace(strings.ToValidUTF8(string(body), "\uFFFD")); quoted != "" {
		text += ": " + excerpt.Of(quoted, maxQuotedBytes)
	}
	return errors.New(text)
}
