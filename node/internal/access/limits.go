package access

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/node/internal/access/edge"
	"github.com/waystation/waystation/node/internal/access/quota"
)

// maxChangeWait is how long a change waits for its turn.
const maxChangeWait = 2 * time.Second

// WaitUntil sets a deadline. A call that exceeds a limit is normally refused at once; with a deadline, it may wait until then. Webhooks
// use a deadline, because their senders might never resend them. WaitUntil must be called before Enter.
func (c *Caller) WaitUntil(deadline time.Time) { c.deadline = deadline }

// Deadline returns the time that WaitUntil has set, or zero.
func (c *Caller) Deadline() time.Time {
	if c == nil {
		return time.Time{}
	}
	return c.deadline
}

// LimitsConnection reports whether the caller's connection counts against a connection limit. Call it only after Enter.
func (c *Caller) LimitsConnection() bool {
	return c != nil && c.conn != nil && !c.viaProxy() &&
		slices.ContainsFunc(c.share[:], func(a *quota.Account) bool { return a != nil && a.Limits().Connections != 0 })
}

// takeSlots counts the call and its connection. An administrator must be able to revoke a key that has exhausted
// a namespace's limits. So administrative calls have separate slots, and those limits do not apply to a cluster's key.
func (c *Caller) takeSlots(ctx context.Context) error {
	if c.key != nil {
		c.share[0] = c.gate.ledger.Account(quota.AccountID{Key: c.key.ID})
		c.key.use.usedMs.Store(time.Now().UnixMilli())
	}
	if c.key == nil && !c.rule.Is(OfCluster) || c.Confined() {
		c.share[1] = c.namespaceAccount()
	}
	if err := c.takeConnection(ctx); err != nil || c.rule.Is(InStream) {
		return err
	}
	if err := c.acquire(ctx, c.share, c.requestSlot(), c.rule.Is(Lasts)); err != nil {
		return err
	}
	c.holdRequest()
	if c.rule.Is(Changes | Costly) {
		return c.awaitChange(ctx)
	}
	return nil
}

// namespaceAccount returns the account of the caller's namespace. Managing a namespace without limits needs none:
// an account takes 600 bytes until its namespace is deleted, and a cluster may have thousands of idle namespaces.
func (c *Caller) namespaceAccount() *quota.Account {
	if c.administers() && c.gate.NamespaceLimits(c.ns.ID) == (quota.Limits{}) {
		return nil
	}
	return c.gate.ledger.Account(quota.AccountID{Namespace: c.ns.ID})
}

// holdRequest keeps the request's slots until the call ends. If the namespace limits requests, the slots are also
// released when the key becomes invalid: a stalled call would otherwise withhold them from the namespace's other keys.
func (c *Caller) holdRequest() {
	c.heldSince = time.Now()
	c.holdsRequest.Store(true)
	if a := c.share[1]; a != nil && a.Limits().Requests != 0 {
		c.stopHolding = context.AfterFunc(c.lifeContext(), c.releaseRequest)
	}
}

func (c *Caller) releaseRequest() {
	if c.holdsRequest.Swap(false) {
		releaseSlots(c.share, c.requestSlot(), time.Since(c.heldSince))
	}
}

// administers reports whether this is a management call. For a key with the admin permission, that includes status and monitoring calls.
func (c *Caller) administers() bool {
	needs := c.rule.Needs
	return c.rule.manages() || c.key != nil && c.key.allow&Admin != 0 && (needs == 0 || needs&Monitor != 0)
}

func (c *Caller) requestSlot() quota.Slot {
	switch {
	case c.administers():
		return quota.AdminRequest
	case c.settles || c.rule.usesLease():
		return quota.SettleRequest
	}
	return quota.Request
}

func (c *Caller) connectionSlot() quota.Slot {
	switch c.requestSlot() {
	case quota.AdminRequest:
		return quota.AdminConnection
	case quota.SettleRequest:
		return quota.SettleConnection
	default:
		return quota.Connection
	}
}

// connSlot is the slot that one connection has in an account.
type connSlot struct {
	conn    *edge.Conn
	account *quota.Account
	slot    quota.Slot
}

// takeConnection counts the connection from its first call until it is closed or that call's key ends. Calls that
// begin together take turns, because each would otherwise claim a slot for the same connection.
func (c *Caller) takeConnection(ctx context.Context) error {
	if c.uncounted() == (quota.Share{}) {
		return nil
	}
	slot := c.connectionSlot()
	unlock, err := c.gate.counting.Lock(ctx, connSlot{c.conn, cmp.Or(c.share[1], c.share[0]), slot})
	if err != nil {
		return err
	}
	defer unlock()
	wanted := c.uncounted()
	if err := c.acquire(ctx, wanted, slot, true); err != nil {
		return err
	}
	since := time.Now()
	for _, a := range wanted {
		if a != nil {
			c.conn.Hold(c.lifeContext(), connSlot{c.conn, a, slot}, func() { a.Release(slot, time.Since(since)) })
		}
	}
	return nil
}

