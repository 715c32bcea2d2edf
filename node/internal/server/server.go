package server

import (
	"cmp"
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

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/otlp"
	"github.com/waystation/waystation/internal/version"
	"github.com/waystation/waystation/node/backup"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/api"
	"github.com/waystation/waystation/node/internal/console"
	"github.com/waystation/waystation/node/internal/httpapi"
	"github.com/waystation/waystation/node/internal/member"
	"github.com/waystation/waystation/storage"
)

// Run runs a node with cfg, which must be valid. It returns when ctx has ended and the node has
// drained, or when the node fails; the error then says why and what to do. The banner is written to
// stdout once the node serves, and everything else to logger.
func Run(ctx context.Context, cfg config.Config, stdout io.Writer, logger *slog.Logger, h Hooks) error {
	dir, err := filepath.Abs(cfg.DataDir)
	if err != nil {
		return fmt.Errorf("--data-dir %s: %w", cfg.DataDir, err)
	}
	logger = slog.New(keyRedactor{logger.Handler()})
	r := &instance{cfg: cfg, stdout: stdout, logger: logger, registry: prometheus.NewRegistry(), fatal: make(chan error, 1), hooks: h}
	if h.ReplaceAfter > 0 {
		r.cfg.ReplaceAfter = h.ReplaceAfter
	}
	if r.bootstrap, err = newBootstrapper(&r.cfg, logger); err != nil {
		return err
	}
	dir, lock, err := r.bootstrap.lockDataDir(h.Disk, dir)
	if err != nil {
		return cfg.SettingError("data-dir", "", dataDirError(err))
	}
	r.cfg.DataDir = dir
	if err := backup.Interrupted(dir); err != nil {
		return errors.Join(err, lock.Close())
	}
	if h.Disk == nil {
		if err := makePrivate(dir); err != nil {
			logger.Warn("other users may be able to read the data folder: make this user the owner of its files", slog.Any("error", err))
		}
	}
	if err = r.run(ctx); errors.Is(err, errStopHangs) {
		return err // the folder must stay locked, because the node may still write to it
	}
	if r.setAside != "" && errors.Is(err, member.ErrRefused) && r.node == nil {
		err = errors.Join(err, backup.PutBack(dir, r.setAside))
	}
	return wrapDiskFull(dir, errors.Join(withRemedyForDamage(r.events.names().Wrap(err)), lock.Close()))
}

// withRemedyForDamage adds the next steps to an error that reports a damaged data folder.
func withRemedyForDamage(err error) error {
	if !errors.Is(err, storage.ErrCorrupt) {
		return err
	}
	return fmt.Errorf("%w; if a file or a disk is missing, put it back. Otherwise start this node with --replace (docs/operate/membership.md), or recover it if no other node has its data (docs/operate/recovery.md)", err)
}

// dataDirError adds a remedy to an error from locking the data folder, unless the error has one.
func dataDirError(err error) error {
	var failed *os.PathError
	if errors.As(err, &failed) && !errors.Is(err, storage.ErrLocked) && !storage.IsNoSpace(err) {
		if failed.Op == "mkdir" {
			err = fmt.Errorf("%w; if this node has run before, mount its disk; for a new node", err)
		}
		err = fmt.Errorf("%w: name a folder that this user can write to", err)
		if errors.Is(err, os.ErrPermission) && os.Getuid() > 0 { // a new volume belongs to root
			err = fmt.Errorf("%w, or make it this user's: chown -R %d FOLDER", err, os.Getuid())
		}
	}
	return err
}

// instance is a node from its start to its stop, while its data folder is locked.
type instance struct {
	cfg        config.Config
	stdout     io.Writer
	logger     *slog.Logger
	registry   metricsRegistry
	resources  resourcePlan
	fatal      chan error // capacity 1: the first fatal error
	abortStart func()     // cancels a start in progress
	hooks      Hooks
	events     eventRecorder
	health     *api.Health
	security   *security
	traces     *otlp.Exporter // nil if tracing is off
	servers    *apiServers
	http       *httpapi.Handler // the latest handler of the HTTP port
	bootstrap  *bootstrapper
	node       *node
	ports      *ports
	setAside   string // the folder to which --replace has moved the old stores, or ""
	endpoints  local.Endpoints
	gcBallast  [][]byte // see resourcePlan.gcHeadroom
	hugePages  *host.Pages
}

