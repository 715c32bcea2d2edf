package client

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/waystation/waystation/internal/check"
	"github.com/waystation/waystation/internal/credential"
	"github.com/waystation/waystation/internal/nearby"
)

// Option configures a [Client]. Pass options to [Dial].
type Option func(*config)

type config struct {
	connections     int // 0 means one per target
	windowPackets   int
	windowBytes     int64
	linger          time.Duration
	framePackets    int
	compressFrom    int // minimum content size in bytes; 0 disables compression
	frameBytes      int
	failoverTimeout time.Duration // the constant of the same name; tests change it
	switchTimeout   time.Duration // likewise
	namespace       string        // empty: the default namespace
	producer        string
	usePositions    bool
	retry           RetryPolicy
	logger          *slog.Logger
	cluster         *nearby.Cluster // set by Dial
	ownLogger       bool
	observer        Observer
	tracer          Tracer // nil: none
	access          credential.Config
	keyErr          error
	credentials     credentials.TransportCredentials // used only with ownCredentials
	ownCredentials  bool
	tlsErr          error
	dialer          func(context.Context, string) (net.Conn, error)
}

func defaultConfig() config {
	return config{
		windowPackets:   4096,
		windowBytes:     64 << 20,
		framePackets:    256,
		frameBytes:      512 << 10,
		failoverTimeout: failoverTimeout,
		switchTimeout:   switchTimeout,
		usePositions:    true,
		retry:           DefaultRetryPolicy(),
		logger:          slog.New(slog.DiscardHandler),
		credentials:     insecure.NewCredentials(),
	}
}

// visibleLogger returns the logger for warnings that nobody may miss. They are logged even without WithLogger.
func (c *config) visibleLogger() *slog.Logger {
	if c.ownLogger {
		return c.logger
	}
	return slog.Default()
}

// warnOfCluster logs a change of cluster, or an address of another cluster.
func (c *config) warnOfCluster(text string) {
	c.visibleLogger().Warn("waystation: the client has met another cluster", slog.String("detail", text))
}

// validate returns all configuration errors, joined.
func (c *config) validate() error {
	var errs check.Faults
	errs.AddIf(c.connections < 0 || c.connections > 1024, "connections: %d is not between 0 and 1024", c.connections)
	errs.AddIf(c.windowPackets < 1, "window: %d packets, must be at least 1", c.windowPackets)
	errs.AddIf(c.windowBytes < 1, "window: %d bytes, must be at least 1", c.windowBytes)
	errs.AddIf(c.linger < 0 || c.linger > time.Second, "linger: %v is not between 0 and 1s", c.linger)
	errs.AddIf(c.framePackets < 1 || c.framePackets > 1024, "frame: %d packets is not between 1 and 1024", c.framePackets)
	errs.AddIf(c.frameBytes < 1 || c.frameBytes > maxFrameBytes, "frame: %d bytes is not between 1 and %d", c.frameBytes, maxFrameBytes)
	errs.AddIf(c.compressFrom < 0, "compression: the minimum size %d is negative: use 0 for no compression", c.compressFrom)
	errs.AddIf(len(c.producer) > maxProducer, "producer: %d bytes, at most %d", len(c.producer), maxProducer)
	errs.AddIf(c.producer != "" && !c.usePositions, "producer: WithProducer needs positions: remove it or WithoutPosition")
	errs.AddIf(c.logger == nil, "logger: nil")
	errs.AddIf(c.credentials == nil, "transport credentials: nil")
	errs = append(errs, c.retry.validate(), c.validateNamespace(), c.validateKey())
	return errors.Join(errs...)
}

// WithConnections sets the number of connections, which are spread over the targets. The default is
// one per target. Publishing opens as many connections to each leader as there are per target, and
// keeps each repository on one of them.
//
// More than one connection per node helps only above about 100,000 packets per second. Publishing
// uses at most GOMAXPROCS/2 per node, because more would only wake both ends more often, for fewer
// packets each time.
func WithConnections(n int) Option { return func(c *config) { c.connections = n } }

// WithWindow sets the size of the publish window: how many packets, over all repositories, may wait
// for their receipts. Publishing blocks while the window is full. The default is 4,096.
func WithWindow(packets int) Option { return func(c *config) { c.windowPackets = packets } }

// WithWindowBytes limits the total size of the packets that wait for their receipts. A larger
// packet is admitted when the window is empty. The default is 64 MiB.
func WithWindowBytes(n int64) Option { return func(c *config) { c.windowBytes = n } }

// WithLinger makes a frame that is not full wait d for more packets, at most 1 s. The default is 0.
// It rarely helps, because packets that are published while one frame is being sent already share
// the next frame.
func WithLinger(d time.Duration) Option { return func(c *config) { c.linger = d } }

// WithMaxFrame limits how many packets and bytes are sent in one gRPC message. A larger packet is
// sent alone. The defaults are 256 packets and 512 KiB; the maximum is 1,024 and 4 MiB.
func WithMaxFrame(packets, bytes int) Option {
	return func(c *config) { c.framePackets, c.frameBytes = packets, bytes }
}

// WithProducer publishes under a stable producer name of 1 to 128 bytes, instead of a random one.
// [Dial] then gets the name's next epoch from the cluster. From then on, any other process that
// publishes under the name is refused with [CodeFenced].
//
// This does not deduplicate across restarts. Each Dial starts a new epoch, so a packet that a
// restarted program sends again is a new packet. Set Packet.PacketID for that.
func WithProducer(name string) Option { return func(c *config) { c.producer = name } }

// WithoutPosition publishes packets without a producer position. Order is then guaranteed only if
// you wait for each receipt before you send the next packet. A packet without a PacketID is not
// resent if its outcome is unknown, because that could store it twice. It fails with [CodeUnknown]
// instead.
func WithoutPosition() Option { return func(c *config) { c.usePositions = false } }

// WithRetry sets how refusals and lost connections are retried. The default is
// [DefaultRetryPolicy].
func WithRetry(p RetryPolicy) Option { return func(c *config) { c.retry = p.withDefaults() } }

// WithLogger sets the logger. Failed handlers and unreachable nodes are logged as warnings; dead letters,
// panics and abandoned handlers as errors. Without a logger, only the warnings about another cluster, a new group
// and an effect after its handler has returned are logged, with [slog.Default].
func WithLogger(l *slog.Logger) Option { return func(c *config) { c.logger, c.ownLogger = l, true } }

// WithTransportCredentials sets gRPC's credentials, instead of [WithTLS]. Without either, and without
// a key, connections are not encrypted, which is what nodes on loopback expect.
func WithTransportCredentials(creds credentials.TransportCredentials) Option {
	return func(c *config) { c.credentials, c.ownCredentials = creds, true }
}

// WithDialer replaces the function that connects to a target, for example to use a Unix socket.
func WithDialer(dial func(ctx context.Context, target string) (net.Conn, error)) Option {
	return func(c *config) { c.dialer = dial }
}

// WithoutIDWarning does nothing.
//
// Deprecated: the cluster refuses a reused id with [ErrIDConflict]. To get Receipt.ContentDiffers instead, set Packet.FirstWins.
func WithoutIDWarning() Option { return func(*config) {} }
