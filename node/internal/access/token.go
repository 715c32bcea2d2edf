package access

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/openid"
	"github.com/waystation/waystation/node/internal/access/trust"
)

// A caller may send the token of an issuer instead of a key. The node verifies a token once, compares it with the issuer's rules, and
// keeps the result as a holder. A holder has a Key for each namespace in which rules accept the token (see holder.go), so that all
// other checks are those of a key. A stream is admitted once, and ends when its token expires or one of its rules changes.

// maxCachedBytes limits the verified tokens that a table remembers. A holder counts as its token and holderOverhead.
const maxCachedBytes, holderOverhead = 16 << 20, 2 << 10

// holderCache finds holders by their tokens. It belongs to one table, so no change of a rule can outdate it.
type holderCache struct {
	mu      sync.RWMutex
	holders map[string]*holder
	bytes   int
}

func (c *holderCache) get(token string) *holder {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if h := c.holders[token]; h != nil && h.verifiedBy == h.issuer.Keys() {
		return h
	}
	return nil
}

// put empties a full cache. Most of its tokens have expired by then, and the others are verified once more.
func (c *holderCache) put(token string, h *holder) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bytes += len(token) + holderOverhead; c.holders == nil || c.bytes > maxCachedBytes {
		c.holders, c.bytes = map[string]*holder{}, len(token)+holderOverhead
	}
	c.holders[strings.Clone(token)] = h
}

// HasToken reports whether an Authorization header contains a token that names one of the cluster's issuers. Like HasKey, it
// tells that from credentials for a proxy.
func (g *Gate) HasToken(authorization []string) bool {
	t := g.current()
	if len(t.issuers) == 0 || len(authorization) == 0 {
		return false
	}
	text, _ := bearer(authorization)
	if t.holders.get(text) != nil {
		return true
	}
	u, err := openid.Peek(text)
	return err == nil && t.issuers[u.Issuer] != nil
}

// RenewsToken notes that the client has sent apikey.RenewsHeader. Call it before Identify.
func (c *Caller) RenewsToken() { c.renews = true }

// identifyToken makes a token's holder the caller. The caller has checked the connection.
func (c *Caller) identifyToken(ctx context.Context, text string) error {
	caughtUp := c.gate.cfg.Cluster.CaughtUp() // as in Identify
	h := c.gate.current().holders.get(text)
	if h == nil {
		var err error
		if h, err = c.admitToken(ctx, text); err != nil {
			return err
		}
	}
	c.holder, c.holderName, c.issuerURL = h, h.name, h.issuer.Settings.GetUrl()
	c.useKey(h.first())
	switch {
	case !time.Now().Before(h.expires):
		return c.denyToken(reasonExpiredToken, "the token expired at %s (claim exp): get a new one, or sign in again", timeText(h.expires.UnixMilli()))
	case !caughtUp && c.rule.Needs&^Monitor != 0:
		return errStarting
	}
	return nil
}

// denyToken refuses a token for a fault that its successor may not have.
func (c *Caller) denyToken(reason, format string, args ...any) error {
	d := unauthenticated(reason, format, args...)
	if c.renews {
		d.makeTemporary()
	}
	return c.deny(d)
}

// rulesSettleTime is how long after a change of an issuer's rule more changes may follow. `apply` changes one rule after another,
// so a token that has a right both before and afterwards can lack it in between.
const rulesSettleTime = 10 * time.Second

// awaitsRules reports whether a client that renews its token should try again, because the rules that refuse it are changing.
func (c *Caller) awaitsRules(d *denial) bool {
	forRights := d.reason == reasonNoRule || c.holder != nil && d.Refusal != nil && d.Code == refuse.CodePermissionDenied
	return c.renews && forRights && time.Since(c.gate.table.Load().rulesChanged[c.issuerURL]) < rulesSettleTime
}

func (d *denial) makeTemporary() { d.Code, d.RetryAfter = refuse.CodeUnavailable, time.Second }