// run returns when the node has stopped. With Hooks.OwnsProcess it also returns if the stop hangs.
func (in *instance) run(ctx context.Context) error {
	in.logger = in.events.logger(in.logger)
	starting, abort := context.WithCancel(ctx)
	defer abort()
	in.abortStart = abort
	if !in.hooks.OwnsProcess {
		return in.startAndServe(ctx, starting)
	}
	return limitStop(starting, in.cfg.StopWait+in.cfg.DrainDelay+in.cfg.DrainTimeout, func() error { return in.startAndServe(ctx, starting) })
}

// startAndServe runs the node. A signal ends both contexts, and a fatal error ends only the second.
func (in *instance) startAndServe(ctx, starting context.Context) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer in.abortStart()
	in.planMemory()
	s := in.resources
	tasks.Go(func() { in.hugePages.Fill(starting, prefaultBytes) })
	var err error
	if in.security, err = newSecurity(&in.cfg, in.hooks.Integrations.Webhooks, in.hooks.wallClock(), in.logger, in.registry); err != nil {
		return err
	}
	defer in.security.audit.Close()
	if in.hooks.OnEmbeddedReady == nil { // an embedded node ignores the OTEL_ variables, because they belong to the embedding program
		in.traces, err = otlp.Open(otlp.Config{Endpoint: in.cfg.OTLPEndpoint, Service: "waystation", Instance: in.cfg.Name, Logger: in.logger, Registerer: in.registry})
		if err != nil {
			return err
		}
		defer in.traces.Close()
	}
	open, err := openPorts(ctx, &in.cfg, s, in.bootstrap, in.hooks.Network)
	if err != nil {
		return err
	}
	defer open.close()
	in.ports = open
	in.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	if err := open.registerMetrics(in.registry); err != nil {
		return err
	}
	in.health = api.NewHealth(func() error { return in.node.ready.check() })
	in.health.SetWarning(func() error { return in.node.checkService() })
	in.servers = newAPIServers(wireLimits(&in.cfg.Limits), s.maxMessageBytes(), s.streamWindowBytes(), in.cfg.Security.TLSCert != "", in.logger)
	in.servers.clusterID = in.bootstrap.ownClusterID
	in.servers.startHTTP(in.security.listener(open.http, "http/1.1", "", s.spareStrangers()), in.httpHandler(nil))
	memberConfig, err := in.memberConfig()
	if err != nil {
		in.servers.stopNow()
		return err
	}
	// Start watching the certificate and key files now, because joining a cluster can take a long time. Continue until the node has drained.
	watching, stopWatching := context.WithCancel(context.WithoutCancel(ctx))
	defer stopWatching()
	tasks.Go(func() { watchFiles(watching, in.security.polls, in.hooks.Reload, in.logger) })
	if err = in.startNode(starting, memberConfig); err != nil {
		if ctx.Err() != nil { // stopped on request during the start: not a failure
			in.logger.Info("stopped before the start was complete", "why", err)
			return nil
		}
		return in.withFatalCause(err)
	}
	in.node.member.SetState(gossip.Serving)
	in.health.Ready()
	in.security.logExposure(in.logger)
	if in.hooks.OnEmbeddedReady != nil {
		return in.waitEmbedded(ctx)
	}
	serving, stop := context.WithCancel(context.WithoutCancel(ctx)) // the node may serve long after a signal
	defer stop()
	tasks.Go(func() { in.node.releaseIdleMemory(serving, in.hugePages) })
	in.node.tasks.Go(func() { in.watchLoops(in.node.background) })
	if _, set := os.LookupEnv("GOGC"); !set {
		tasks.Go(func() { s.paceCollector(serving) })
	}
	if err := in.announce(); err != nil {
		in.servers.stopNow()
		return errors.Join(err, in.stopNode(5*time.Second))
	}
	return in.wait(ctx)
}

