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
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/messages/codec"
	"github.com/waystation/waystation/messages/wire"
	"github.com/waystation/waystation/node/api"
)

// Buffers and windows as measured: 8 to 10 % over gRPC's own.
const (
	bufferBytes = 128 * kib
	windowBytes = 4 * mib
	// handshakeTimeout is how long a connection may take to say that it speaks gRPC.
	handshakeTimeout = 10 * time.Second
	maxStreams       = 1024    // of one connection
	maxPeerStreams   = 1 << 16 // each worker's session has one
	maxHeaderBytes   = 64 * kib
)

// apiServers is the node's two servers.
type apiServers struct {
	grpc        *grpc.Server
	health      *health.Server
	http        *http.Server
	handler     atomic.Pointer[http.Handler] // what HTTP answers at the moment
	calls       *api.GRPC                    // nil until the node serves
	logger      *slog.Logger
	serving     sync.WaitGroup
	failed      chan error   // a server ended by itself
	activeCalls atomic.Int64 // calls of the API
}

// peerOptions are those of the server for the other nodes.
func peerOptions(l wire.Limits, largest int) []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ForceServerCodecV2(codec.NewServer(codec.NewPool(), l)),
		grpc.MaxRecvMsgSize(max(largest, l.MessageBytes())),
		grpc.ReadBufferSize(bufferBytes), grpc.WriteBufferSize(bufferBytes),
		grpc.InitialWindowSize(windowBytes), grpc.InitialConnWindowSize(windowBytes),
		grpc.MaxConcurrentStreams(maxPeerStreams), grpc.MaxHeaderListSize(maxHeaderBytes),
		grpc.ConnectionTimeout(handshakeTimeout), grpc.WaitForHandlers(true),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
	}
}

// A client whose machine is gone sends no end of its connection. The node notices within keepaliveInterval and keepaliveTimeout together:
// sooner than a worker's lease ends by default, or its packets would be granted to it once more, and charged another attempt.
const keepaliveInterval, keepaliveTimeout = 15 * time.Second, 10 * time.Second

func newAPIServers(l wire.Limits, largest, window int, logger *slog.Logger) *apiServers {
	f := &apiServers{health: health.NewServer(), logger: logger, failed: make(chan error, 2)}
	f.grpc = grpc.NewServer(
		grpc.ForceServerCodecV2(codec.NewServer(codec.NewPool(), l)),
		grpc.MaxRecvMsgSize(max(largest, l.MessageBytes())),
		grpc.ReadBufferSize(bufferBytes), grpc.WriteBufferSize(bufferBytes),
		grpc.InitialWindowSize(int32(window)), grpc.InitialConnWindowSize(windowBytes),
		grpc.MaxConcurrentStreams(maxStreams), grpc.MaxHeaderListSize(maxHeaderBytes),
		grpc.ConnectionTimeout(handshakeTimeout), grpc.WaitForHandlers(true),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: keepaliveInterval, Timeout: keepaliveTimeout, MaxConnectionIdle: 15 * time.Minute}),
		grpc.StatsHandler(budgetStats{}), grpc.ChainUnaryInterceptor(f.recoverUnary, uncompressedUnary), grpc.ChainStreamInterceptor(f.recoverStream, uncompressedStream),
	)
	healthv1.RegisterHealthServer(f.grpc, f.health)
	f.health.SetServingStatus("", healthv1.HealthCheckResponse_NOT_SERVING)
	f.http = &http.Server{
		Handler:           http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { (*f.handler.Load()).ServeHTTP(w, r) }),
		ReadHeaderTimeout: 10 * time.Second, ReadTimeout: time.Minute, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: maxHeaderBytes,
		ErrorLog:    slog.NewLogLogger(logger.Handler(), slog.LevelDebug), // what strangers send is no news
		ConnContext: markProbeConn,
	}
	return f
}

// startHTTP begins to answer HTTP, with pages.
func (s *apiServers) startHTTP(l net.Listener, pages http.Handler) {
	s.handler.Store(&pages)
	s.serving.Go(func() {
		if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			s.failed <- fmt.Errorf("serve HTTP: %w", err)
		}
	})
}

// startAPI begins to serve everything.
func (s *apiServers) startAPI(l net.Listener, calls *api.GRPC, pages http.Handler) {
	s.calls = calls
	calls.Register(s.grpc)
	reflection.Register(s.grpc)
	s.handler.Store(&pages)
	s.health.SetServingStatus("", healthv1.HealthCheckResponse_SERVING)
	s.serving.Go(func() {
		if err := s.grpc.Serve(l); err != nil {
			s.failed <- fmt.Errorf("serve gRPC: %w", err)
		}
	})
}

// drainQuietPeriod is how long clients get to take note, once all calls are done.
const drainQuietPeriod = 200 * time.Millisecond

// drain ends both servers: gRPC once its calls are done, then HTTP, so that
// /readyz says why for as long as there is something to wait for. At the end of
// ctx what is left is cut off.
func (s *apiServers) drain(ctx context.Context) {
	s.health.Shutdown()
	graceful := make(chan struct{})
	go func() {
		s.grpc.GracefulStop()
		close(graceful)
	}()
	// GracefulStop waits for every client to take note, those that are gone without
	// a word too, and for those who only watch the node's health.
	if !s.awaitQuiet(ctx, graceful) {
		s.logger.Warn("drain took too long", slog.String("left", "running calls are aborted"))
	}
	s.grpc.Stop()
	<-graceful
	if err := s.http.Shutdown(ctx); err != nil {
		_ = s.http.Close() // its connections are what it waited for
	}
	s.wait()
}

// awaitQuiet waits until all is over, or no call was running for a while; false when
// ctx ended before.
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

// stopNow ends both servers at once.
func (s *apiServers) stopNow() {
	s.grpc.Stop()
	_ = s.http.Close() // whatever it says, it is over
	s.wait()
}

func (s *apiServers) wait() {
	s.serving.Wait()
	if s.calls != nil {
		s.calls.Wait()
	}
}

func (s *apiServers) recoverUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (_ any, err error) {
	defer s.finishCall(info.FullMethod, &err)
	return handle(ctx, req)
}

func (s *apiServers) recoverStream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) (err error) {
	defer s.finishCall(info.FullMethod, &err)
	if _, ours := srv.(*api.GRPC); ours {
		s.activeCalls.Add(1)
		defer s.activeCalls.Add(-1)
	}
	return handle(srv, stream)
}

// finishCall keeps one call's defect from ending the node, and tells the log of what is
// this node's own fault, as damage is: the caller may be a program that tells nobody.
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
