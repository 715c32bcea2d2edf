package plug

import (
	"context"
	"net/http"
	"time"
)

// Protocol serves the clients of another product, as SQS does. It is safe for concurrent use.
type Protocol interface {
	// Name is the action under which the audit records a refused request.
	Name() string
	// Recognises reports whether a request is from a client of the protocol. It must not read the body. The node's own routes
	// and the console's files take precedence.
	Recognises(*http.Request) bool
	// Begin starts a request, which is not admitted yet. usesTLS is true if the client has used TLS, to the node or to a proxy.
	Begin(r *http.Request, usesTLS bool) Call
	// Close ends the protocol's background work. The server calls it after the last request has ended.
	Close()
}

// Call is one request of a Protocol. The server calls Terms first, Perform only if it admits the request, and Answer last.
type Call interface {
	// Terms says how to admit the request.
	Terms() Terms
	// Perform carries out the request. ctx is for its API calls. key is nil if the caller has none.
	Perform(ctx context.Context, key *Key, body []byte) error
	// Answer sets the response's headers, and returns its status and body. err is nil, an error that the Call has returned, or
	// the server's refusal: see Node.RefusalOf.
	Answer(header http.Header, err error) (status int, body []byte)
}

// Terms describe a request before its body is read.
type Terms struct {
	// Signature is nil if the request is not signed. The request may then have a key in its Authorization header.
	Signature Signature
	// MaxBytes returns the limit of the body, given the node's limit of a packet's content.
	MaxBytes func(content int64) int64
	// Copies is how often the body is in memory at once. It must be at least 1.
	Copies int64
	// Settles admits the request itself as a settlement. Its API calls need a context from AsSettlement.
	Settles bool
	// Call and Try identify a client's repeated request, whose pulls take back the leases of its earlier tries. Both may be zero.
	Call string
	Try  int
	// Insecure rewords the refusal of a connection, and NoKey replaces that of a request without a key. Both may be nil.
	Insecure func(error) error
	NoKey    error
}

type settlementKey struct{}

// AsSettlement returns a context for the API calls that it takes to settle or renew packets, such as the lookup of a queue.
// Calls that wait for packets cannot keep them out at a limit on requests or connections.
func AsSettlement(ctx context.Context) context.Context {
	return context.WithValue(ctx, settlementKey{}, true)
}

// IsSettlement reports whether ctx comes from AsSettlement.
func IsSettlement(ctx context.Context) bool { return ctx.Value(settlementKey{}) != nil }

// Signature proves that a client has a key, without sending the key.
type Signature interface {
	// AccessKeyID names the key.
	AccessKeyID() string
	// Check returns an error if the signature is malformed or too old. It needs no body.
	Check(now time.Time) error
	// Verify returns an error unless the key has signed the request.
	Verify(body []byte, key string) error
}

// Key describes the key of an admitted caller.
type Key struct{ Name, Namespace string }