// startNode opens the node, and returns once the API serves it. If that fails, it stops the servers and the node.
func (in *instance) startNode(ctx context.Context, mc member.Config) (err error) {
	s, gate := in.resources, in.servers.start
	gate.joining = func() bool { m := in.bootstrap.member.Load(); return m != nil && m.Membership() == nil }
	countOverload := func(reason, message string, count int) {
		if n := gate.opened.Load(); n != nil {
			n.relay.CountOverload(reason, message, count)
		}
	}
	calls := api.NewCalls(nil, nil, nil, in.health, wireLimits(&in.cfg.Limits))
	calls.CountOverloads(countOverload)
	calls.LimitResponses(s.unreadResponseBytes(), s.concurrentReads())
	calls.SetLogger(in.logger)
	calls.SetGate(in.security.gate)
	in.ports.setReceiveBudget(newReceiveBudget(s, countOverload, in.logger))
	in.servers.startGRPC(in.security.listener(in.ports.grpc, "h2", httpapi.WrongPort(in.ports.http.Addr()), 0), api.NewGRPC(calls, s.concurrentReads()))
	n, err := openNode(ctx, in, mc)
	if err != nil {
		in.servers.stopNow()
		return err
	}
	in.node = n
	in.recordEndpoints()
	calls.Attach(n.spellings.Relay(n.router), n.spellings.Delivery(n.router), n.admin)
	calls.SetNamespaces(n.admin.Namespaces)
	calls.SetClusterID(n.router.ClusterID())
	calls.SetStreams(n.router.Streams())
	calls.SetManagement(n.admin.Management())
	in.servers.streams = calls.Streams()
	pages := in.httpHandler(calls)
	in.servers.handler.Store(new(gate.explainOverHTTP(*in.servers.handler.Load(), pages)))
	gate.opened.Store(n)
	if err := n.finishStart(ctx); err != nil {
		in.servers.stopNow()
		return errors.Join(err, in.stopNode(5*time.Second))
	}
	n.ready.watch(in.servers.setReady)
	in.servers.openAPI(pages)
	return nil
}

// planMemory divides the memory and sets the garbage collector's limit.
func (in *instance) planMemory() {
	plan, bound := in.cfg.Memory(os.LookupEnv)
	s := resourcePlan{memory: int64(plan), files: filesForConnections(host.OpenFileLimit())}
	in.resources = s
	if in.hooks.OnEmbeddedReady != nil { // the heap belongs to the embedding program
		in.hugePages = new(host.Pages)
		return
	}
	if bound {
		debug.SetMemoryLimit(cmp.Or(in.hooks.HeapLimit, s.heap()+s.gcHeadroom()))
	}
	in.gcBallast = host.AllocUntouched(int(s.gcHeadroom())) // allocate it first, so that it gets no huge pages
	in.hugePages = host.LargePages(int(s.hugePageBytes()))
}

// fail reports a fatal error, such as a failed fsync. The first one stops the node: see wait.
func (in *instance) fail(err error) {
	select {
	case in.fatal <- err:
		in.abortStart()
	default:
	}
}

// withFatalCause prefixes err with the fatal error that caused it, if one was reported.
func (in *instance) withFatalCause(err error) error {
	select {
	case cause := <-in.fatal:
		return fmt.Errorf("%w (%w)", cause, err)
	default:
		return err
	}
}

