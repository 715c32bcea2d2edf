// Package nsmeta names the namespace of gRPC calls. The Go client and the command line use it.
//
// A node from before namespaces ignores the metadata, and would act in the default namespace. A
// connection therefore makes no call in a namespace until its node has confirmed, in the response
// header of a harmless call, that the namespace exists.
package nsmeta

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/protocol/apispec"
	"github.com/waystation/waystation/internal/protocol/namespace"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Field is the field of the errors that concern a request's namespace.
const Field = "namespace"

// ClusterWide reports whether a method, given by its full name, works without a namespace. Such a call
// succeeds even if its metadata names a namespace that does not exist.
func ClusterWide(method string) bool {
	call := apispec.OfMethod(method)
	return call != nil && call.Is(waystationv1.CallSpec_NO_NAMESPACE)
}

type contextKey struct{}

// NewContext returns a context whose calls are made in the named namespace, instead of the one that
// was given to [DialOptions].
func NewContext(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, contextKey{}, name)
}

// DialOptions returns the options for one connection whose calls are made in the named namespace. An
// empty name means the namespace of the calls' key, or else the default one. The name "default" is sent
// like any other, so that the key of another namespace is refused.
func DialOptions(name string) []grpc.DialOption {
	c := &connection{name: name}
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(c.unary), grpc.WithChainStreamInterceptor(c.stream)}
}

// connection adds the namespace to the calls of one connection.
type connection struct {
	name string
	// confirmed has the names that the node has confirmed. A proxy that strips the metadata would send all calls to the default namespace.
	confirmed sync.Map
}

func (c *connection) unary(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	ctx, err := c.prepare(ctx, cc, method)
	if err != nil {
		return err
	}
	return invoke(ctx, method, req, reply, cc, opts...)
}

func (c *connection) stream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	ctx, err := c.prepare(ctx, cc, method)
	if err != nil {
		return nil, err
	}
	return open(ctx, desc, cc, method, opts...)
}

// prepare returns the context for a call, once the call is safe to make.
func (c *connection) prepare(ctx context.Context, cc *grpc.ClientConn, method string) (context.Context, error) {
	name, ok := ctx.Value(contextKey{}).(string)
	if !ok {
		name = c.name
	}
	if name == "" {
		return ctx, nil
	}
	md, _ := metadata.FromOutgoingContext(ctx)
	md = metadata.Join(md) // never nil
	md.Set(namespace.MetadataKey, name)
	ctx = metadata.NewOutgoingContext(ctx, md)
	if _, ok := c.confirmed.Load(name); ok || name == namespace.DefaultName || ClusterWide(method) {
		return ctx, nil
	}
	if err := confirm(ctx, cc, name); err != nil {
		return nil, err
	}
	c.confirmed.Store(name, true)
	return ctx, nil
}

// confirm returns nil if the node has the namespace that ctx names in its metadata.
func confirm(ctx context.Context, cc *grpc.ClientConn, name string) error {
	var header metadata.MD
	ctx = NewContext(ctx, "") // so that this call is not confirmed in turn
	_, err := waystationv1.NewWaystationClient(cc).ResolveRepository(ctx, &waystationv1.ResolveRepositoryRequest{RepoId: "r"}, grpc.Header(&header))
	switch {
	case slices.Contains(header.Get(namespace.MetadataKey), name):
		return nil
	case err != nil:
		return err
	}
	return unconfirmed(name)
}

// unconfirmed returns the error for a node that has ignored the namespace.
func unconfirmed(name string) error {
	message := fmt.Sprintf("the node does not confirm the namespace %q, so nothing was sent: "+
		"let a proxy pass the metadata %s in both directions", name, namespace.MetadataKey)
	st := status.New(codes.NotFound, Field+": "+message)
	if detailed, err := st.WithDetails(&waystationv1.Error{Code: "NOT_FOUND", Field: Field, Message: message}); err == nil {
		st = detailed
	}
	return st.Err()
}
