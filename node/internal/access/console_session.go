package access

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"time"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/apikey"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access/audit"
)

// No node stores a console session (ADR 0045). Instead, the session's token contains the access key. The token has two parts, in base64:
//
//	tag      the first 8 bytes of the access key's hash; a node uses them to find the whole hash
//	sealed   the session's end (8 bytes of Unix milliseconds) and the access key's text, encrypted with AES-GCM
//
// The encryption key is derived from the hash and the cluster's id. A node decrypts the token, and then admits the access key as if the
// caller had sent it. The access key cannot be read from the token alone. The stored hash is not enough to forge a token, because a token
// must contain the access key.

// SessionLifetime is how long a console session lasts. A new session requires the key: a session cannot renew itself.
const SessionLifetime = 8 * time.Hour

const sessionEndBytes = 8

type hashTag [8]byte

func tagOf(hash apikey.Hash) hashTag { return hashTag(hash[:]) }

// SessionCookie returns the name of the cookie for this cluster's console sessions. Browsers send a host's cookies to
// all its ports, so each cluster needs a name of its own.
func (g *Gate) SessionCookie() string {
	return "waystation_" + g.cfg.Cluster.View().Cluster.ID.String()[:12]
}

// IdentifyToSignIn authenticates a browser's sign-in to the console. It requires a key even if the cluster allows calls without one.
func (c *Caller) IdentifyToSignIn(ctx context.Context, authorization []string) error {
	if len(authorization) == 0 {
		return c.deny(unauthenticated(reasonNoKey, "signing in requires a key: send the header Authorization: Bearer KEY"))
	}
	text, d := bearer(authorization)
	if d != nil {
		return c.deny(d)
	}
	if err := apikey.Check(text); err != nil {
		return c.deny(unauthenticated(reasonMalformed, "%v", err))
	}
	return c.Identify(ctx, authorization)
}

// SignIn begins a console session, and returns its token. IdentifyToSignIn must have accepted the same authorization values.
//
// The audit log limits reads and changes separately. A sign-in is recorded as a read. Otherwise sign-ins could evict records of changes.
func (c *Caller) SignIn(authorization []string) (token string) {
	key, _ := bearer(authorization)
	c.sessionEnd = time.Now().Add(SessionLifetime)
	c.count(audit.KindRead, "")
	hash := apikey.HashOf(key)
	tag, plain := tagOf(hash), append(binary.BigEndian.AppendUint64(nil, uint64(c.sessionEnd.UnixMilli())), key...)
	return base64.RawURLEncoding.EncodeToString(sessionCipher(hash, c.gate.cfg.Cluster.View().Cluster.ID).Seal(tag[:], nil, plain, nil))
}

// IdentifySession authenticates a browser by the token of its console session. The token contains the key in encrypted form.
func (c *Caller) IdentifySession(ctx context.Context, token string) error {
	data, err := base64.RawURLEncoding.Strict().DecodeString(token)
	if err != nil || len(data) < len(hashTag{}) {
		return c.deny(damagedSession())
	}
	hash, err := c.findHash(ctx, hashTag(data))
	if err != nil {
		return err
	}
	plain, err := sessionCipher(hash, c.gate.cfg.Cluster.View().Cluster.ID).Open(nil, nil, data[len(hashTag{}):], nil)
	if err != nil || len(plain) < sessionEndBytes {
		return c.deny(damagedSession())
	}
	key := string(plain[sessionEndBytes:])
	if apikey.HashOf(key) != hash { // the token was forged by somebody who knows the hash but not the key
		return c.deny(damagedSession())
	}
	if c.sessionEnd = time.UnixMilli(int64(binary.BigEndian.Uint64(plain))); !time.Now().Before(c.sessionEnd) {
		return c.deny(c.endedSession())
	}
	return c.Identify(ctx, []string{"Bearer " + key})
}

// findHash finds a key's hash by its first bytes (the tag). If the tag is unknown, it briefly waits for newly created keys.
func (c *Caller) findHash(ctx context.Context, tag hashTag) (apikey.Hash, error) {
	hash, known := c.gate.current().byTag[tag]
	if known {
		return hash, nil
	}
	if err := c.askForNewKeys(ctx); err != nil {
		return hash, err
	}
	if hash, known = c.gate.current().byTag[tag]; !known {
		return hash, c.deny(unauthenticated(reasonUnknown, "the key of this console session was replaced or deleted: sign in again"))
	}
	return hash, nil
}

// limitLifeToSession ensures that the call ends when its console session or token expires. It does nothing if the call has neither.
func (c *Caller) limitLifeToSession() (release func()) {
	if c.holder != nil {
		return c.limitLifeToToken()
	}
	if c.sessionEnd.IsZero() {
		return func() {}
	}
	ctx, cancel := context.WithDeadlineCause(c.life.ctx, c.sessionEnd, c.endedSession().Refusal)
	c.life = &lifetime{ctx: ctx}
	return cancel
}

func (c *Caller) endedSession() *denial {
	return unauthenticated(reasonSession, "the console session ended at %s: sign in again", timeText(c.sessionEnd.UnixMilli()))
}

func damagedSession() *denial {
	return unauthenticated(reasonSession, "the cookie does not belong to a console session of this cluster: sign in again")
}

func sessionCipher(hash apikey.Hash, cluster meta.ClusterID) cipher.AEAD {
	return deriveCipher(hash[:], append([]byte("waystation console session 1 "), cluster[:]...))
}

// deriveCipher returns AES-GCM, keyed with the HMAC of a text.
func deriveCipher(hmacKey, text []byte) cipher.AEAD {
	derive := hmac.New(sha256.New, hmacKey)
	derive.Write(text)
	block, _ := aes.NewCipher(derive.Sum(nil))     // cannot fail, because the key has a valid size
	aead, _ := cipher.NewGCMWithRandomNonce(block) // cannot fail, because the cipher is AES
	return aead
}

// SessionEnd returns when the caller's console session ends, or zero if the caller has none. If the key expires before
// the token, it returns the key's expiry.
func (c *Caller) SessionEnd() time.Time {
	if c == nil || c.sessionEnd.IsZero() {
		return time.Time{}
	}
	if ms := c.key.Stored.GetExpiresMs(); ms != 0 && ms < c.sessionEnd.UnixMilli() {
		return time.UnixMilli(ms)
	}
	return c.sessionEnd
}

// Rights describes who the caller is, and what it may do in its namespace. A caller without a key has every permission.
func (c *Caller) Rights() *waystationv1.ConsoleSession {
	k, out := c.Key(), &waystationv1.ConsoleSession{}
	if k == nil {
		out.Allow = allPermissions.Names()
		return out
	}
	out.Key, out.Namespace = k.Name, k.Namespace.Name
	if h := c.holder; h != nil {
		k, out.Issuer, out.PerNamespace = h.keyIn(c.ns.Name), h.issuer.name, len(h.namespaces) > 1 || len(h.namespaces) == 1 && h.cluster != nil
	}
	out.Allow, out.Repos, out.Groups = k.allow.Names(), k.Stored.GetGrant().GetRepos(), k.Stored.GetGrant().GetGroups()
	return out
}

// May reports whether the caller's key satisfies the given rule in the caller's namespace.
func (c *Caller) May(rule *Rule) bool {
	other := Caller{rule: rule, key: c.key, ns: c.ns}
	if c.holder != nil {
		other.key = c.holder.keyFor(rule, c.ns.Name)
	}
	if rule.Needs == Publish && rule.Is(Reads) && !other.Has(Read) { // a publish that returns the packet's result also needs the read permission
		return false
	}
	return other.checkRule() == nil
}