// httpHandler returns the HTTP handler. If calls is nil, the handler answers that the node is
// starting.
func (in *instance) httpHandler(calls *api.Calls) http.Handler {
	c := httpapi.Config{
		Listen: in.cfg.HTTP, Health: in.health, Gate: in.security.gate, Logger: in.logger, BodyBytes: in.resources.httpBodyBytes(),
		Integrations: in.hooks.Integrations, WebhookSecrets: in.cfg.WebhookSecretNames(),
		Metrics: metricsHandler(in.registry, in.node, in.logger), GroupMetrics: in.groupMetrics, MetricsTargets: in.metricsTargets,
		Cluster: in.endpoints.Cluster, Node: in.endpoints.Name, Advertise: in.cfg.Advertise, TraceURL: in.cfg.TraceURL,
		ClusterID: in.bootstrap.ownClusterID, AwaitStart: in.servers.awaitHandler,
	}
	c.TrustedOrigins, _ = in.cfg.Security.Origins() // Validate has checked them
	if calls != nil {
		c.ToolWaits, c.CancelToolCall = &in.node.toolWaits, in.node.cancelToolCall
		c.Registerer, c.ContentLimit, c.AddCause = in.registry, in.node.admin.Namespaces.ContentLimit, in.servers.withFullDisks
		c.Labelled = in.node.labelledGroups
	}
	if in.cfg.Console {
		c.Console = console.Embedded()
	}
	in.http = httpapi.New(calls, c)
	return in.bootstrap.withMembership(in.http)
}

// groupMetrics returns the handler for the metrics of one group's remaining work. The node must be open.
func (in *instance) groupMetrics(group string) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(in.node.relay.DepthCollector(group), in.node.delivery.DemandCollector(group))
	return metricsHandler(registry, nil, in.logger)
}

// memberConfig returns the part of the member's configuration that is known before the stores are open.
func (in *instance) memberConfig() (member.Config, error) {
	at, err := advertisedAddresses(&in.cfg, in.ports)
	if err != nil {
		return member.Config{}, err
	}
	peerCerts, err := newPeerTLS(&in.cfg, at.Peer, in.hooks.wallClock(), in.logger)
	if err == nil {
		err = in.security.watchPeerTLS(peerCerts, in.registry)
	}
	c := member.Config{
		Settings: &in.cfg, Listener: in.ports.peer, Addresses: at, Fatal: in.fail, Logger: in.logger, Registerer: in.registry,
		Format: cmp.Or(in.hooks.StorageFormat, storage.StateFormat), WallClock: func() int64 { return in.hooks.wallClock()().UnixNano() },
		AcceptPlain: in.cfg.PeerTLS != config.PeerTLSRequire, DialPlain: in.cfg.PeerTLS == config.PeerTLSAccept,
		AdminKey: in.security.gate, TLS: peerCerts.config(), ServerOptions: peerOptions(wireLimits(&in.cfg.Limits), in.resources.maxMessageBytes()),
	}
	if n := in.hooks.Network; n != nil {
		c.Addresses.Peer, c.Gossip, c.Dial, c.ListenGossip = n.Peer, n.Gossip, n.Dial, n.ListenGossip
	}
	return c, err
}

// recordEndpoints fills in the description of this node that local tools read.
func (in *instance) recordEndpoints() {
	in.endpoints = local.Endpoints{
		PID: os.Getpid(), Name: in.cfg.Name, Cluster: in.node.member.Membership().Name, NodeID: in.node.stores.id.Node.String(), Version: version.String(),
		DataDir: in.cfg.DataDir, StartedAt: time.Now().UTC().Truncate(time.Millisecond),
		Addresses: localAddresses(&in.cfg, in.ports, in.node.member.GossipPort()),
	}
}

// announce writes the endpoints file and the banner.
func (in *instance) announce() error {
	if err := in.publishEndpoints(); err != nil {
		return err
	}
	e, at := &in.endpoints, in.node.member.Addresses()
	scheme, example := in.security.bannerExample(e.Addresses.HTTP)
	consoleAt := "off"
	if in.cfg.Console {
		consoleAt = scheme + "://" + e.Addresses.HTTP + "/"
	}
	_, err := fmt.Fprintf(in.stdout, `Waystation %s, PID %d
  gRPC     %s
  HTTP     %s://%s
  console  %s
  gossip   %s, peers %s
  data     %s
  node     %s (%s)
  cluster  %s (%s), %d partitions

  %s
`, e.Version, e.PID, e.Addresses.GRPC, scheme, e.Addresses.HTTP, consoleAt, at.Gossip, at.Peer, e.DataDir, e.Name, e.NodeID,
		e.Cluster, in.node.meta.View().Cluster.ID, len(in.node.relay.Partitions()), example)
	if err != nil {
		return fmt.Errorf("write banner: %w", err)
	}
	return nil
}
