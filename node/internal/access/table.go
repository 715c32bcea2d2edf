package access

import (
	"bytes"
	"context"
	"crypto/sha256"
	"log/slog"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access/quota"
)

// table is an immutable index of the access records of one revision.
type table struct {
	revision uint64
	// staleAt is the first moment at which a secret expires; zero if none does.
	staleAt time.Time
	// required is the cluster's setting, without this node's flag.
	required bool
	fileKey  *apikey.Hash // of --admin-key-file, when the table was built

	byHash   map[apikey.Hash]secret
	byTag    map[hashTag]apikey.Hash // finds a key's hash from the tag in a console session's token
	byID     map[KeyID]*Key
	webhooks map[string][]*Key // by stored repository name
	limits   map[quota.AccountID]quota.Limits
	lives    map[lifeID]*lifetime // of the valid secrets and keys, and of NoKey while that is admitted

	sealedKeys map[[sha256.Size]byte][]byte // by the hash of the access key id; see signer.go

	issuers map[string]*issuer // by URL
	rules   map[string][]*Key  // by their issuer's URL; they are also in byID
	holders holderCache
	// rulesChanged is when this node last saw one of an issuer's rules change or disappear, by the issuer's URL. It has only recent times.
	rulesChanged map[string]time.Time
}

// secret is a key's current secret, or its previous secret after a rotation.
type secret struct {
	key      *Key
	previous bool
}

// fault returns why the secret is not valid, or nil. Without a key, it is a former --admin-key-file.
func (s secret) fault(now time.Time) *denial {
	if s.key == nil {
		return unauthenticated(reasonReplaced, "this key was in --admin-key-file, and has been replaced: use the new one")
	}
	return s.key.fault(s.previous, now)
}

// lifeID names a secret by its hash. For a forwarded call, it names a key by its id.
type lifeID struct {
	hash apikey.Hash
	key  KeyID
}

// lifetime ends when a secret or key stops being valid. The cause is a *refuse.Refusal.
type lifetime struct {
	ctx context.Context
	end context.CancelCauseFunc
}

// builder builds the table that follows old.
type builder struct {
	*table
	old *table
	now time.Time
	// regranted has the keys and rules that allow something else than in old. Their open calls end, and are admitted anew.
	regranted map[KeyID]bool
}

func buildTable(old *table, v *meta.View, fileKey *apikey.Hash, flagRequires bool, logger *slog.Logger) *table {
	b := builder{old: old, now: time.Now(), regranted: map[KeyID]bool{}, table: &table{
		revision: v.Access.Revision, fileKey: fileKey, byHash: map[apikey.Hash]secret{}, byTag: map[hashTag]apikey.Hash{}, byID: map[KeyID]*Key{},
		webhooks: map[string][]*Key{}, limits: map[quota.AccountID]quota.Limits{}, lives: map[lifeID]*lifetime{}, sealedKeys: map[[sha256.Size]byte][]byte{},
		issuers: map[string]*issuer{}, rules: map[string][]*Key{}, rulesChanged: map[string]time.Time{},
	}}
	for _, r := range v.Access.List {
		if err := b.addRecord(r, v); err != nil { // it then admits nobody
			logger.Error("an access record cannot be read", slog.String("record", v.DisplayName(r.Name)), slog.Any("error", err))
		}
	}
	b.addFileKey(v)
	b.noteChangedRules()
	if !b.required && !flagRequires {
		b.keepAlive(lifeID{key: NoKey}, NoKey)
	}
	for hash, s := range b.byHash {
		b.byTag[tagOf(hash)] = hash
		if s.fault(b.now) == nil {
			b.keepAlive(lifeID{hash: hash}, s.key.ID)
		}
	}
	return b.table
}

func (b *builder) addRecord(r *meta.AccessRecord, v *meta.View) (err error) {
	id, plain := namespace.Split(r.Name)
	switch {
	case r.Name == RequireKeysRecord:
		b.required = true
		return nil
	case plain == LimitsRecord:
		var limits waystationv1.Limits
		err := proto.Unmarshal(r.Data, &limits)
		b.limits[quota.AccountID{Namespace: id}] = quota.FromProto(&limits)
		return err
	case strings.HasPrefix(r.Name, IssuerPrefix):
		return b.addIssuer(r)
	}
	k := b.old.byID[r.ID]
	if was := k; was == nil || was.Record.Version != r.Version {
		ns, _ := v.NamespaceByID(id)
		if k, err = DecodeKey(r, ns.Name); k == nil && err == nil {
			k, err = DecodeRule(r, ns.Name)
		}
		if k == nil || err != nil {
			return err
		}
		if was != nil {
			k.use = was.use
			b.regranted[k.ID] = !proto.Equal(k.Stored.GetGrant(), was.Stored.GetGrant()) || !proto.Equal(k.Stored.GetTrust(), was.Stored.GetTrust())
		}
	}
	b.addKey(k)
	return nil
}

func (b *builder) addKey(k *Key) {
	s := k.Stored
	b.byID[k.ID] = k
	if s.GetLimits() != nil {
		b.limits[quota.AccountID{Key: k.ID}] = quota.FromProto(s.GetLimits())
	}
	if k.fault(false, b.now) == nil {
		b.keepAlive(lifeID{key: k.ID}, k.ID)
		b.noteExpiry(s.GetExpiresMs())
		b.noteExpiry(s.GetPreviousUntilMs())
	}
	if url := s.GetTrust().GetIssuer(); k.ofToken {
		b.rules[url] = append(b.rules[url], k)
		return
	}
	if s.GetGrant().GetWebhook() != "" {
		repo := k.webhookRepository()
		b.webhooks[repo] = append(b.webhooks[repo], k)
		return
	}
	if k.Cluster && k.Name == AdminKeyName {
		for _, former := range s.GetFormer() {
			b.addSecret(former, secret{})
		}
	}
	b.addSecret(s.GetPrevious(), secret{k, true})
	b.addSecret(s.GetSecret(), secret{k, false})
	b.addSigner(s.GetPreviousSigner())
	b.addSigner(s.GetSigner())
}

