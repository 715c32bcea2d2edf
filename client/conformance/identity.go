package conformance

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/protocol/clusterid"
)

const ownCluster, otherCluster = "scripted", "other"

// identity is the cluster to which a node belongs. A stranger stores packets like any node, so that a script sees them.
type identity struct{ stranger, unready atomic.Bool }

// step executes a script step such as the "is a stranger" in `node 2 is a stranger`. It returns false for an unknown step.
func (i *identity) step(text string) bool {
	flag := map[string]*atomic.Bool{"is a stranger": &i.stranger, "is not ready": &i.unready}[text]
	if flag != nil {
		flag.Store(true)
	}
	return flag != nil
}

// check returns the id that the node states, and whether the node refuses a request that expects the given ids.
func (i *identity) check(expected []string) (stated string, refused bool) {
	stated = ownCluster
	if i.stranger.Load() {
		stated = otherCluster
	}
	return stated, len(expected) > 0 && expected[0] != stated
}

func (n *node) withIdentity(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		stated, refused := n.identity.check(r.Header[clusterid.Header])
		w.Header().Set(clusterid.Header, stated)
		isProbe := r.URL.Path == "/readyz"
		if refused && !isProbe {
			n.cluster.events.add("turned-away node=%d", n.number)
		}
		if refused || isProbe && n.identity.unready.Load() {
			refuse(w, http.StatusServiceUnavailable, "UNAVAILABLE")
			return
		}
		next.ServeHTTP(w, r)
	})
}

func (n *node) identityOptions() []grpc.ServerOption {
	unary := func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		defer n.stateCluster(ctx)
		if info.FullMethod != healthv1.Health_Check_FullMethodName {
			if err := n.turnAway(ctx); err != nil {
				return nil, err
			}
		} else if _, refused := n.identity.check(metadata.ValueFromIncomingContext(ctx, clusterid.MetadataKey)); refused || n.identity.unready.Load() {
			return &healthv1.HealthCheckResponse{Status: healthv1.HealthCheckResponse_NOT_SERVING}, nil
		}
		return handle(ctx, req)
	}
	stream := func(srv any, s grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
		defer n.stateCluster(s.Context())
		if err := n.turnAway(s.Context()); err != nil {
			return err
		}
		return handle(srv, identifiedStream{s, n, n.identity.stranger.Load()})
	}
	return []grpc.ServerOption{grpc.ChainUnaryInterceptor(unary), grpc.ChainStreamInterceptor(stream)}
}

func (n *node) stateCluster(ctx context.Context) {
	stated, _ := n.identity.check(nil)
	_ = grpc.SetTrailer(ctx, metadata.Pairs(clusterid.MetadataKey, stated)) // fails only if the call has ended
}

func (n *node) turnAway(ctx context.Context) error {
	if _, refused := n.identity.check(metadata.ValueFromIncomingContext(ctx, clusterid.MetadataKey)); !refused {
		return nil
	}
	n.cluster.events.add("turned-away node=%d", n.number)
	return status.Error(codes.Unavailable, "the scripted node belongs to another cluster")
}

// identifiedStream ends when its node has become a stranger, as it would by the restart of a real node.
type identifiedStream struct {
	grpc.ServerStream
	node       *node
	ofStranger bool
}

// RecvMsg implements grpc.ServerStream.
func (s identifiedStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	if s.ofStranger != s.node.identity.stranger.Load() {
		return errBroken
	}
	return nil
}

// clusterWarnings returns an event for each warning about another cluster in a driver's standard error.
func clusterWarnings(text string) (events []string) {
	if strings.Contains(text, "belongs to cluster "+otherCluster+", but cluster "+ownCluster) {
		events = append(events, "warned-of-stranger")
	}
	if strings.Contains(text, "changed from cluster "+ownCluster+" to cluster "+otherCluster) {
		events = append(events, "warned-of-change")
	}
	return events
}
