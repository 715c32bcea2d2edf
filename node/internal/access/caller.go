package access

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/node/internal/access/edge"
	"github.com/waystation/waystation/node/internal/access/quota"
	"github.com/waystation/waystation/node/plug"
)

// Caller is the client of one call. A nil *Caller is the node itself, and may do everything. After Enter,
// the methods that check something are safe for concurrent use.
type Caller struct {
	gate      *Gate
	rule      *Rule
	conn      *edge.Conn // nil if the port has no edge.Listener
	addr      netip.Addr
	forwarded bool

	key        *Key // nil if the call has no key
	life       *lifetime
	ns         namespace.Ref
	sessionEnd time.Time // when the caller's console session ends; zero if the caller has no session

	holder     *holder // nil if the call has no token
	holderName string  // is also set for a verified token that no rule accepts
	issuerURL  string  // the same
	renews     bool    // see RenewsToken
	undecided  bool    // see Undecided

	deadline     time.Time // a call that exceeds a limit may wait until this time; WaitUntil sets it
	settles      bool      // see plug.AsSettlement
	share        quota.Share
	holdsRequest atomic.Bool // the call has a request's slot in the accounts of share
	heldSince    time.Time   // when the call took that slot
	refusedBy    *quota.Rate // the limit for which Enter has refused the call
	stopHolding  func() bool // see holdRequest
	stop         func()      // stops watching life
	refused      atomic.Bool // Finish counts a strike if the call fails
	finished     atomic.Bool
	change       changeNote
}

type contextKey struct{}

// NewContext returns the context for a caller's call.
func NewContext(ctx context.Context, c *Caller) context.Context {
	return context.WithValue(ctx, contextKey{}, c)
}

// FromContext returns the caller of a call, or nil.
func FromContext(ctx context.Context) *Caller {
	c, _ := ctx.Value(contextKey{}).(*Caller)
	return c
}

// NewCaller begins a call, which must end with Finish. conn may be nil. forwardedFor has the values of
// the header X-Forwarded-For.
func (g *Gate) NewCaller(rule *Rule, conn *edge.Conn, forwardedFor []string) *Caller {
	c := &Caller{gate: g, rule: rule, conn: conn}
	if conn != nil {
		c.addr = g.cfg.Proxies.Client(conn.Addr(), forwardedFor)
	}
	return c
}

// Key returns the caller's key, or nil.
func (c *Caller) Key() *Key {
	if c == nil {
		return nil
	}
	return c.key
}

// KeyID returns the id under which the call is forwarded.
func (c *Caller) KeyID() KeyID {
	switch {
	case c == nil:
		return NodeKey
	case c.key == nil:
		return NoKey
	case c.key.ofToken:
		return c.key.ID | ofRule
	}
	return c.key.ID
}

// Namespace returns the namespace that the call has entered.
func (c *Caller) Namespace() namespace.ID {
	if c == nil {
		return namespace.Default
	}
	return c.ns.ID
}

// Source returns the address under which the client is counted.
func (c *Caller) Source() netip.Addr { return edge.Source(c.addr) }

func (c *Caller) viaProxy() bool { return c.gate.cfg.Proxies.Has(c.conn.Addr()) }

// lifeContext returns a context that ends with the caller's key.
func (c *Caller) lifeContext() context.Context {
	if c.life == nil {
		return context.Background()
	}
	return c.life.ctx
}

// Confined reports whether the caller may see only its own namespace.
func (c *Caller) Confined() bool { return c.Key() != nil && !c.key.Cluster }

// Has reports whether the caller has one of the permissions.
func (c *Caller) Has(p Permissions) bool { return c.Key() == nil || c.key.allow&p != 0 }

// Enter admits the call in a namespace, and returns its context. It may block briefly.
func (c *Caller) Enter(ctx context.Context, ns namespace.Ref) (context.Context, error) {
	c.ns, c.settles = ns, plug.IsSettlement(ctx)
	if d := c.checkRule(); d != nil {
		return ctx, c.deny(d)
	}
	if err := c.takeSlots(ctx); err != nil {
		return ctx, err
	}
	if c.conn != nil {
		c.conn.Prove()
	}
	if c.rule.Is(Reads) && c.rule.manages() { // CheckRead or CheckGroup counts the other reads
		c.countRead("")
	}
	return NewContext(c.watchLife(ctx), c), nil
}

func (c *Caller) checkRule() *denial {
	switch k, r := c.key, c.rule; {
	case k == nil && r.Is(KeyOnly):
		return unauthenticated(reasonNoKey, "`%s` always needs a key with admin: set WAYSTATION_KEY or --key-file. "+
			"The first key is the one in the nodes' --admin-key-file", r.Action)
	case k == nil:
		return nil
	case r.Is(OfCluster) && !k.Cluster:
		return c.needsCluster()
	case r.Needs != 0 && k.allow&r.Needs == 0:
		return c.lacks(r.Needs)
	case !k.Cluster && k.Namespace.ID != c.ns.ID:
		return c.otherNamespace()
	}
	return nil
}

func (c *Caller) lacks(p Permissions) *denial {
	return denied(reasonPermission, "", "%s needs the permission %s, and %s has only %s%s",
		c.rule.Action, strings.Join(p.Names(), " or "), c.key.Title(), strings.Join(c.key.allow.Names(), ", "), c.elsewhere())
}

