package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/node/internal/api"
	"github.com/waystation/waystation/node/internal/route"
)

// These buffer and window sizes measured 8 to 10 % faster than gRPC's defaults.
const (
	bufferBytes = 128 * kib
	windowBytes = 4 * mib
	// handshakeTimeout limits a new connection's gRPC handshake.
	handshakeTimeout = 10 * time.Second
	maxStreams       = 1024 // per connection
	maxHeaderBytes   = 64 * kib
)

// apiServers are the gRPC and HTTP servers for clients.
type apiServers struct {
	grpc        *grpc.Server
	health      *health.Server
	http        *http.Server
	httpPort    net.Listener
	handler     atomic.Pointer[http.Handler] // replaced when the node starts to serve
	calls       *api.GRPC                    // nil until startGRPC
	start       *startGate
	clusterID   func() string // returns "" while the node has no cluster
	streams     *api.Streams  // the work streams over HTTP; nil until the node serves
	logger      *slog.Logger
	serving     sync.WaitGroup
	failed      chan error   // receives the error of a server that stopped by itself
	activeCalls atomic.Int64 // open streams of the API
}

// peerOptions returns the options of the gRPC server for the other nodes.
func peerOptions(l wire.Limits, largest int) []grpc.ServerOption {
	return append(route.ServerOptions(l),
		grpc.MaxRecvMsgSize(max(largest, l.MessageBytes())),
		grpc.ReadBufferSize(bufferBytes), grpc.WriteBufferSize(bufferBytes),
		grpc.InitialWindowSize(windowBytes), grpc.InitialConnWindowSize(windowBytes),
		grpc.MaxHeaderListSize(maxHeaderBytes), grpc.ConnectionTimeout(handshakeTimeout),
	)
}

// A client whose machine has died does not close its connection. The node notices within
// keepaliveInterval plus keepaliveTimeout. That must be less than the default lease; otherwise the
// dead worker's packets would be granted to it again and charged another attempt.
const keepaliveInterval, keepaliveTimeout = 15 * time.Second, 10 * time.Second

func newAPIServers(l wire.Limits, largest, window int, withTLS bool, logger *slog.Logger) *apiServers {
	readBuffer := bufferBytes
	if withTLS { // TLS has a buffer of its own, and gRPC would keep a second one for each connection's life
		readBuffer = 0
	}
	f := &apiServers{health: health.NewServer(), start: newStartGate(), logger: logger, failed: make(chan error, 2), clusterID: func() string { return "" }}
	pool := codec.NewPool() // gRPC's own pool would clear each buffer before it receives into it
	f.grpc = grpc.NewServer(
		grpc.ForceServerCodecV2(codec.NewServer(pool, l)), experimental.BufferPool(pool),
		grpc.MaxRecvMsgSize(max(largest, l.MessageBytes())),
		grpc.ReadBufferSize(readBuffer), grpc.WriteBufferSize(bufferBytes),
		grpc.InitialWindowSize(int32(window)), grpc.InitialConnWindowSize(windowBytes),
		grpc.MaxConcurrentStreams(maxStreams), grpc.MaxHeaderListSize(maxHeaderBytes),
		grpc.ConnectionTimeout(handshakeTimeout), grpc.WaitForHandlers(true),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: keepaliveInterval, Timeout: keepaliveTimeout, MaxConnectionIdle: 15 * time.Minute}),
		grpc.StatsHandler(budgetStats{}), grpc.ChainUnaryInterceptor(f.keepClusterUnary, f.recoverUnary, uncompressedUnary),
		grpc.ChainStreamInterceptor(f.nameFullDisks, f.recoverStream, f.keepClusterStream, uncompressedStream),
	)
	healthv1.RegisterHealthServer(f.grpc, f.health)
	f.setReady(false)
	f.setServing(livenessService, false)
	f.http = &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			closeIfCrowded(r.Context(), w)
			(*f.handler.Load()).ServeHTTP(w, r)
		}),
		ReadHeaderTimeout: 10 * time.Second, ReadTimeout: time.Minute, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: maxHeaderBytes,
		ErrorLog:    slog.NewLogLogger(logger.Handler(), slog.LevelDebug), // malformed requests deserve no warning
		ConnContext: markConn,
	}
	return f
}

// startHTTP starts the HTTP server with pages as its handler.
func (s *apiServers) startHTTP(l net.Listener, pages http.Handler) {
	s.handler.Store(&pages)
	s.httpPort = l
	s.serving.Go(func() {
		if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			s.failed <- fmt.Errorf("serve HTTP: %w", err)
		}
	})
}

// startGRPC starts the gRPC server. The startGate holds its calls back until openAPI.
func (s *apiServers) startGRPC(l net.Listener, calls *api.GRPC) {
	s.calls = calls
	calls.Register(s.grpc)
	reflection.Register(s.grpc)
	s.serving.Go(func() {
		s.start.wait(context.Background(), quietStart)
		if err := s.grpc.Serve(l); err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			s.failed <- fmt.Errorf("serve gRPC: %w", err)
		}
	})
}

