package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"iter"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/apijson"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/clusterid"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/api"
	"github.com/waystation/waystation/node/internal/console"
	"github.com/waystation/waystation/node/plug"
)

// Config configures the HTTP interface.
type Config struct {
	Listen  string       // the configured address; loopback enables browserGuard and the profiles
	Metrics http.Handler // serves /metrics
	Health  *api.Health
	Gate    *access.Gate // admits each call, even while the node is starting
	Logger  *slog.Logger
	// ClusterID returns the id of the node's cluster, or "" while it has none. It must not block, and may be nil.
	ClusterID func() string
	// AwaitStart blocks for a few seconds at most. It returns the handler of the serving node, or nil if the node still starts. It may be nil.
	AwaitStart func(context.Context) http.Handler
	// Registerer gets the integrations' metrics. It may be nil.
	Registerer prometheus.Registerer
	// GroupMetrics returns the handler for the metrics of a group's remaining work, by its stored name.
	GroupMetrics func(group string) http.Handler
	// MetricsTargets lists the cluster's members, or none if the node does not know them yet. It must not block.
	MetricsTargets func() []MetricsTarget
	// ToolWaits lists this node's waiting MCP tool calls. CancelToolCall cancels such a call on any node. Set both fields or neither.
	ToolWaits      *ToolWaits
	CancelToolCall func(context.Context, *peerv1.CancelToolCallRequest)
	// BodyBytes limits the memory for all request bodies together.
	BodyBytes int64
	// ContentLimit returns the size of the largest content that a namespace accepts. It must not block, and may be nil.
	ContentLimit func(namespace string) int
	// Labelled is passed to the integrations: see plug.Node. It may be nil.
	Labelled func(prefix string) iter.Seq2[plug.Group, string]
	// AddCause may return a copy of an error that also names its probable cause. It must not block, and may be nil.
	AddCause func(*refuse.Refusal) *refuse.Refusal
	// Integrations serve on this port, beside the node's own API.
	Integrations plug.Integrations
	// WebhookSecrets names headers and URL parameters of webhooks that are never stored, in
	// addition to the built-in names.
	WebhookSecrets []string

	// Console holds the console's files, and requires Gate. If Console is nil, console sessions are disabled too.
	Console console.Files
	// Cluster and Node are the names that the console shows.
	Cluster, Node string
	// TraceURL is where the console links a packet's trace.
	TraceURL string
	// Advertise is the node's public address. A web page may make changes without a key if its host is in Advertise, Listen or TrustedOrigins.
	Advertise      string
	TrustedOrigins []string
}

// Handler serves the HTTP/JSON interface. It implements http.Handler.
type Handler struct {
	calls      *api.Calls
	cfg        Config
	guard      *browserGuard
	origins    originPolicy
	rules      access.Rules
	bodyBudget *api.ByteBudget
	bodyShares api.Shares[namespace.ID]
	bodyLine   waitLine // webhooks that wait for bodyBudget
	gzip       *gzipCodec
	paths      map[string]*pathEndpoints // keyed by path pattern, in which {} stands for a variable segment
	profiles   *pathEndpoints            // nil unless the node listens on loopback

	protocols []*protocol
	plugged   map[string]plug.Route // keyed by route name
	webhooks  plug.Webhooks         // may be nil

	// These fields limit the memory of webhooks whose signature is not checked yet (see unverified.go).
	unverifiedBudget, wholeBudget     *api.ByteBudget
	unverifiedShares, waitingWebhooks api.Shares[netip.Addr]
	wholeShares                       api.Shares[webhookRoute]
	unverifiedLine                    waitLine

	storeRequest  func(metadata map[string]string, header http.Header, query string, skip ...string)
	offeredShares api.Shares[string] // for each repository, the total size of the webhooks that are being offered to the relay
	offerLine     waitLine

	maxBodyPause, bodyGracePeriod, writeGracePeriod, webhookWait time.Duration
}

