package mcptools

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/excerpt"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// These are the codes of waystationv1.Error that the tools handle specially.
const (
	codeInvalid         = "INVALID_ARGUMENT"
	codeNotFound        = "NOT_FOUND"
	codeExhausted       = "RESOURCE_EXHAUSTED"
	codeUnavailable     = "UNAVAILABLE"
	codeUnknown         = "UNKNOWN"
	codeStale           = "STALE_LEASE"
	codeUnauthenticated = "UNAUTHENTICATED"
	codeDenied          = "PERMISSION_DENIED"
	codeInternal        = "INTERNAL"
	codeMisconfigured   = "FAILED_PRECONDITION" // occurs only if the settings of `waystation mcp` are wrong
)

const (
	minRetryDelay = 200 * time.Millisecond
	// optionalLimit is the timeout for a call that only adds detail to an answer.
	optionalLimit = 3 * time.Second
)

// refusal is the error of a call, or of one settlement or renewal.
type refusal struct {
	code, field, message string
	retryAfter           time.Duration
}

func (r *refusal) Error() string {
	if r.field == "" {
		return r.code + ": " + r.message
	}
	return r.code + ": " + r.field + ": " + r.message
}

func (r *refusal) temporary() bool {
	return r.code == codeUnavailable || r.code == codeUnknown || r.code == codeExhausted
}

func invalid(field, message string) error {
	return &refusal{code: codeInvalid, field: field, message: message}
}

// errorOf converts an API error to a *refusal. It returns nil if e is nil.
func errorOf(e *waystationv1.Error) error {
	if e == nil {
		return nil
	}
	field, message := e.GetField(), e.GetMessage()
	switch field { // translate the API's field names to the tools' argument names
	case "repo_id":
		field = "repo"
	case "packet_id":
		field = "id"
	case wire.IDConflictField: // the tools have no first_wins
		cause, _, _ := strings.Cut(message, ": give this packet")
		field, message = "id", cause+", so nothing was sent. Give a new id, or none"
	}
	return &refusal{e.GetCode(), field, message, time.Duration(e.GetRetryAfterMs()) * time.Millisecond}
}

// refusalOf converts a non-nil error to a refusal.
func refusalOf(err error) *refusal {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r
	}
	st, ok := status.FromError(err)
	if !ok { // the connection has failed or the node is draining; the long retryAfter prevents a retry
		return &refusal{code: codeUnavailable, message: err.Error(), retryAfter: callLimit}
	}
	for _, d := range st.Details() {
		if detail, ok := d.(*waystationv1.Error); ok {
			return refusalOf(errorOf(detail))
		}
	}
	switch st.Code() {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
		return &refusal{code: codeUnavailable, message: "no node answers: " + st.Message()}
	case codes.FailedPrecondition:
		return &refusal{code: codeMisconfigured, message: st.Message()}
	case codes.Unimplemented:
		return &refusal{code: codeInternal, message: "the node is too old for this tool: " + st.Message()}
	}
	return &refusal{code: codeInternal, message: st.Message()}
}

func hasCode(err error, code string) bool { return err != nil && refusalOf(err).code == code }

// explain rewrites an error for the model, and adds advice on how to continue.
func explain(err error) error {
	r, remedy := *refusalOf(err), ""
	if cause, _, ok := strings.Cut(r.message, "give a packet's id, or its long name"); ok { // the tools take no id
		r.message = cause + "give repo as NAME#ID, or call look with this repo to list them"
	}
	switch {
	case r.temporary():
		remedy = " Repeat the call, which is safe. If it keeps failing, tell your user."
	case r.code == codeDenied, r.code == codeUnauthenticated, r.code == codeMisconfigured:
		remedy = " Repeating will not help: tell your user."
	}
	return fmt.Errorf("%s.%s", strings.TrimSuffix(excerpt.Of(apikey.Redact(r.Error()), maxNoteBytes), "."), remedy)
}

// fieldConnection marks the refusal of a port that has no room for waiting calls. A retry would keep holding the connection.
const fieldConnection = "connection"

// retry repeats the function after temporary errors, until t.retryFor has passed since the first error.
func (t *tools) retry(ctx context.Context, try func() error) error {
	var giveUp time.Time
	for {
		err := try()
		if err == nil {
			return nil
		}
		if giveUp.IsZero() {
			giveUp = time.Now().Add(t.retryFor)
		}
		r := refusalOf(err)
		if delay := max(r.retryAfter, minRetryDelay); !r.temporary() || r.field == fieldConnection || delay > time.Until(giveUp) || !cadence.Sleep(ctx, delay) {
			return r
		}
	}
}

// call invokes an API method, and retries after temporary errors.
func call[Q, A any](ctx context.Context, t *tools, method func(context.Context, Q, ...grpc.CallOption) (A, error), q Q) (answer A, err error) {
	err = t.retry(ctx, func() (err error) {
		answer, err = method(ctx, q)
		return err
	})
	return answer, err
}

// optional makes an API call that only adds detail to an answer. It returns nil after an error, for example if the key may not read.
func optional[Q, A any](ctx context.Context, method func(context.Context, Q, ...grpc.CallOption) (*A, error), q Q) *A {
	ctx, cancel := context.WithTimeout(ctx, optionalLimit)
	defer cancel()
	answer, err := method(ctx, q)
	if err != nil {
		return nil
	}
	return answer
}
