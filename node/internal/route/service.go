package route

import (
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"

	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/api"
)

// maxPeerStreams limits the streams on one connection between two nodes. Each worker's session uses
// one stream.
const maxPeerStreams = 1 << 16

// ServerOptions returns the options, including the codec, that a gRPC server needs for Register. The caller adds the
// options that depend on the node's memory.
func ServerOptions(limits wire.Limits) []grpc.ServerOption {
	pool := codec.NewPool()
	return []grpc.ServerOption{
		grpc.ForceServerCodecV2(codec.NewServer(pool, limits)), experimental.BufferPool(pool),
		grpc.MaxRecvMsgSize(max(64<<20, 2*limits.MessageBytes())),
		grpc.MaxConcurrentStreams(maxPeerStreams),
		grpc.WaitForHandlers(true),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
		// A node that loses power closes no connection. Without pings, that node's sessions would stay open here.
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 15 * time.Second, Timeout: 10 * time.Second}),
	}
}

// Service serves the routers of other nodes on the peer port.
type Service struct {
	r        *Router
	calls    *api.GRPC
	readers  sync.WaitGroup
	workRule *access.Rule
}

// Register adds the public API to s, for requests that other nodes forward. These calls serve only the local partitions and are
// never forwarded again, so clients must not use s. The given api.Health should not report a drain while the node still leads
// partitions. The result implements the router's part of peerv1.PeerServer.
func (r *Router) Register(s grpc.ServiceRegistrar, cluster api.Cluster, health *api.Health) *Service {
	calls := api.NewCalls(r.relay, r.delivery, cluster, health, r.cfg.Limits)
	calls.ServePeers(r.cfg.Namespaces)
	calls.SetGate(r.cfg.Gate)
	v := &Service{r: r, calls: api.NewGRPC(calls, 0), workRule: access.NewRules()["Work"]}
	v.calls.Register(s)
	return v
}

// Wait blocks until the goroutines of all streams have ended. They end once the server is stopped.
func (v *Service) Wait() {
	v.calls.Wait()
	v.readers.Wait()
}
