package api

import (
	"context"
	"sync"

	"google.golang.org/grpc/metadata"

	"github.com/waystation/waystation/actors/delivery"
)

// answer collects the functions that wait to learn whether the answer to a client's request has left the node.
type answer struct {
	mu       sync.Mutex
	waiting  []func(sent bool)
	finished bool
}

type answerKey struct{}

// TrackAnswer returns the context for a request that may lease packets. The caller must call finish once, and say whether it has
// sent the answer with those packets. If a request is served inside another one, its answer counts as sent only if the outer one is sent too.
func TrackAnswer(ctx context.Context) (_ context.Context, finish func(sent bool)) {
	a := new(answer)
	return context.WithValue(ctx, answerKey{}, a), func(sent bool) {
		a.mu.Lock()
		list := a.waiting
		a.waiting, a.finished = nil, true
		a.mu.Unlock()
		for _, then := range list {
			if sent {
				AfterAnswer(ctx, then)
			} else {
				then(false)
			}
		}
	}
}

// AfterAnswer calls the function once, when the request of ctx has ended. The function must not block. It is called at once
// if ctx does not come from TrackAnswer, or belongs to background work that outlives its request.
func AfterAnswer(ctx context.Context, then func(sent bool)) {
	a, ok := ctx.Value(answerKey{}).(*answer)
	if !ok {
		then(true)
		return
	}
	a.mu.Lock()
	late := a.finished
	if !late {
		a.waiting = append(a.waiting, then)
	}
	a.mu.Unlock()
	if late {
		then(ctx.Err() == nil)
	}
}

// awaitsAnswer reports whether the request of ctx has leased packets, and has not sent them yet.
func awaitsAnswer(ctx context.Context) bool {
	a, ok := ctx.Value(answerKey{}).(*answer)
	if !ok {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.waiting) > 0
}

// forwardedReceived is the gRPC metadata key for delivery.LeaseRef.Received in a call between nodes. The public port ignores it.
const forwardedReceived = "waystation-received"

// ForwardingReceived returns the context for forwarding renewals that have delivery.LeaseRef.Received.
func ForwardingReceived(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, forwardedReceived, "1")
}

// clientHasLeases reports whether the renewals in ctx are a client's. An integration may also renew leases before it hands them out.
func (c *Calls) clientHasLeases(ctx context.Context) bool {
	if c.forPeers {
		return len(metadata.ValueFromIncomingContext(ctx, forwardedReceived)) > 0
	}
	return !awaitsAnswer(ctx)
}

type tryKey struct{}

// WithTry returns a context whose pulls take back the leases of the client's earlier requests for the same call: see delivery.Try.
func WithTry(ctx context.Context, call string, number int) context.Context {
	return context.WithValue(ctx, tryKey{}, delivery.Try{Call: call, Number: number})
}
