// Package scope converts between plain and stored names, on a partition's leader. A stored name has its namespace's prefix, and a
// plain name does not. Above this package, in node/internal/api and node/internal/route, a request has plain names, and the context
// holds its namespace. Below it, in actors, all names are stored names. Start with delivery.go.
//
// A plain name that begins with such a prefix is refused, because it would give access to another namespace. Published packets
// bypass this package, because their bytes must stay as they were sent. Their namespace is in actors.Frame instead.
package scope

import (
	"context"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// Repository validates a repository's plain name, and returns its stored name in the namespace of ctx.
// The error is a *refuse.Refusal.
func Repository(ctx context.Context, plain string) (string, error) {
	if err := refuse.CheckPlainRepository(plain); err != nil {
		return "", err
	}
	return namespace.FromContext(ctx).ID.Qualify(plain), nil
}

// Group is like Repository for a consumer group.
func Group(ctx context.Context, plain string) (string, error) {
	if err := delivery.CheckGroup(plain); err != nil {
		return "", err
	}
	return namespace.FromContext(ctx).ID.Qualify(plain), nil
}

// Relay is a relay whose Unpark takes a plain name.
type Relay struct{ *actors.Relay }

// Unpark implements api.Relay.
func (r Relay) Unpark(ctx context.Context, repo string) (was bool, err error) {
	if repo, err = Repository(ctx, repo); err != nil {
		return false, err
	}
	return r.Relay.Unpark(ctx, repo)
}
