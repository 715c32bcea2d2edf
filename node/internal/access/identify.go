package access

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/namespace"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access/edge"
	"github.com/waystation/waystation/node/plug"
)

func noKey() *denial {
	return unauthenticated(reasonNoKey, "this cluster requires a key: set WAYSTATION_KEY or --key-file, or send the header Authorization: Bearer KEY")
}

// noKeyFromEnv is noKey for KEDA, which leaves the entry out if it cannot read the variable.
func noKeyFromEnv() *denial {
	return unauthenticated(reasonNoKey, "this cluster requires a key: in the trigger's metadata, set keyFromEnv to the name of the variable "+
		"that has the key in the worker's container. If it is set, check that the variable is not empty and that KEDA may read its secret")
}

// kedaKeepsConnection is advice that is added when KEDA is refused because of TLS. KEDA may have used another trigger's TLS settings.
const kedaKeepsConnection = "KEDA before 2.20 keeps the TLS settings of the first trigger with this scalerAddress: " +
	"restart its operator, or write the address as dns:///HOST:PORT#NAME, with a new NAME"

var (
	errStarting = &refuse.Refusal{
		Code: refuse.CodeUnavailable, RetryAfter: 200 * time.Millisecond,
		Message: "this node has just started and does not know the cluster's keys yet; send again",
	}
	errUnconfirmed = &refuse.Refusal{
		Code: refuse.CodeUnavailable, RetryAfter: time.Second,
		Message: "this node does not know the key, and cannot ask for new keys because it is behind or the meta group has no leader that it can reach; send again",
	}
)

// HasKey reports whether an Authorization header contains a Waystation key. A cluster that requires no keys
// ignores other credentials, which may be meant for a proxy in front of it.
func HasKey(authorization []string) bool {
	return slices.ContainsFunc(authorization, func(value string) bool { return strings.Contains(value, apikey.Prefix) })
}

// Identify checks the connection, and finds the caller's key or token in the values of the Authorization header.
// It blocks briefly for a key that the node does not know.
func (c *Caller) Identify(ctx context.Context, authorization []string) error {
	if err := c.checkConn(true); err != nil {
		return err
	}
	v := c.gate.cfg.Cluster.View()
	if v == nil {
		return errStarting // only the node's data tells whether the cluster requires keys
	}
	caughtUp := c.gate.cfg.Cluster.CaughtUp() // before the table is read, which is then at least as new
	t := c.gate.current()
	if open := t.lives[lifeID{key: NoKey}]; open != nil && !HasKey(authorization) && !c.gate.HasToken(authorization) {
		if len(t.byID) > 0 && !caughtUp { // keys may have become required meanwhile
			return errStarting
		}
		c.life = open
		return nil
	}
	if len(authorization) == 0 && c.rule.Is(FromKEDA) {
		return c.deny(noKeyFromEnv())
	}
	text, d := bearer(authorization)
	if d != nil {
		if d.reason == reasonNoKey && len(t.issuers) > 0 {
			d.Message += "; or sign in with `waystation login`"
		}
		return c.deny(d)
	}
	if apikey.IsToken(text) {
		return c.identifyToken(ctx, text)
	}
	hash := apikey.HashOf(text)
	if _, known := t.byHash[hash]; !known || len(text) != apikey.Len { // a declared hash may be that of a weak password
		if err := apikey.Check(text); err != nil {
			return c.deny(unauthenticated(reasonMalformed, "%v", err))
		}
		if err := c.askForNewKeys(ctx); err != nil {
			return err
		}
		t = c.gate.current()
	}
	if err := c.accept(t, hash, v.Cluster.Name); err != nil {
		return err
	}
	// The key may have been revoked while the node was down, and no other node checks it if this one leads the
	// partition. Monitoring and the key of --admin-key-file are exempt, so that they work without a majority.
	if ofFile := t.fileKey != nil && *t.fileKey == hash; !caughtUp && !ofFile && c.rule.Needs&^Monitor != 0 {
		return errStarting
	}
	return nil
}

func (c *Caller) checkConn(withCertificate bool) error {
	if c.conn == nil {
		return nil
	}
	switch err := c.conn.Fault(withCertificate); {
	case errors.Is(err, edge.ErrPlain) && c.rule.Is(FromKEDA):
		return c.deny(unauthenticated(reasonTLS, `this port requires TLS: give the trigger a TriggerAuthentication with caCert, or enableTLS: "true" for the system's roots. `+kedaKeepsConnection))
	case err != nil && c.rule.Is(FromKEDA):
		cause := err.Error()
		if remedy := strings.LastIndex(cause, ": "); remedy > 0 { // cut off the advice after the last colon, because it applies only to the command line
			cause = cause[:remedy]
		}
		return c.deny(unauthenticated(reasonCertificate, "%s: give the trigger a TriggerAuthentication with tlsClientCert and tlsClientKey from `cert client`. %s", cause, kedaKeepsConnection))
	case errors.Is(err, edge.ErrPlain):
		return c.deny(unauthenticated(reasonTLS, "%v", err))
	case err != nil:
		return c.deny(unauthenticated(reasonCertificate, "%v", err))
	}
	return nil
}

// bearer returns the key in the values of an Authorization header.
func bearer(values []string) (string, *denial) {
	if len(values) == 0 {
		return "", noKey()
	}
	scheme, text, _ := strings.Cut(values[0], " ")
	switch text = strings.TrimSpace(text); {
	case len(values) > 1:
		return "", unauthenticated(reasonMalformed, "the header Authorization is given more than once: give it once")
	case !strings.EqualFold(scheme, "Bearer"):
		return "", unauthenticated(reasonMalformed, "the header Authorization must be the word Bearer, a space and the key")
	case text == "":
		return "", unauthenticated(reasonNoKey, "the header Authorization has no key after Bearer: is the variable with the key set?")
	}
	return text, nil
}