// elsewhere tells a token's holder that other namespaces may allow more.
func (c *Caller) elsewhere() string {
	if c.holder == nil || len(c.holder.namespaces) == 0 || len(c.holder.namespaces) == 1 && !c.key.Cluster {
		return ""
	}
	return fmt.Sprintf(" here: it has rules in the namespaces %.200s", strings.Join(c.Namespaces(), ", "))
}

func (c *Caller) needsCluster() *denial {
	return denied(reasonPermission, "", "%s needs the permission %s for the whole cluster (`key create --cluster`), and %s belongs to the namespace %s",
		c.rule.Action, strings.Join(c.rule.Needs.Names(), " or "), c.key.Title(), c.key.Namespace.Name)
}

func (c *Caller) otherNamespace() *denial {
	if c.holder != nil {
		return denied(reasonNamespace, "namespace", "%s has no rule in this namespace, only in %.200s", c.key.Title(), strings.Join(c.Namespaces(), ", "))
	}
	return denied(reasonNamespace, "namespace", "the key %s belongs to the namespace %s: to use another namespace, use one of that namespace's keys", c.key.Name, c.key.Namespace.Name)
}

// stuckCallWait is how long a call may continue after its key has become invalid. The call may be blocked by a
// client that does not read, so its connection is then closed, unless the connection is a proxy's.
const stuckCallWait = 500 * time.Millisecond

// watchLife makes a long-lived call, such as a stream, end when the caller's key, token or console session stops being valid.
func (c *Caller) watchLife(ctx context.Context) context.Context {
	if !c.rule.Is(Lasts) || c.life == nil {
		return ctx
	}
	cancel, release := context.CancelCauseFunc(func(error) {}), c.limitLifeToSession()
	if !c.rule.Is(EndsItself) {
		ctx, cancel = context.WithCancelCause(ctx)
	}
	stop := context.AfterFunc(c.life.ctx, func() {
		cancel(c.Err())
		time.AfterFunc(stuckCallWait, func() {
			if !c.finished.Load() && c.conn != nil && !c.viaProxy() {
				_ = c.conn.Close() // the call's next write fails
			}
		})
	})
	c.stop = func() { stop(); cancel(nil); release() }
	return ctx
}

// Ended returns a channel that is closed when the caller's key stops being valid.
func (c *Caller) Ended() <-chan struct{} {
	if c == nil || c.life == nil {
		return nil
	}
	return c.life.ctx.Done()
}

// Err returns a *refuse.Refusal once the caller's key has stopped being valid, and nil before.
func (c *Caller) Err() error {
	if c == nil || c.life == nil || c.life.ctx.Err() == nil {
		return nil
	}
	return context.Cause(c.life.ctx)
}

// Failure is the error with which a call has ended.
type Failure struct{ Code, Message string }

// Finish ends the call. failure is nil for a success. Finish may block: briefly for the audit, and for a
// second if the caller is refused again and again.
func (c *Caller) Finish(ctx context.Context, failure *Failure) {
	if c == nil {
		return
	}
	c.finished.Store(true)
	if c.stop != nil {
		c.stop()
	}
	if c.forwarded {
		return
	}
	if c.share[0] != nil {
		c.key.use.usedMs.Store(time.Now().UnixMilli())
	}
	if c.stopHolding != nil {
		c.stopHolding()
	}
	c.releaseRequest()
	c.recordChange(failure)
	if failure == nil || !c.refused.Load() {
		return
	}
	stranger := c.conn != nil && !c.conn.Proven() && !c.viaProxy()
	if stranger {
		c.conn.CountRefusal()
	}
	if !c.gate.penalties.strike(ctx, c.offender()) && stranger {
		c.conn.Ban()
	}
}

func (c *Caller) offender() offender {
	if c.key != nil && c.life != nil {
		return offender{key: c.key.ID}
	}
	return offender{addr: c.Source()}
}

// Forwarded returns the caller of a call that another node has admitted and forwarded, after it has
// checked the key again. The limits apply only at the node that the client has called.
func (g *Gate) Forwarded(ctx context.Context, rule *Rule, id KeyID, ns namespace.ID) (context.Context, *Caller, error) {
	if g == nil || id == NodeKey {
		return ctx, nil, nil
	}
	t := g.current()
	hasToken, id := id&ofRule != 0, id&^ofRule
	c := &Caller{gate: g, rule: rule, forwarded: true, key: t.byID[id], life: t.lives[lifeID{key: id}], ns: namespace.Ref{ID: ns}}
	var d *denial
	switch {
	case id == NoKey && t.required:
		d = noKey()
	case id == NoKey:
	case c.key == nil && id > t.revision:
		return ctx, nil, errKeyPending
	case c.key == nil && hasToken:
		return ctx, nil, errRegranted
	case c.key == nil:
		d = unauthenticated(reasonUnknown, "the key no longer exists: ask for a new one")
	default:
		d = c.key.fault(false, time.Now())
	}
	if d == nil {
		d = c.checkRule()
	}
	if d != nil {
		return ctx, nil, c.deny(d)
	}
	return NewContext(c.watchLife(ctx), c), c, nil
}

var errKeyPending = &refuse.Refusal{
	Code: refuse.CodeUnavailable, RetryAfter: refuse.RetrySoon, Message: "the partition's leader does not know the key yet; send again",
}