func (b *builder) addSecret(hash []byte, s secret) {
	if len(hash) == len(apikey.Hash{}) {
		b.byHash[apikey.Hash(hash)] = s
	}
}

// addFileKey accepts a new key in --admin-key-file and voids the old key, before storeFileKey has stored the
// change. An operator can therefore use the new key while meta has no leader.
func (b *builder) addFileKey(v *meta.View) {
	if b.fileKey == nil {
		return
	}
	if _, known := b.byHash[*b.fileKey]; known {
		return
	}
	if old := b.storedAdminKey(v); old != nil {
		b.addSecret(old.Stored.GetSecret(), secret{})
	}
	b.byHash[*b.fileKey] = secret{key: &Key{
		ID: NodeKey, Name: AdminKeyName, Cluster: true, Stored: &peerv1.StoredKey{}, allow: allPermissions, use: new(keyUse),
	}}
}

// storedAdminKey returns the key of --admin-key-file that meta has, or nil.
func (t *table) storedAdminKey(v *meta.View) *Key {
	if r := v.Access.Named(RecordName(0, true, AdminKeyName)); r != nil {
		return t.byID[r.ID]
	}
	return nil
}

// noteChangedRules ignores new rules, because they take no right away.
func (b *builder) noteChangedRules() {
	for url, at := range b.old.rulesChanged {
		if b.now.Sub(at) < rulesSettleTime {
			b.rulesChanged[url] = at
		}
	}
	for url, rules := range b.old.rules {
		if slices.ContainsFunc(rules, func(k *Key) bool { return b.byID[k.ID] == nil || b.regranted[k.ID] }) {
			b.rulesChanged[url] = b.now
		}
	}
}

func (b *builder) noteExpiry(unixMs int64) {
	if at := time.UnixMilli(unixMs); at.After(b.now) && (b.staleAt.IsZero() || at.Before(b.staleAt)) {
		b.staleAt = at
	}
}

func (b *builder) keepAlive(id lifeID, of KeyID) {
	life := b.old.lives[id]
	if life == nil || b.regranted[of] {
		life = &lifetime{}
		life.ctx, life.end = context.WithCancelCause(context.Background())
	}
	b.lives[id] = life
}

// errReplaced ends a call whose secret was rotated out. A client that has the new secret continues.
var errReplaced = &refuse.Refusal{
	Code: refuse.CodeUnavailable, RetryAfter: refuse.RetrySoon, Message: "the secret with which this call began has been replaced; call again with the new one",
}

// errRegranted ends a call whose permissions have changed. The client's next call gets the exact refusal, if there is one.
var errRegranted = &refuse.Refusal{
	Code: refuse.CodeUnavailable, RetryAfter: refuse.RetrySoon, Message: "the key or rule that admitted this call has changed or was deleted; call again",
}

// endLives ends the lifetimes of old that t has not kept.
func (t *table) endLives(old *table, now time.Time) {
	for id, life := range old.lives {
		switch was := old.byID[id.key]; {
		case t.lives[id] == life:
		case t.lives[id] != nil, was != nil && was.ofToken: // another rule may still accept the token
			life.end(errRegranted)
		default:
			life.end(t.whyEnded(id, now))
		}
	}
}

func (t *table) whyEnded(id lifeID, now time.Time) *refuse.Refusal {
	s, known := t.byHash[id.hash]
	if id.key != NoKey {
		s = secret{key: t.byID[id.key]}
		known = s.key != nil
	}
	switch {
	case id == lifeID{}:
		return noKey().Refusal
	case !known:
		return errReplaced // the key was rotated twice, or deleted; the client's next call gets the exact refusal
	}
	if d := s.fault(now); d != nil && d.reason != reasonReplaced {
		return d.Refusal
	}
	return errReplaced
}

// isVoid reports whether a hash is that of one of a key's former secrets.
func isVoid(stored *peerv1.StoredKey, hash apikey.Hash) bool {
	return slices.ContainsFunc(stored.GetFormer(), func(h []byte) bool { return bytes.Equal(h, hash[:]) })
}

// SecretTaken reports whether a new secret or access key id, given by their hashes, could be mistaken for those of another key than own.
// Whoever knows a hash could otherwise declare it, and take over or lock out the key's callers.
func (g *Gate) SecretTaken(hash apikey.Hash, signer *peerv1.StoredSigner, own KeyID) bool {
	t := g.current()
	if other, known := t.byTag[tagOf(hash)]; known && (t.byHash[other].key == nil || t.byHash[other].key.ID != own) {
		return true
	}
	for _, k := range t.byID {
		if k.ID != own && isVoid(k.Stored, hash) {
			return true
		}
		for _, other := range []*peerv1.StoredSigner{k.Stored.GetSigner(), k.Stored.GetPreviousSigner()} {
			if k.ID != own && signer != nil && bytes.Equal(other.GetIdHash(), signer.GetIdHash()) {
				return true
			}
		}
	}
	return false
}
