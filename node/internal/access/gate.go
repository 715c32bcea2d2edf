package access

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/metric"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/namespace"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access/audit"
	"github.com/waystation/waystation/node/internal/access/edge"
	"github.com/waystation/waystation/node/internal/access/quota"
	"github.com/waystation/waystation/node/plug"
)

// Cluster is what a gate needs of its node. The methods with a context are called only while Run runs.
type Cluster interface {
	quota.Cluster
	// View returns meta's state, or nil until the node has opened it.
	View() *meta.View
	// CaughtUp reports whether View has all changes from before the node's start.
	CaughtUp() bool
	// Confirm waits until View includes all changes that were made before the call. If that takes more than a few
	// seconds, it returns a *refuse.Refusal. Concurrent calls share one request to meta's leader.
	Confirm(ctx context.Context) error
	// PutAccess is as in meta.Calls.
	PutAccess(ctx context.Context, p meta.PutAccess) (revision uint64, err error)
	// NoteAccessUse is as in meta.Calls.
	NoteAccessUse(ctx context.Context, uses []meta.AccessUse) error
}

// Audit records what callers do. *audit.Recorder implements it.
type Audit interface {
	Change(ns namespace.ID, record *waystationv1.AuditRecord)
	Count(e audit.Event)
}

// Config configures a Gate.
type Config struct {
	// RequireKeys is the node's flag. The gate enforces it at once, and makes it the cluster's setting.
	RequireKeys bool
	Proxies     edge.Proxies
	Cluster     Cluster
	Audit       Audit
	Webhooks    plug.Webhooks // if nil, IdentifyWebhook must not be called
	Logger      *slog.Logger
	Registerer  prometheus.Registerer
}

// Gate admits the calls of one node. It is safe for concurrent use.
type Gate struct {
	cfg       Config
	ledger    *quota.Ledger
	questions *Rounds
	penalties penalties
	counting  KeyedMutex[connSlot] // see takeConnection
	refusals  *prometheus.CounterVec
	limited   *prometheus.CounterVec

	issuerCalls atomic.Int32 // see callIssuer
	renewals    sync.Map     // see renew

	running atomic.Bool
	fileKey atomic.Pointer[apikey.Hash]
	table   atomic.Pointer[table]
	buildMu sync.Mutex
	changed chan struct{} // wakes Run; capacity 1
}

// New returns a gate. Until Run runs, it knows only the keys of the node's own copy of meta.
func New(cfg Config) (*Gate, error) {
	g := &Gate{cfg: cfg, ledger: quota.NewLedger(cfg.Cluster), changed: make(chan struct{}, 1), questions: newQuestions(cfg.Cluster)}
	var s metric.Set
	g.refusals = s.Counters("waystation_access_refusals_total",
		"Calls and packets that were refused for lack of a valid key, permission or certificate, by reason.", "reason", reasons()...)
	g.limited = metric.Add(&s, prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "waystation_access_limited_total", Help: "Times that a limit of a key or a namespace has delayed or refused something.",
	}, []string{"namespace", "limit"}))
	metric.Add(&s, newExpiryCollector(g))
	s.GaugeFunc("waystation_access_unreachable_issuers", "Issuers whose signing keys this node could not fetch at its last try.",
		func() float64 { return float64(len(g.IssuerOutages())) })
	g.limited.WithLabelValues(namespace.DefaultName, "packets")
	g.table.Store(buildTable(&table{}, &meta.View{}, nil, cfg.RequireKeys, cfg.Logger))
	return g, s.Register(cfg.Registerer)
}

// Ledger returns the accounts of the node's clients.
func (g *Gate) Ledger() *quota.Ledger { return g.ledger }

// SetFileKey sets the key of --admin-key-file.
func (g *Gate) SetFileKey(hash apikey.Hash) {
	g.fileKey.Store(&hash)
	g.Notify()
}

// Notify tells the gate that meta's view has changed. It does not block.
func (g *Gate) Notify() {
	cadence.Wake(g.changed)
}

// Required reports whether this node refuses calls without a key.
func (g *Gate) Required() bool { return g.cfg.RequireKeys || g.current().required }

// LimitsStrangers reports whether the connections of an address are limited until they show a key.
func (g *Gate) LimitsStrangers(addr netip.Addr) bool { return g.Required() && !g.cfg.Proxies.Has(addr) }

// NamespaceLimits returns the limits of a namespace.
func (g *Gate) NamespaceLimits(id namespace.ID) quota.Limits {
	return g.current().limits[quota.AccountID{Namespace: id}]
}

// Revision returns the revision of the access records that the gate enforces.
func (g *Gate) Revision() uint64 { return g.current().revision }

// LastUseMs returns when a key was last used on this node, in Unix milliseconds, or 0. A key with an open
// stream is in use now.
func (g *Gate) LastUseMs(id KeyID) int64 {
	if a := g.ledger.Existing(quota.AccountID{Key: id}); a != nil && a.Busy() {
		return time.Now().UnixMilli()
	}
	if k := g.current().byID[id]; k != nil {
		return k.use.usedMs.Load()
	}
	return 0
}

// Revoked reports whether a key is revoked.
func (g *Gate) Revoked(id KeyID) bool {
	k := g.current().byID[id]
	return k != nil && k.Stored.GetRevokedMs() != 0
}

// current returns the table for meta's current view.
func (g *Gate) current() *table {
	if t, v := g.table.Load(), g.cfg.Cluster.View(); v == nil || g.matches(t, v) {
		return t
	}
	g.buildMu.Lock()
	defer g.buildMu.Unlock()
	old, v := g.table.Load(), g.cfg.Cluster.View()
	if g.matches(old, v) {
		return old
	}
	t := buildTable(old, v, g.fileKey.Load(), g.cfg.RequireKeys, g.cfg.Logger)
	g.ledger.SetLimits(t.limits, func(id quota.AccountID) bool {
		return id.Key == NodeKey || t.byID[id.Key] != nil || id.Key == NoKey && !v.NamespaceDeleted(id.Namespace)
	})
	g.table.Store(t)
	t.endLives(old, time.Now())
	g.Notify() // staleAt may have changed
	return t
}

func (g *Gate) matches(t *table, v *meta.View) bool {
	return t.revision == v.Access.Revision && t.fileKey == g.fileKey.Load() && (t.staleAt.IsZero() || time.Now().Before(t.staleAt))
}

// maxExpiryWait limits the wait for an expiry, because the wall clock may be set meanwhile.
const maxExpiryWait = 10 * time.Second

// Run ends the calls of keys that stop being valid, and does the gate's work with other nodes, until ctx ends.
func (g *Gate) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	g.running.Store(true)
	defer g.running.Store(false)
	wake := make(chan struct{}, 1)
	tasks.Go(func() { g.ledger.Run(ctx) })
	tasks.Go(func() { g.maintain(ctx, wake) })
	tasks.Go(func() { g.followIssuers(ctx) })
	for {
		var stale <-chan time.Time
		if at := g.current().staleAt; !at.IsZero() {
			stale = time.After(min(time.Until(at), maxExpiryWait))
		}
		cadence.Wake(wake)
		select {
		case <-g.changed:
		case <-stale:
		case <-ctx.Done():
			return
		}
	}
}