// openAPI admits all gRPC calls, and replaces the HTTP handler with pages.
func (s *apiServers) openAPI(pages http.Handler) {
	s.handler.Store(&pages)
	s.setServing(livenessService, true)
	s.start.serving.Store(true)
	s.start.end()
}

// awaitHandler implements httpapi.Config.AwaitStart.
func (s *apiServers) awaitHandler(ctx context.Context) http.Handler {
	if s.start.wait(ctx, httpStartPatience); !s.start.serving.Load() {
		return nil
	}
	return *s.handler.Load()
}

// livenessService is the service name for gRPC health checks that succeed even if the node is not ready.
const livenessService = "liveness"

// setReady updates gRPC's health service, so that it reports the same readiness as /readyz. It has no effect once the node is draining.
func (s *apiServers) setReady(ready bool) { s.setServing("", ready) }

func (s *apiServers) setServing(service string, serving bool) {
	status := healthv1.HealthCheckResponse_NOT_SERVING
	if serving {
		status = healthv1.HealthCheckResponse_SERVING
	}
	s.health.SetServingStatus(service, status)
}

// drainQuietPeriod is how long clients get to notice the shutdown after the last call has ended.
const drainQuietPeriod = 200 * time.Millisecond

// drain stops gRPC once its calls have ended, and HTTP after that, so that /readyz reports the
// drain for as long as it lasts. Calls that are still running when ctx ends are aborted.
func (s *apiServers) drain(ctx context.Context) {
	s.health.Shutdown()
	graceful := make(chan struct{})
	go func() {
		s.grpc.GracefulStop()
		close(graceful)
	}()
	// Do not wait for GracefulStop alone: it waits for every client, including dead ones and those
	// that only watch the node's health.
	if !s.awaitQuiet(ctx, graceful) || !s.awaitStreams(ctx) {
		s.logger.Warn("drain took too long", slog.String("left", "running calls are aborted"))
	}
	s.grpc.Stop()
	<-graceful
	// Shutdown drops a request that arrives on an accepted connection. A proxy cannot repeat that request, so it would answer 502.
	// Serve now fails, but nobody reads s.failed during a drain.
	_ = s.httpPort.Close()
	cadence.Sleep(ctx, drainQuietPeriod)
	if err := s.http.Shutdown(ctx); err != nil {
		_ = s.http.Close() // drops the connections that Shutdown waited for
	}
	s.wait()
}

// awaitQuiet waits until over is closed or no call has been active for drainQuietPeriod. It returns
// false if ctx ends first.
func (s *apiServers) awaitQuiet(ctx context.Context, over <-chan struct{}) bool {
	tick := time.NewTicker(drainQuietPeriod / 10)
	defer tick.Stop()
	for quietTicks := 0; quietTicks < 10; quietTicks++ {
		select {
		case <-over:
			return true
		case <-tick.C:
		case <-ctx.Done():
			return false
		}
		if s.activeCalls.Load() > 0 {
			quietTicks = 0
		}
	}
	return true
}

// awaitStreams waits until the HTTP work streams have ended, and returns false if ctx ends first. Call it before
// http.Server.Shutdown closes the port, because the workers need the port to send their settlements.
func (s *apiServers) awaitStreams(ctx context.Context) bool {
	for s.streams.Len() > 0 {
		if !cadence.Sleep(ctx, drainQuietPeriod/10) {
			return false
		}
	}
	return true
}

// stopNow stops both servers and aborts their calls.
func (s *apiServers) stopNow() {
	s.grpc.Stop()
	s.start.end()
	_ = s.http.Close() // the server is stopped whatever the error
	s.wait()
}

func (s *apiServers) wait() {
	s.serving.Wait()
	if s.calls != nil {
		s.calls.Wait()
	}
	s.awaitStreams(context.Background()) // needs no timeout, because the streams end when their connections close
}

func (s *apiServers) recoverUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (_ any, err error) {
	defer s.finishCall(info.FullMethod, &err)
	if s.calls != nil && !s.calls.IsPublic(info.FullMethod) { // the API's own calls are all streams
		return nil, api.ErrNoRule()
	}
	return handle(ctx, req)
}

func (s *apiServers) recoverStream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) (err error) {
	defer s.finishCall(info.FullMethod, &err)
	if !s.start.serving.Load() && !s.calls.IsPublic(info.FullMethod) {
		if err := s.start.admit(stream.Context(), info.FullMethod); err != nil {
			return err
		}
	}
	if _, ours := srv.(*api.GRPC); !ours {
		return s.calls.AdmitOther(info.FullMethod, srv, stream, handle)
	}
	s.activeCalls.Add(1)
	defer s.activeCalls.Add(-1)
	return handle(srv, stream)
}

// finishCall is deferred by every call. It keeps a panic from ending the node, and logs internal
// errors such as damaged data, because the calling program may not report them.
func (s *apiServers) finishCall(method string, err *error) {
	if r := recover(); r != nil {
		s.logger.Error("call panicked", slog.String("method", method), slog.Any("panic", r), slog.String("stack", string(debug.Stack())))
		*err = status.Error(codes.Internal, "the node failed in this call; see its log")
		return
	}
	if status.Code(*err) == codes.Internal {
		s.logger.Error("call failed", slog.String("method", method), slog.Any("error", *err))
	}
}