// New returns the HTTP interface for the given Calls. A starting node passes nil, and then serves only health checks,
// metrics, profiles and the console's files. Other requests wait in Config.AwaitStart.
func New(calls *api.Calls, cfg Config) *Handler {
	unverifiedBytes := max(cfg.BodyBytes/2, minUnverifiedBytes)
	h := &Handler{
		calls: calls, cfg: cfg, guard: newBrowserGuard(cfg.Listen), bodyBudget: api.NewByteBudget(cfg.BodyBytes),
		unverifiedBudget: api.NewByteBudget(unverifiedBytes), wholeBudget: api.NewByteBudget(unverifiedBytes),
		maxBodyPause: maxBodyPause, bodyGracePeriod: bodyGracePeriod, writeGracePeriod: writeGracePeriod, webhookWait: webhookWait,
	}
	h.origins = originPolicy{trusted: cfg.TrustedOrigins, ownHosts: []string{hostOf(cfg.Listen), hostOf(cfg.Advertise)}}
	h.gzip = newGzipCodec()
	h.plugIn(cfg.Integrations)
	h.addRoutes()
	return h
}

var errStarting = api.Unavailable("the node is starting; send again", 200*time.Millisecond)

var errTooManyConnections = api.Unavailable("this port has reached its connection limit; close some connections, use another node, or send again", time.Second)

// WrongPort returns the body of the refusal for an HTTP/1 request to the gRPC port. httpAddr is the HTTP port's address.
func WrongPort(httpAddr net.Addr) string {
	_, port, _ := net.SplitHostPort(httpAddr.String())
	e := refuse.Invalid("address", "this is the node's gRPC port: use its HTTP port, "+port+" (--http), for HTTP and for the Python and TypeScript clients")
	return string(apijson.Options{Error: api.ErrorProto(e)}.Append(nil, nil)) + "\n"
}

const (
	// writeGracePeriod is how long a client may take to read a response. A client that reads at
	// minBodyRate or faster may take longer.
	writeGracePeriod = time.Minute
	// writeChunkBytes is how much is written under one deadline.
	writeChunkBytes = 64 << 10
)

type overLimitKey struct{}

// WithOverLimit marks the context of a connection that is above the connection limit. Such a connection
// is served only health checks, metrics and profiles, and is closed after one request.
func WithOverLimit(ctx context.Context) context.Context {
	return context.WithValue(ctx, overLimitKey{}, true)
}

func overConnectionLimit(ctx context.Context) bool { return ctx.Value(overLimitKey{}) != nil }

// ServeHTTP serves one request. All errors are written as JSON, unless an integration has its own form.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if overConnectionLimit(r.Context()) {
		w.Header().Set("Connection", "close")
	} else if h.calls == nil && h.cfg.AwaitStart != nil && h.needsStartedNode(r) {
		if serving := h.cfg.AwaitStart(r.Context()); serving != nil {
			serving.ServeHTTP(w, r)
			return
		}
	}
	if p := h.protocolOf(r); p != nil {
		h.serveProtocol(w, r, p)
		return
	}
	switch err := h.serve(w, r); {
	case err == nil:
	case h.paths[r.URL.Path] != nil && h.paths[r.URL.Path].plugged != nil:
		h.writePluggedError(w, r, h.paths[r.URL.Path].plugged, api.ErrorOf(err))
	default:
		discardBody(r)
		e := api.ErrorOf(err)
		if h.cfg.AddCause != nil {
			e = h.cfg.AddCause(e)
		}
		h.beginError(w, e)
		h.writeMessage(w, api.HTTPStatus(e), apijson.Options{Error: api.ErrorProto(e)}, nil)
	}
}

// needsStartedNode reports whether a starting node cannot serve a request. Such a request waits before it is refused, because a proxy
// passes a refusal on, and may send all of a client's quick retries to the same node.
func (h *Handler) needsStartedNode(r *http.Request) bool {
	m, _, err := h.match(r.URL.EscapedPath())
	return err == nil && !m.alwaysServed || h.protocolOf(r) != nil
}

func (h *Handler) serve(w http.ResponseWriter, r *http.Request) error {
	if err := h.guard.checkHost(r); err != nil {
		return err
	}
	if err := h.checkCluster(w, r); err != nil {
		return err
	}
	if f := h.consoleFile(r); f != nil { // the origin is not checked, so that links from other sites can open the console
		return h.serveConsoleFile(w, r, f)
	}
	return h.serveRoute(w, r)
}

