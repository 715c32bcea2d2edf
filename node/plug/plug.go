// Package plug is the contract between the server and the integrations that serve on its HTTP port. The server and an
// integration both import it, and neither imports the other. Package integrations fills in the Integrations.
//
// The server owns all that protects a node: it checks the origin, identifies the key, applies the limits, writes the audit, and
// reads the body within its memory budget. An integration then gets the admitted request, and makes calls of the public API.
// Each such call is admitted again, like the same call over gRPC.
package plug

import (
	"context"
	"iter"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Integrations are what the program's entry adds to a server. With the zero value, a node serves only its own API.
type Integrations struct {
	// Protocols are asked in order whether a request is theirs.
	Protocols []func(Node) Protocol
	// Routes serve routes of waystation.proto, by the route's name.
	Routes map[string]func(Node) Route
	// Webhooks may be nil. The node then has no route and no keys for webhooks.
	Webhooks Webhooks
}

// Node is what an integration gets from the server. A starting node refuses every request, so call API and OwnAPI only
// once a request has been admitted, or Ready has returned true.
type Node struct {
	// API connects to the public API, as the caller whose request a call's context belongs to. It has the unary calls, and a
	// PublishStream of one frame. While the node drains, a call fails with the error that draining returns. That should not be
	// a gRPC status, because retries of the call would delay the node's shutdown.
	API func(draining func(message string) error) grpc.ClientConnInterface
	// OwnAPI is like API, but its calls have the node's own authority: they need no key, and have no limits and no audit.
	// Its pulls create no group.
	OwnAPI func(draining func(message string) error) grpc.ClientConnInterface
	// TrackAnswer returns a context for a part of a request. The part's leases are taken back if finish gets false.
	TrackAnswer func(context.Context) (_ context.Context, finish func(sent bool))
	// RefusalOf describes one of the server's errors, and logs it if it is an internal error.
	RefusalOf func(error) Refusal
	// ContentLimit returns the size of the largest content that a namespace accepts. It does not block, and may be nil.
	ContentLimit func(namespace string) int
	// Restarting reports whether the node is starting or draining. The server then closes each connection after its response.
	Restarting func() bool
	// Ready reports whether the node passes its readiness check. It does not block.
	Ready func() bool
	// Labelled yields the value of each label whose name has the prefix, with its group, for all namespaces. It reads this node's
	// copy of the groups, and does not block. It is nil while the node starts.
	Labelled func(prefix string) iter.Seq2[Group, string]
	Logger   *slog.Logger
	// Registerer gets the integration's metrics. It is nil while the node starts.
	Registerer prometheus.Registerer
}

// Group names a consumer group.
type Group struct{ Namespace, Name string }

// Refusal is the server's reason for refusing a request.
type Refusal struct {
	Status  int    // of HTTP
	Message string // it may quote a key from the request, so redact it
	Detail  *waystationv1.Error
}
