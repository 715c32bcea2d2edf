package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/node/api"
	"github.com/waystation/waystation/node/backup"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/member"
	"github.com/waystation/waystation/node/naming"
	"github.com/waystation/waystation/storage"
)

// Run runs a node with cfg, which must be valid, until ctx ends and the node has
// drained, or until it cannot go on: then the error says why, and what to do.
// The banner goes to stdout once the node serves, everything else to logger.
func Run(ctx context.Context, cfg config.Config, stdout io.Writer, logger *slog.Logger) error {
	return RunWithHooks(ctx, cfg, stdout, logger, Hooks{})
}

// RunWithHooks is Run with parts of the node's environment replaced.
func RunWithHooks(ctx context.Context, cfg config.Config, stdout io.Writer, logger *slog.Logger, h Hooks) error {
	dir, err := filepath.Abs(cfg.DataDir)
	if err != nil {
		return fmt.Errorf("--data-dir %s: %w", cfg.DataDir, err)
	}
	r := &instance{cfg: cfg, stdout: stdout, logger: logger, registry: prometheus.NewRegistry(), fatal: make(chan error, 1), hooks: h}
	if h.Network != nil && h.Network.Inspect != nil {
		h.Network.Inspect(r)
	}
	if h.ReplaceAfter > 0 {
		r.cfg.ReplaceAfter = h.ReplaceAfter
	}
	if r.bootstrap, err = newBootstrapper(&r.cfg, logger); err != nil {
		return err
	}
	dir, lock, err := r.bootstrap.lockDataDir(h.Disk, dir)
	if err != nil {
		return cfg.Wrong("data-dir", "", dataDirError(err))
	}
	r.cfg.DataDir = dir
	if err := backup.Interrupted(dir); err != nil {
		return errors.Join(err, lock.Close())
	}
	return wrapDiskFull(dir, errors.Join(r.events.names().Wrap(r.run(ctx)), lock.Close()))
}

// dataDirError says what to do about a data folder that cannot be taken, where that is not said.
func dataDirError(err error) error {
	var cause *os.PathError
	if errors.As(err, &cause) && !errors.Is(err, storage.ErrLocked) && !storage.NoSpace(err) {
		err = fmt.Errorf("%w: name a folder that this user can write to", err)
		if errors.Is(err, os.ErrPermission) && os.Getuid() > 0 { // as a new volume is root's
			err = fmt.Errorf("%w, or make it this user's: chown -R %d FOLDER", err, os.Getuid())
		}
	}
	return err
}

// instance is one life of a node, within a data folder that is locked.
type instance struct {
	cfg        config.Config
	stdout     io.Writer
	logger     *slog.Logger
	registry   *prometheus.Registry
	fatal      chan error // one place
	abortStart func()     // ends a start that is under way
	hooks      Hooks
	events     eventRecorder
	health     *api.Health
	servers    *apiServers
	bootstrap  *bootstrapper
	node       *node
	view       *clusterView
	ports      *ports
	endpoints  config.Endpoints
	gcBallast  [][]byte // see sizes.headroom
	hugePages  *host.Pages
}

func (r *instance) run(ctx context.Context) error {
	r.logger = r.events.logger(r.logger)
	starting, abort := context.WithCancel(ctx)
	var growing sync.WaitGroup
	defer growing.Wait()
	defer abort()
	r.abortStart = abort
	s := r.planMemory()
	growing.Go(func() { r.hugePages.Fill(starting, prefaultBytes) })
	open, err := openPorts(ctx, &r.cfg, s, r.bootstrap, r.hooks.Network)
	if err != nil {
		return err
	}
	defer open.close()
	r.ports = open
	r.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	if err := open.registerMetrics(r.registry); err != nil {
		return err
	}
	r.health = api.NewHealth(func() error { return r.view.checkQuorum() })
	r.servers = newAPIServers(wireLimits(&r.cfg.Limits), s.maxMessageBytes(), s.streamWindowBytes(), r.logger)
	r.servers.startHTTP(open.http, r.httpHandler(nil, s))
	parts, err := r.nodeDeps(open, s)
	if err != nil {
		r.servers.stopNow()
		return err
	}
	if r.node, err = openNode(starting, parts); err != nil {
		r.servers.stopNow()
		if ctx.Err() != nil { // it was told to end before it could serve: no failure
			r.logger.Info("stopped before the start was complete", "why", err)
			return nil
		}
		return r.withFatalCause(err)
	}
	r.recordEndpoints()
	names := naming.New(r.node.router.Spelling, r.cfg.Limits.RepoIDBytes)
	calls := api.NewCalls(names.Relay(r.node.router.Relay()), names.Delivery(r.node.router.Delivery()), r.view, r.health, wireLimits(&r.cfg.Limits))
	calls.CountOverloads(r.node.relay.CountOverload)
	calls.BoundAnswers(s.unreadResponseBytes(), s.concurrentReads())
	calls.LogTo(r.logger)
	arriving := newReceiveBudget(s, r.logger)
	arriving.countRefusal = r.node.relay.CountOverload
	open.setReceiveBudget(arriving)
	r.servers.startAPI(open.grpc, api.NewGRPC(calls, s.concurrentReads()), r.httpHandler(calls, s))
	r.node.member.SetState(gossip.Serving)
	r.health.Ready()
	if r.hooks.Embedded != nil {
		return r.waitEmbedded(ctx)
	}
	if err := r.announce(); err != nil {
		r.servers.stopNow()
		return errors.Join(err, r.stopNode(5*time.Second))
	}
	return r.wait(ctx)
}