// checkCluster states the id of the node's cluster in the response, and refuses a request that expects another cluster.
func (h *Handler) checkCluster(w http.ResponseWriter, r *http.Request) error {
	if h.cfg.ClusterID == nil {
		return nil
	}
	own := h.cfg.ClusterID()
	if own != "" {
		w.Header().Set(clusterid.Header, own)
	}
	err := api.CheckCluster(own, r.Header[clusterid.Header])
	if err != nil {
		w.Header().Set("Connection", "close") // behind a load balancer, the next connection may reach another node
	}
	return err
}

func (h *Handler) serveRoute(w http.ResponseWriter, r *http.Request) (err error) {
	if h.guard != nil {
		if err := h.origins.checkSame(r); err != nil {
			return err
		}
	}
	if h.cfg.Console == nil && isFromConsole(r) {
		return errConsoleOff
	}
	m, p, err := h.match(r.URL.EscapedPath())
	if err != nil {
		return err
	}
	e := m.forMethod(r.Method)
	if e == nil || e.handle == nil {
		w.Header().Set("Allow", m.allowHeader())
		return &refuse.Refusal{Code: api.CodeMethodNotAllowed, Message: r.Method + " is not allowed here: use " + m.allowHeader()}
	}
	if e.route != nil && len(e.route.GetEvents()) > 0 {
		defer func() { err = h.interruptEventSource(w, r, err) }()
	}
	if !m.alwaysServed && overConnectionLimit(r.Context()) {
		return errTooManyConnections
	}
	if h.calls == nil && !m.alwaysServed {
		return errStarting
	}
	e = e.selectVariant(r)
	p.route, p.namespaces = e.route, r.Header[namespace.Header]
	return h.serveAdmitted(w, r, m, e, p)
}

// beginError sets the headers of an error's response, and logs an internal error.
func (h *Handler) beginError(w http.ResponseWriter, e *refuse.Refusal) {
	if e.RetryAfter > 0 {
		w.Header().Set("Retry-After", api.RetryAfterHeader(e))
	}
	if e.Code == refuse.CodeUnauthenticated {
		w.Header().Set("WWW-Authenticate", "Bearer")
	}
	h.logInternal(e)
}

func (h *Handler) logInternal(e *refuse.Refusal) {
	if e.Code == refuse.CodeInternal {
		h.cfg.Logger.Error("call failed", slog.String("error", apikey.Redact(e.Error())))
	}
}

// writeMessage responds with m as JSON. It must be a handler's last use of w. Its result is that of writeBody.
func (h *Handler) writeMessage(w http.ResponseWriter, status int, options apijson.Options, m proto.Message) (complete bool) {
	size := proto.Size(m) // in JSON, field names make small packets about three times this size, and base64 makes large packets a third larger
	body := options.Append(make([]byte, 0, 256+min(3*size, size/3*4+64<<10)), m)
	w.Header().Set("Content-Type", "application/json")
	return h.writeBody(w, status, append(body, '\n'))
}

// writeJSON writes a value that consists of strings. It is for the few responses that are not protobuf messages.
func (h *Handler) writeJSON(w http.ResponseWriter, status int, v any) {
	var body bytes.Buffer
	enc := json.NewEncoder(&body)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(v) // encoding strings cannot fail
	w.Header().Set("Content-Type", "application/json")
	h.writeBody(w, status, body.Bytes())
}

// writeBody responds with body, and reports whether the connection has accepted all of it. The caller sets the Content-Type.
func (h *Handler) writeBody(w http.ResponseWriter, status int, body []byte) (complete bool) {
	header := w.Header()
	header.Set("Content-Length", strconv.Itoa(len(body)))
	header.Set("Cache-Control", "no-store")
	header.Set("X-Content-Type-Options", "nosniff")
	control, begin := http.NewResponseController(w), time.Now()
	for sent := 0; sent == 0 || sent < len(body); {
		// If the writer does not support deadlines, the server's own timeout applies.
		_ = control.SetWriteDeadline(begin.Add(h.writeGracePeriod + timeAtMinRate(sent)))
		if sent == 0 {
			w.WriteHeader(status)
		}
		n, err := w.Write(body[sent:min(sent+writeChunkBytes, len(body))])
		if err != nil || n == 0 {
			return false // the client has disconnected, which is not the node's error
		}
		sent += n
	}
	return true
}
