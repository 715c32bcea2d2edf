package client

import (
	"cmp"
	"context"
	"errors"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/protocol/clusterid"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// fromStatus converts a gRPC status to an *Error. If ctx has ended, it returns the context's cause
// instead. No other code in the package maps statuses.
func fromStatus(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if _, own := errors.AsType[*Error](err); own || errors.Is(err, ErrClosed) {
		return err
	}
	st := status.Convert(err)
	e := &Error{Code: codeOf(st.Code()), Message: st.Message()}
	for _, d := range st.Details() {
		e.applyDetail(d)
	}
	return e
}

func (e *Error) applyDetail(d any) {
	switch d := d.(type) {
	case *errdetails.RetryInfo:
		e.RetryAfter = d.GetRetryDelay().AsDuration()
	case *errdetails.BadRequest:
		if v := d.GetFieldViolations(); len(v) > 0 {
			e.Field = v[0].GetField()
		}
	case *errdetails.ErrorInfo:
		// Waystation's own codes, for which gRPC has no equivalent: STALE_LEASE, FENCED.
		e.Code = cmp.Or(d.GetReason(), e.Code)
	case *waystationv1.Error:
		*e = *errorFromProto(d)
	}
}

func codeOf(c codes.Code) string {
	switch c {
	case codes.InvalidArgument, codes.OutOfRange:
		return CodeInvalidArgument
	case codes.NotFound:
		return CodeNotFound
	case codes.ResourceExhausted:
		return CodeResourceExhausted
	case codes.Unavailable, codes.Canceled:
		return CodeUnavailable
	case codes.Unknown, codes.DeadlineExceeded, codes.Aborted:
		return CodeUnknown
	case codes.FailedPrecondition:
		return CodeStaleLease
	case codes.Unauthenticated:
		return CodeUnauthenticated
	case codes.PermissionDenied:
		return CodePermissionDenied
	case codes.Unimplemented:
		return CodeUnimplemented
	}
	return CodeInternal
}

// endsStreams reports whether reopening a stream that ended with err would fail in the same way. If the node had admitted the stream,
// a revoked or expired key does not count, because the key's file may have another key by now.
func endsStreams(err error, admitted bool) bool {
	return isFatal(err) && (!admitted || ErrorCode(err) != CodeUnauthenticated)
}

// isOtherCluster reports whether a node has refused a call because it belongs to another cluster.
func isOtherCluster(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == CodeUnavailable && e.Field == clusterid.Field
}

// isFatal reports whether a call that failed with err would fail in the same way again.
func isFatal(err error) bool {
	switch ErrorCode(err) {
	case CodeUnauthenticated, CodePermissionDenied, CodeUnimplemented:
		return true
	}
	return isMissingNamespace(err)
}

func errorFromProto(e *waystationv1.Error) *Error {
	if e == nil {
		return nil
	}
	return &Error{
		Code: e.GetCode(), Field: e.GetField(), Message: e.GetMessage(),
		RetryAfter: millis(e.GetRetryAfterMs()), Expected: e.GetExpectedSequence(), Leader: e.GetLeader(),
	}
}

func errorFromView(e *wire.ErrorView) *Error {
	if e == nil {
		return nil
	}
	return &Error{Code: e.Code, Field: e.Field, Message: e.Message, RetryAfter: millis(e.RetryAfterMs), Expected: e.Expected, Leader: e.Leader}
}

// errorOf converts e to an error, and a nil *Error to a nil error.
func errorOf(e *Error) error {
	if e == nil {
		return nil
	}
	return e
}