// planMemory divides the memory, and tells the garbage collector its part.
func (r *instance) planMemory() resourcePlan {
	plan, bound := r.cfg.Memory(os.LookupEnv)
	s := resourcePlan{memory: int64(plan), files: filesForConnections(host.OpenFiles())}
	if r.hooks.Embedded != nil { // the heap belongs to the program around the node
		r.hugePages = new(host.Pages)
		return s
	}
	if bound {
		debug.SetMemoryLimit(s.heap() + s.gcHeadroom())
	}
	r.gcBallast = host.Untouched(int(s.gcHeadroom())) // before the large pages, or it would lie in them
	r.hugePages = host.LargePages(int(s.largePages()))
	return s
}

// fail notes the first failure after which the node must end.
func (r *instance) fail(err error) {
	select {
	case r.fatal <- err:
		r.abortStart()
	default:
	}
}

// withFatalCause prefers the failure that was reported to the one that it led to.
func (r *instance) withFatalCause(err error) error {
	select {
	case cause := <-r.fatal:
		return fmt.Errorf("%w (%w)", cause, err)
	default:
		return err
	}
}

// httpHandler is what HTTP answers; without calls, that the node is starting.
func (r *instance) httpHandler(calls *api.Calls, s resourcePlan) http.Handler {
	return api.NewHTTP(calls, api.HTTPConfig{
		Listen: r.cfg.HTTP, Health: r.health, Logger: r.logger, BodyBytes: s.httpBodyBytes(),
		WebhookSecrets: r.cfg.WebhookSecretNames(),
		Metrics:        promhttp.HandlerFor(r.registry, promhttp.HandlerOpts{ErrorLog: slog.NewLogLogger(r.logger.Handler(), slog.LevelWarn)}),
	})
}

// nodeDeps are what the node is made from.
func (r *instance) nodeDeps(open *ports, s resourcePlan) (nodeDeps, error) {
	at, err := advertisedAddresses(&r.cfg, open)
	if err != nil {
		return nodeDeps{}, err
	}
	secured, err := newPeerTLS(&r.cfg, at.Peer, r.hooks.wallClock(), r.logger)
	p := nodeDeps{
		fs: r.hooks.Disk, cfg: &r.cfg, sizes: s, bootstrap: r.bootstrap, tls: secured,
		member: member.Config{
			Settings: &r.cfg, Listener: open.peer, Fatal: r.fail, Logger: r.logger, Registerer: r.registry,
			Addresses: at,
			Format:    r.hooks.StorageFormat, Wall: func() int64 { return r.hooks.wallClock()().UnixNano() },
			TLS: secured.config(), ServerOptions: peerOptions(wireLimits(&r.cfg.Limits), s.maxMessageBytes()),
		},
		logger: r.logger, reg: r.registry, fatal: r.fail, hooks: r.hooks, events: &r.events, ports: open,
		view: func(n *node) api.Cluster { return r.viewOf(n) }, peerHealth: r.peerHealth(),
	}
	if n := r.hooks.Network; n != nil {
		p.member.Addresses.Peer, p.member.Gossip, p.member.Dial, p.member.Packets = n.Peer, n.Gossip, n.Dial, n.Packets
	}
	return p, err
}

// recordEndpoints notes what this node says of itself.
func (r *instance) recordEndpoints() {
	v := r.node.meta.View()
	r.endpoints = config.Endpoints{
		PID: os.Getpid(), Name: r.cfg.Name, Cluster: v.Cluster.Name, NodeID: r.node.stores.id.Node.String(), Version: config.Version(),
		DataDir: r.cfg.DataDir, StartedAt: time.Now().UTC().Truncate(time.Millisecond),
		Addresses: localAddresses(&r.cfg, r.ports, r.node.member.GossipPort()),
	}
	r.view = r.viewOf(r.node)
}

func (r *instance) viewOf(n *node) *clusterView {
	return &clusterView{node: n, partitions: n.relay.Partitions(), health: r.health}
}

// peerHealth is what other nodes see: it never drains, because what this node
// leads is served until it leads it no more.
func (r *instance) peerHealth() *api.Health {
	h := api.NewHealth(func() error { return nil })
	h.Ready()
	return h
}

// announce writes the endpoints file and the banner.
func (r *instance) announce() error {
	if err := r.publishEndpoints(); err != nil {
		return err
	}
	e, at := &r.endpoints, r.node.member.Addresses()
	_, err := fmt.Fprintf(r.stdout, `Waystation %s, PID %d
  gRPC     %s
  HTTP     http://%s
  gossip   %s, peers %s
  data     %s
  node     %s (%s)
  cluster  %s (%s), %d partitions

  curl --data-binary hello http://%s/v1/repos/acme/api/packets
`, e.Version, e.PID, e.Addresses.GRPC, e.Addresses.HTTP, at.Gossip, at.Peer, e.DataDir, e.Name, e.NodeID,
		e.Cluster, r.node.meta.View().Cluster.ID, len(r.view.partitions), e.Addresses.HTTP)
	if err != nil {
		return fmt.Errorf("write banner: %w", err)
	}
	return nil
}
