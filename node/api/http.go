package api

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/pprof"
	"strconv"
	"strings"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/node/webhook"
)

// HTTPConfig is what the HTTP interface needs beside the calls.
type HTTPConfig struct {
	Listen  string       // what the node was told to listen on: decides about guard and profiles
	Metrics http.Handler // answers /metrics
	Health  *Health
	Logger  *slog.Logger
	// BodyBytes bounds what the bodies of all requests may take at once.
	BodyBytes int64
	// WebhookSecrets are headers and URL parameters of webhooks that are never stored, beside those that are known.
	WebhookSecrets []string
}

// HTTP is the HTTP/JSON interface, an http.Handler.
type HTTP struct {
	calls  *Calls
	cfg    HTTPConfig
	guard  *guard
	bodies *budget
	pprof  handler // nil beyond loopback
	fixed  map[string]methods
	groups map[string]methods

	secrets *webhook.Secrets

	bodyPause, bodyLimit, writeLimit, webhookWait time.Duration
}

// NewHTTP returns the HTTP interface of calls; without any, that of a node which
// starts: it answers how it is, and nothing else.
func NewHTTP(calls *Calls, cfg HTTPConfig) *HTTP {
	h := &HTTP{
		calls: calls, cfg: cfg, guard: newGuard(cfg.Listen), bodies: newBudget(cfg.BodyBytes), secrets: webhook.NewSecrets(cfg.WebhookSecrets),
		bodyPause: bodyPause, bodyLimit: bodyLimit, writeLimit: writeLimit, webhookWait: webhookWait,
	}
	if h.guard != nil {
		h.pprof = profile
	}
	h.fixed = map[string]methods{
		"/healthz":    {get: looks(h.healthz), early: true},
		"/readyz":     {get: looks(h.readyz), early: true},
		"/metrics":    {get: looks(h.metrics, "name[]"), early: true},
		"/v1/packets": {post: takes(h.publishMany)},
		"/v1/cluster": {get: looks(h.cluster)},
		"/v1/groups":  {get: looks(h.listGroups), post: takes(h.createGroup)},
		"/v1/workers": {get: looks(h.workers, "limit", "cursor")},
	}
	h.groups = map[string]methods{
		"":             {get: looks(h.group), post: takes(h.updateGroup), remove: looks(h.deleteGroup)},
		"pull":         {post: takes(h.pull)},
		"settle":       {post: takes(h.settle)},
		"renew":        {post: takes(h.renew)},
		"workers":      {get: looks(h.workers, "limit", "cursor")},
		"dead":         {get: looks(h.dead, "repo", "reason", "limit", "cursor", "since", "until")},
		"dead/redrive": {post: takes(h.redrive)},
		"dead/discard": {post: takes(h.discard)},
	}
	return h
}

const (
	// writeLimit is how long a client may take to read an answer, and longer while it reads at bodyRate.
	writeLimit = time.Minute
	// writePiece is written under one deadline.
	writePiece = 64 << 10
)

type crowdedKey struct{}

// WithCrowd returns the context of a connection that is one too many: it is answered how the node is, and
// nothing else, and then ended.
func WithCrowd(ctx context.Context) context.Context {
	return context.WithValue(ctx, crowdedKey{}, true)
}

func crowded(ctx context.Context) bool { return ctx.Value(crowdedKey{}) != nil }

// ServeHTTP answers one request. Every fault comes out as JSON.
func (h *HTTP) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if crowded(r.Context()) {
		w.Header().Set("Connection", "close")
	}
	if err := h.serve(w, r); err != nil {
		passOver(r)
		h.writeError(w, errorOf(err))
	}
}

func (h *HTTP) serve(w http.ResponseWriter, r *http.Request) error {
	if err := h.guard.check(r); err != nil {
		return err
	}
	m, p, err := h.match(r.URL.EscapedPath())
	if err != nil {
		return err
	}
	e := m.of(r.Method)
	if e.handle == nil {
		w.Header().Set("Allow", m.allow())
		return &callError{Code: codeMethod, Message: r.Method + " is not allowed here: use " + m.allow()}
	}
	if !m.early && crowded(r.Context()) {
		return errCrowded
	}
	if h.calls == nil && !m.early {
		return errStarting
	}
	if p.query, err = h.checkRequest(w, r, &e); err != nil {
		return err
	}
	return e.handle(w, r, p)
}

func (h *HTTP) writeError(w http.ResponseWriter, e *callError) {
	if e.RetryAfter > 0 {
		w.Header().Set("Retry-After", e.retryAfter())
	}
	if e.Code == refuse.CodeInternal {
		h.cfg.Logger.Error("call failed", slog.String("error", e.Error()))
	}
	h.write(w, e.httpStatus(), struct {
		Error *jsonError `json:"error"`
	}{errorJSON(e.proto())})
}

// write answers with v as JSON. It is called once for a request, at its end.
func (h *HTTP) write(w http.ResponseWriter, status int, v any) {
	var body bytes.Buffer
	enc := json.NewEncoder(&body)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		h.cfg.Logger.Error("encode answer", slog.Any("error", err))
		status = http.StatusInternalServerError
	}
	w.Header().Set("Content-Type", "application/json")
	h.send(w, status, body.Bytes())
}

// send answers with a body whose type is set.
func (h *HTTP) send(w http.ResponseWriter, status int, body []byte) {
	header := w.Header()
	header.Set("Content-Length", strconv.Itoa(len(body)))
	header.Set("Cache-Control", "no-store")
	header.Set("X-Content-Type-Options", "nosniff")
	control, begin := http.NewResponseController(w), time.Now()
	for sent := 0; sent == 0 || sent < len(body); {
		// Not every writer has deadlines, and without one the server's own holds.
		_ = control.SetWriteDeadline(begin.Add(h.writeLimit + earned(sent)))
		if sent == 0 {
			w.WriteHeader(status)
		}
		n, err := w.Write(body[sent:min(sent+writePiece, len(body))])
		if err != nil || n == 0 {
			return // a client that is gone is no fault of the node
		}
		sent += n
	}
}

func (h *HTTP) healthz(w http.ResponseWriter, _ *http.Request, _ params) error {
	h.writeHealth(w, h.cfg.Health.unhealthy())
	return nil
}

func (h *HTTP) readyz(w http.ResponseWriter, _ *http.Request, _ params) error {
	h.writeHealth(w, h.cfg.Health.unready())
	return nil
}

func (h *HTTP) writeHealth(w http.ResponseWriter, reason string) {
	if reason == "" {
		h.write(w, http.StatusOK, map[string]string{"status": "ok"})
		return
	}
	h.write(w, http.StatusServiceUnavailable, map[string]string{"status": "unavailable", "reason": reason})
}

func (h *HTTP) metrics(w http.ResponseWriter, r *http.Request, _ params) error {
	h.cfg.Metrics.ServeHTTP(w, r)
	return nil
}

// profile serves the runtime's profiles, which net/http/pprof would else put on
// the default mux only.
func profile(w http.ResponseWriter, r *http.Request, _ params) error {
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{}) // a profile may take its minutes
	switch strings.TrimPrefix(r.URL.Path, "/debug/pprof/") {
	case "cmdline":
		pprof.Cmdline(w, r)
	case "profile":
		pprof.Profile(w, r)
	case "symbol":
		pprof.Symbol(w, r)
	case "trace":
		pprof.Trace(w, r)
	default:
		pprof.Index(w, r)
	}
	return nil
}
