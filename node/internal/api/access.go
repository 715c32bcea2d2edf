package api

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/externalscaler"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/nsmeta"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/access/edge"
	"github.com/waystation/waystation/node/internal/access/quota"
)

// SetGate sets who admits the calls. Without a gate, all calls that have a rule are admitted. It must be
// called before the first call.
func (c *Calls) SetGate(g *access.Gate) { c.gate = g }

// errNoRule refuses a call that access.NewRules does not list.
var errNoRule = &refuse.Refusal{Code: refuse.CodePermissionDenied, Message: "this call has no access rule, so nobody may make it"}

// NewCaller returns the Caller for a new call from a client, or nil if g is nil.
func NewCaller(g *access.Gate, rule *access.Rule, local net.Addr, forwardedFor []string) *access.Caller {
	if g == nil {
		return nil
	}
	return g.NewCaller(rule, edge.Of(local), forwardedFor)
}

// Enter admits an authenticated caller to its namespace, and returns the call's context. The argument `named` holds the values of the
// namespace header. For a cluster-wide call, an unknown namespace is not an error. c may be nil if the call names no namespace.
func (c *Calls) Enter(ctx context.Context, caller *access.Caller, named []string, clusterWide bool) (_ context.Context, err error) {
	if err := caller.ChooseKey(named); err != nil {
		return ctx, err
	}
	if caller.Confined() { // before any lookup, which would show what other namespaces exist
		ref, err := caller.OwnNamespace(named...)
		if err != nil {
			return ctx, err
		}
		ctx = namespace.NewContext(ctx, ref)
	} else if ctx, err = c.enterNamed(ctx, named); err != nil && !clusterWide {
		return ctx, err
	}
	if caller == nil {
		return ctx, nil
	}
	return caller.Enter(ctx, namespace.FromContext(ctx))
}

// Finish ends a call, and returns its error. If the call was canceled because its key is no longer valid, the error says so.
func Finish(ctx context.Context, caller *access.Caller, rule *access.Rule, err error) error {
	if err == nil {
		caller.Finish(ctx, nil)
		return nil
	}
	if ended := caller.Err(); ended != nil && rule.Is(access.Lasts) && !rule.Is(access.EndsItself) {
		err = ended
	}
	e := ErrorOfCall(err)
	caller.Finish(ctx, &access.Failure{Code: e.Code, Message: e.Error()})
	return err
}

// credentialSource returns the values of a call's Authorization header and of its namespace's header.
type credentialSource func(ctx context.Context) (authorization, namespaces []string)

func headerCredentials(ctx context.Context) (authorization, namespaces []string) {
	return metadata.ValueFromIncomingContext(ctx, "authorization"), metadata.ValueFromIncomingContext(ctx, namespace.MetadataKey)
}

// admitStream wraps the handler of a gRPC method, so that it runs only for an admitted caller, with the
// caller and its namespace in the stream's context.
func (c *Calls) admitStream(method string, credentials credentialSource, h grpc.StreamHandler) grpc.StreamHandler {
	rule, clusterWide := c.rules[ruleName(method)], nsmeta.ClusterWide(method)
	return func(srv any, stream grpc.ServerStream) (err error) {
		if rule == nil {
			return grpcError(errNoRule)
		}
		ctx, caller, err := c.admitGRPC(stream.Context(), rule, credentials, clusterWide)
		defer func() { // also after a panic
			if ended := Finish(stream.Context(), caller, rule, err); !errors.Is(ended, err) {
				err = GRPCError(ended)
			}
		}()
		if err != nil {
			setRateLimitTrailer(stream, caller)
			return GRPCError(err)
		}
		if ref := namespace.FromContext(ctx); ref.ID != namespace.Default { // see package nsmeta
			if err := stream.SetHeader(metadata.Pairs(namespace.MetadataKey, ref.Name)); err != nil {
				return GRPCError(context.Canceled) // the client has closed the stream, which gRPC would report as an internal error
			}
		}
		err = h(srv, admittedStream{stream, ctx})
		if e := ErrorInNamespace(ctx, err); e != nil && !c.forPeers {
			err = grpcError(e)
		}
		setRateLimitTrailer(stream, caller)
		return err
	}
}

func (c *Calls) admitGRPC(ctx context.Context, rule *access.Rule, credentials credentialSource, clusterWide bool) (context.Context, *access.Caller, error) {
	if c.forPeers {
		return AdmitForwarded(ctx, c.namespaces, c.gate, rule)
	}
	var local net.Addr
	if p, ok := peer.FromContext(ctx); ok {
		local = p.LocalAddr
	}
	var caller *access.Caller // nil for the node itself
	if ctx.Value(asNodeKey{}) == nil {
		caller = NewCaller(c.gate, rule, local, metadata.ValueFromIncomingContext(ctx, "x-forwarded-for"))
	}
	authorization, namespaces := credentials(ctx)
	if caller != nil {
		if metadata.ValueFromIncomingContext(ctx, apikey.RenewsMetadataKey) != nil {
			caller.RenewsToken()
		}
		if err := caller.Identify(ctx, authorization); err != nil {
			return ctx, caller, err
		}
	}
	ctx, err := c.Enter(ctx, caller, namespaces, clusterWide)
	return ctx, caller, err
}

// ruleName returns the name of the rule for a gRPC method, given by its full name.
func ruleName(method string) string {
	switch service, name, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/"); service {
	case waystationv1.Waystation_ServiceDesc.ServiceName:
		return name
	case externalscaler.ExternalScaler_ServiceDesc.ServiceName:
		return "scaler " + name
	case "grpc.health.v1.Health":
		return "health"
	case "grpc.reflection.v1.ServerReflection", "grpc.reflection.v1alpha.ServerReflection":
		return "reflection"
	}
	return ""
}

// AdmitOther runs a streaming call of another service on the clients' port, such as reflection, if its
// caller is admitted.
func (g *GRPC) AdmitOther(method string, srv any, stream grpc.ServerStream, h grpc.StreamHandler) error {
	if g.IsPublic(method) {
		return h(srv, stream)
	}
	return g.calls.admitStream(method, headerCredentials, h)(srv, stream)
}

// IsPublic reports whether a gRPC method needs no key.
func (g *GRPC) IsPublic(method string) bool {
	rule := g.calls.rules[ruleName(method)]
	return rule != nil && rule.Is(access.Public)
}

// ErrNoRule returns the status for a call that has no rule.
func ErrNoRule() error { return grpcError(errNoRule) }

type admittedStream struct {
	grpc.ServerStream
	ctx context.Context
}

// Context implements grpc.ServerStream.
func (s admittedStream) Context() context.Context { return s.ctx }

func setRateLimitTrailer(stream grpc.ServerStream, caller *access.Caller) {
	if r, ok := caller.Limit(); ok {
		stream.SetTrailer(metadata.Pairs(RateLimitFields(r)...))
	}
}

// RateLimitFields returns the names and values of the headers or trailers that describe a limit.
func RateLimitFields(r quota.Rate) []string {
	return []string{
		"RateLimit-Resource", r.Resource(), "RateLimit-Limit", strconv.FormatUint(r.Limit, 10),
		"RateLimit-Remaining", strconv.FormatUint(r.Remaining, 10), "RateLimit-Reset", strconv.FormatInt(int64((r.Reset+time.Second-1)/time.Second), 10),
	}
}