// admitToken verifies a token, and finds its rules. Before it refuses, it waits briefly for new issuers and rules.
func (c *Caller) admitToken(ctx context.Context, text string) (*holder, error) {
	u, err := peek(text)
	if err != nil {
		return nil, c.denyToken(reasonToken, "%v", err)
	}
	for asked := false; ; asked = true {
		t := c.gate.current()
		h, d, err := c.findHolder(ctx, t, text, u)
		switch {
		case err != nil:
			return nil, err
		case d == nil:
			t.holders.put(text, h)
			return h, nil
		case asked:
			return nil, c.deny(d)
		}
		if err := c.askForNewKeys(ctx); err != nil {
			return nil, err
		}
	}
}

func peek(text string) (*openid.Unverified, error) {
	if err := apikey.CheckKeyOrToken(text); err != nil {
		return nil, err
	}
	return openid.Peek(text)
}

// findHolder returns a denial if a newer table could accept the token, and an error if none could.
func (c *Caller) findHolder(ctx context.Context, t *table, text string, u *openid.Unverified) (*holder, *denial, error) {
	x := t.issuers[u.Issuer]
	if x == nil {
		return nil, unauthenticated(reasonToken, "the token's claim iss is %.200q, which is not an issuer of this cluster: check the address, or see `issuer list`", u.Issuer), nil
	}
	keys, token, err := c.verify(ctx, x, text, u)
	if err != nil {
		return nil, nil, err
	}
	h := &holder{name: x.name + ":" + token.Holder(), issuer: x, verifiedBy: keys, expires: token.Expires, nonce: token.Nonce}
	c.holderName, c.issuerURL = h.name, x.Settings.GetUrl()
	if why := h.collect(t, token); why != nil {
		return nil, unauthenticated(reasonNoRule, "no rule accepts the token of %s: %v; ask an administrator for a rule", h.name, why), nil
	}
	return h, nil, nil
}

// verify checks a token's signature. For a key that the node does not know, it fetches the issuer's keys again.
func (c *Caller) verify(ctx context.Context, x *issuer, text string, u *openid.Unverified) (*trust.KeySet, *trust.Token, error) {
	keys := x.Keys()
	token, err := keys.Verify(ctx, x.Settings.GetUrl(), text, u)
	if errors.Is(err, trust.ErrUnknownKey) {
		fetch := x.fetches.Wait
		if c.gate.penalties.flooding(c.offender()) {
			fetch = x.fetches.WaitIfIdle
		}
		if fetch(ctx) != nil {
			c.refused.Store(true)
			return nil, nil, &refuse.Refusal{Code: refuse.CodeUnavailable, RetryAfter: fetchPause, Message: fmt.Sprintf(
				"the token's signature is by a key (kid) that this node does not know, and the issuer %s cannot be reached to ask for new keys; send again", x.name)}
		}
		if x.Keys() != keys {
			c.gate.Notify() // the maintainer stores the new keys
		}
		keys = x.Keys()
		token, err = keys.Verify(ctx, x.Settings.GetUrl(), text, u)
	}
	if errors.Is(err, trust.ErrUnknownKey) && x.Settings.GetKeys() != "" {
		err = fmt.Errorf("%w, or give the issuer %s its new keys; a second Kubernetes cluster needs its own URL instead", err, x.name)
	}
	if err != nil {
		return nil, nil, c.denyToken(reasonToken, "%v", err)
	}
	return keys, token, nil
}

// errTokenExpired ends a call that has outlasted its token. A client that has a new token continues.
var errTokenExpired = &refuse.Refusal{
	Code: refuse.CodeUnavailable, RetryAfter: refuse.RetrySoon, Message: "the token with which this call began has expired; call again with a new one",
}

// limitLifeToToken makes the call end with its token, and with each of its rules.
func (c *Caller) limitLifeToToken() (release func()) {
	ctx, end := context.WithCancelCause(c.life.ctx)
	ctx, cancel := context.WithDeadlineCause(ctx, c.holder.expires, errTokenExpired)
	var stops []func() bool
	for _, life := range c.key.lives[1:] {
		stops = append(stops, context.AfterFunc(life.ctx, func() { end(context.Cause(life.ctx)) }))
	}
	c.life = &lifetime{ctx: ctx}
	return func() {
		for _, stop := range stops {
			stop()
		}
		cancel()
		end(nil)
	}
}