func (c *Caller) accept(t *table, hash apikey.Hash, cluster string) error {
	s, known := t.byHash[hash]
	if !known {
		return c.deny(unauthenticated(reasonUnknown,
			"the cluster %s does not know this key: it belongs to another cluster or to a deleted namespace, or was replaced; check the address, or ask for a new key", cluster))
	}
	c.key = s.key
	if d := s.fault(time.Now()); d != nil {
		return c.deny(d)
	}
	if c.life = t.lives[lifeID{hash: hash}]; c.life == nil { // the clock was set back after the key had expired
		return c.deny(unauthenticated(reasonExpired, "the key %s has expired: ask for a new one", c.key.Name))
	}
	if s.previous {
		s.key.use.previousUsedMs.Store(time.Now().UnixMilli())
	}
	return nil
}

// OwnNamespace returns the namespace of a confined caller. named are the values with which the call names
// a namespace; they must not name another.
func (c *Caller) OwnNamespace(named ...string) (namespace.Ref, error) {
	if slices.ContainsFunc(named, func(name string) bool { return name != "" && name != c.key.Namespace.Name }) {
		return namespace.Ref{}, c.deny(c.otherNamespace())
	}
	return c.key.Namespace, nil
}

// WebhookRepository returns the repository to which a webhook's key is bound.
func WebhookRepository(g *waystationv1.Grant) string {
	return strings.NewReplacer(`\\`, `\`, `\*`, "*", `\!`, "!").Replace(strings.Join(g.GetRepos(), ""))
}

// WebhookKeys returns a repository's webhook keys. One of them must have signed the webhook. If the list is
// empty, the webhook is treated like any other call.
func (g *Gate) WebhookKeys(nsName, repo string) []*Key {
	ns, ok := g.cfg.Cluster.View().Namespace(nsName)
	if !ok || namespace.IsQualified(repo) {
		return nil
	}
	keys, now := g.current().webhooks[ns.ID.Qualify(composed(repo))], time.Now()
	if !g.Required() && !slices.ContainsFunc(keys, func(k *Key) bool { return k.State(now) == StateActive }) {
		return nil
	}
	return keys
}

// IdentifyWebhook authenticates a webhook, which must be signed with one of the given keys. It calls readBody only if the request has a
// signature. Before it refuses, it briefly waits for key updates, because the key or secret may be new.
func (c *Caller) IdentifyWebhook(keys []*Key, h http.Header, readBody func() ([]byte, error)) error {
	if err := c.checkConn(false); err != nil {
		return err
	}
	if !c.gate.cfg.Cluster.CaughtUp() { // as in Identify
		return errStarting
	}
	readBody = sync.OnceValues(readBody)
	d, err := c.findSigner(keys, h, readBody)
	if d != nil {
		if err := c.askForNewKeys(context.Background()); err != nil {
			return err
		}
		if now := c.gate.current().webhooks[keys[0].webhookRepository()]; len(now) > 0 && !slices.Equal(now, keys) {
			d, err = c.findSigner(now, h, readBody)
		}
	}
	if d != nil {
		return c.deny(d)
	}
	return err
}

// findSigner finds the key that has signed a webhook, and makes it the caller's key. It returns a denial if no key
// matches or the matching key is not valid. It returns an error if the body cannot be read.
func (c *Caller) findSigner(keys []*Key, h http.Header, readBody func() ([]byte, error)) (*denial, error) {
	webhooks := c.gate.cfg.Webhooks
	missing := webhooks.CheckHeader(providerOf(keys[0]), h)
	keys = slices.DeleteFunc(slices.Clone(keys), func(k *Key) bool { return webhooks.CheckHeader(providerOf(k), h) != nil })
	if len(keys) == 0 {
		return unauthenticated(reasonSignature, "%v", missing), nil
	}
	body, err := readBody()
	if err != nil {
		return nil, err
	}
	d, t := unauthenticated(reasonSignature, "%v", webhooks.Mismatch()), c.gate.current()
	for _, k := range keys {
		if k = t.byID[k.ID]; k == nil { // it may have changed while the body arrived
			continue
		}
		signed, fault := k.verify(webhooks, h, body)
		if signed && fault == nil {
			c.key, c.life = k, t.lives[lifeID{key: k.ID}]
			return nil, nil
		}
		if signed {
			c.key, d = k, fault
		}
	}
	return d, nil
}

// webhookRepository returns the only repository that this webhook key may publish to, prefixed with its namespace.
func (k *Key) webhookRepository() string {
	return k.Namespace.ID.Qualify(WebhookRepository(k.Stored.GetGrant()))
}

func providerOf(k *Key) string { return k.Stored.GetGrant().GetWebhook() }

// verify reports whether one of the key's secrets has signed a webhook. fault is set if the webhook must be
// refused anyway, for example because the key is revoked.
func (k *Key) verify(webhooks plug.Webhooks, h http.Header, body []byte) (signed bool, fault *denial) {
	now := time.Now()
	for i, secret := range [][]byte{k.Stored.GetSecret(), k.Stored.GetPrevious()} {
		if len(secret) == 0 {
			continue
		}
		switch err := webhooks.Verify(providerOf(k), h, body, string(secret), now); {
		case err == nil:
			if i == 1 {
				k.use.previousUsedMs.Store(now.UnixMilli())
			}
			return true, k.fault(i == 1, now)
		case !errors.Is(err, webhooks.Mismatch()):
			return true, unauthenticated(reasonSignature, "%v", err)
		}
	}
	return false, nil
}