// uncounted returns the caller's accounts in which its connection has no slot. A proxy's connection carries the
// calls of many teams, and counts for none.
func (c *Caller) uncounted() (accounts quota.Share) {
	if c.conn == nil || c.viaProxy() {
		return accounts
	}
	slot := c.connectionSlot()
	for i, a := range c.share {
		counted := c.conn.Holds(connSlot{c.conn, a, slot}) || slot == quota.SettleConnection && c.conn.Holds(connSlot{c.conn, a, quota.Connection})
		if a != nil && !counted {
			accounts[i] = a
		}
	}
	return accounts
}

// acquire takes a slot in both accounts, or in neither.
func (c *Caller) acquire(ctx context.Context, accounts quota.Share, slot quota.Slot, lasting bool) error {
	for i, a := range accounts {
		if a == nil || c.acquireIn(ctx, a, slot, lasting) {
			continue
		}
		if i == 1 {
			releaseSlots(quota.Share{accounts[0]}, slot, 0)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if slot == c.connectionSlot() {
			return c.refuseEntry(a.Refuse(slot), "%d connections: close one, or share a client")
		}
		return c.refuseEntry(a.Refuse(slot), "%d requests and streams in progress: wait for one to end")
	}
	return nil
}

// acquireIn takes a connection or request slot from one account's limit. A call with a deadline (a webhook) waits for a free slot.
func (c *Caller) acquireIn(ctx context.Context, a *quota.Account, slot quota.Slot, lasting bool) bool {
	if c.deadline.IsZero() {
		return a.Acquire(ctx, slot, lasting)
	}
	if a.Acquire(ctx, slot, false) {
		return true
	}
	ctx, cancel := context.WithDeadline(ctx, c.deadline)
	defer cancel()
	taken := a.Await(ctx, slot)
	if taken {
		c.CountLimited(slot.Unit())
	}
	return taken
}

func releaseSlots(accounts quota.Share, slot quota.Slot, held time.Duration) {
	for _, a := range accounts {
		if a != nil {
			a.Release(slot, held)
		}
	}
}

// awaitChange waits for the key's rate of changes, and then for the namespace's. In this order, a limited key
// that floods queues in its own account, and does not delay the namespace's other keys.
func (c *Caller) awaitChange(ctx context.Context) error {
	for i, a := range c.share {
		if a == nil {
			continue
		}
		wait, ok := a.ReserveChange(c.administers(), maxChangeWait)
		if !ok {
			limit := quota.Rate{OfKey: i == 0, Unit: "changes", Limit: quota.ChangesPerSecond, Reset: wait}
			return c.refuseEntry(limit, "%d changes a second on one node: send again later")
		}
		if wait > 0 && !cadence.Sleep(ctx, wait) {
			return ctx.Err()
		}
	}
	return nil
}

// refuseEntry returns the refusal for a limit that keeps the call from beginning. format takes the limit's value.
func (c *Caller) refuseEntry(r quota.Rate, format string) *refuse.Refusal {
	c.refusedBy = &r
	return c.overLimit(r.OfKey, r.Unit, r.Reset, format, r.Limit)
}

// overLimit counts and returns the refusal for a limit of the key, or of the namespace.
func (c *Caller) overLimit(ofKey bool, limit string, retryAfter time.Duration, format string, args ...any) *refuse.Refusal {
	c.refused.Store(true)
	c.CountLimited(limit)
	owner := "the namespace " + c.ns.Name
	if ofKey {
		owner = c.key.Title()
	}
	return &refuse.Refusal{
		Code: refuse.CodeResourceExhausted, RetryAfter: max(retryAfter.Round(time.Millisecond), time.Millisecond),
		Message: owner + " is at its limit of " + fmt.Sprintf(format, args...),
	}
}

// CountLimited counts that a limit has delayed or refused something.
func (c *Caller) CountLimited(limit string) { c.gate.limited.WithLabelValues(c.ns.Name, limit).Inc() }

// Share returns the accounts that limit the caller's packets and bytes.
func (c *Caller) Share() quota.Share {
	if c == nil {
		return quota.Share{}
	}
	return c.share
}

// Limit returns the values for the response's RateLimit fields. If Enter has refused the call because of a limit,
// they describe that limit. Otherwise they describe the caller's tightest rate; ok is false if it has no rate.
func (c *Caller) Limit() (r quota.Rate, ok bool) {
	if c != nil && c.refusedBy != nil {
		return *c.refusedBy, true
	}
	return c.Share().Tightest()
}

// LimitedNamespace returns the caller's namespace, and whether its limits apply to the caller.
func (c *Caller) LimitedNamespace() (namespace.ID, bool) {
	a := c.Share()[1]
	return c.Namespace(), a != nil && a.Limits() != quota.Limits{}
}

// OverShare returns the refusal for a namespace that already holds its quarter of the shared memory that what
// names. LimitedNamespace must be true for the caller.
func (c *Caller) OverShare(what string) *refuse.Refusal {
	delay := c.share[1].Refuse(c.requestSlot()).Reset
	return c.overLimit(false, "requests", delay, "a quarter of %s: send fewer large requests at a time", what)
}

// OverRate returns the refusal for packets that would have to wait for a rate's limit.
func (c *Caller) OverRate(r quota.Rate, wait time.Duration) *refuse.Refusal {
	return c.overLimit(r.OfKey, r.Unit, wait, "%d %s a second: send again later", r.Limit, r.Unit)
}
