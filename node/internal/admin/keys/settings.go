package keys

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/filter"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/access/quota"
	"github.com/waystation/waystation/node/internal/api"
	"github.com/waystation/waystation/node/plug"
)

// The range of a key's lifetime.
const minLifetime, maxLifetime = time.Second, 10 * 366 * 24 * time.Hour

// normalGrant validates a grant, and returns its stored form. It refuses a part that would have no
// effect, because its author would believe the key to be narrower than it is.
func normalGrant(webhooks plug.Webhooks, g *waystationv1.Grant, cluster bool) (*waystationv1.Grant, error) {
	allow, err := access.ParsePermissions(g.GetAllow())
	if err != nil {
		return nil, err
	}
	out := &waystationv1.Grant{Groups: g.GetGroups(), Webhook: strings.ToLower(g.GetWebhook()), Sqs: g.GetSqs()}
	if err := cmp.Or(api.CheckNewPatterns("repos", g.GetRepos()), api.CheckNewPatterns("groups", g.GetGroups())); err != nil {
		return nil, err
	}
	if out.Repos, err = api.RepoPatterns(g.GetRepos()); err != nil {
		return nil, err
	}
	if err := filter.ValidatePatterns(g.GetGroups()); err != nil {
		return nil, refuse.Invalid("groups", err.Error())
	}
	if out.Webhook != "" {
		if err := checkWebhook(webhooks, out, allow); err != nil {
			return nil, err
		}
		allow = access.Publish
	}
	switch hasGroups, hasRepos := len(out.Groups) > 0, len(out.Repos) > 0; {
	case allow == 0:
		return nil, refuse.Invalid("allow", "is missing: name publish, work, read, monitor or admin")
	case cluster && allow&^(access.Admin|access.Monitor|access.Read) != 0:
		return nil, refuse.Invalid("allow", "a key of the whole cluster may have admin, monitor or read: create other keys in a namespace")
	case cluster && allow&access.Read != 0 && hasRepos:
		return nil, refuse.Invalid("repos", "read for the whole cluster allows backups, which have all repositories: leave out the patterns, or create the key in a namespace")
	case allow&access.Admin != 0 && (hasRepos || hasGroups):
		return nil, refuse.Invalid("allow", "admin reaches all repositories and groups: leave out the patterns, or name other permissions")
	case allow&access.Admin != 0:
		allow = access.Admin
	case allow&access.Work != 0 && !hasGroups:
		return nil, refuse.Invalid("groups", "is missing: name the groups for the permission work, or * for all")
	case allow&access.Work == 0 && hasGroups:
		return nil, refuse.Invalid("groups", "limits only the permission work: add it, or leave the groups out")
	case allow&(access.Publish|access.Read|access.Work) == 0 && hasRepos:
		return nil, refuse.Invalid("repos", "limits only the permissions publish, work and read: add one of them, or leave the patterns out")
	}
	out.Allow = allow.Names()
	return out, nil
}

func checkWebhook(webhooks plug.Webhooks, g *waystationv1.Grant, allow access.Permissions) error {
	if webhooks == nil || !webhooks.IsProvider(g.GetWebhook()) {
		return refuse.Invalid("webhook", fmt.Sprintf("%.40q is unknown: want github, gitlab, stripe or standard", g.GetWebhook()))
	}
	if g.GetSqs() {
		return refuse.Invalid("sqs", "a webhook's key cannot sign requests of SQS: create two keys")
	}
	if allow&^access.Publish != 0 {
		return refuse.Invalid("allow", "a webhook's key can only publish: leave the permissions out")
	}
	repo, patterns := access.WebhookRepository(g), repository.Filter{Repos: g.GetRepos()}
	if len(g.GetRepos()) != 1 || !patterns.TakesRepo(repo) || patterns.TakesRepo(repo+"\xff") { // only a prefix or an exclusion matches that
		return refuse.Invalid("repos", "a webhook's secret is bound to one repository: name exactly one, without * or !")
	}
	return nil
}

// setSecret gives a key a new secret. It returns the secret's text, unless the caller has given it.
func setSecret(webhooks plug.Webhooks, k *peerv1.StoredKey, given string) (text string, err error) {
	provider := k.GetGrant().GetWebhook()
	switch {
	case provider == "" && given != "":
		return "", refuse.Invalid("webhook_secret", "is only for a webhook's key: the cluster generates all other secrets")
	case provider == "":
		text = apikey.New()
		hash := apikey.HashOf(text)
		k.Secret = hash[:]
	case webhooks == nil:
		return "", refuse.Invalid("webhook", "this node serves no webhooks: use another node")
	case given != "":
		if err := webhooks.CheckSecret(provider, given); err != nil {
			return "", refuse.Invalid("webhook_secret", err.Error())
		}
		k.Secret = []byte(given)
	default:
		if text, err = webhooks.NewSecret(provider); err != nil {
			return "", refuse.Invalid("webhook_secret", err.Error())
		}
		k.Secret = []byte(text)
	}
	return text, nil
}

// setSigner gives the new secret of a key for SQS an access key id, and returns the id. It does nothing for other keys.
func setSigner(k *peerv1.StoredKey, secret string) (accessKeyID string) {
	if k.GetGrant().GetSqs() {
		accessKeyID = apikey.NewAccessKeyID()
		k.PreviousSigner, k.Signer = k.GetSigner(), access.NewSigner(secret, accessKeyID)
	}
	return accessKeyID
}

// applySettings changes a key's limits and expiry. For a namespace's admin, the result must not exceed the
// admin's own limits and expiry. That includes unchanged values, because a rotation gives the admin the secret.
func applySettings(caller *access.Caller, k *peerv1.StoredKey, change *waystationv1.Limits, expires *durationpb.Duration) error {
	limits, err := quota.FromProto(k.GetLimits()).Changed(change, true)
	if err != nil {
		return err
	}
	k.Limits = limits.Proto(true)
	switch lifetime := expires.AsDuration(); {
	case expires == nil:
	case lifetime == 0:
		k.ExpiresMs = 0
	case lifetime < minLifetime || lifetime > maxLifetime:
		return refuse.Invalid("expires", "must be 1s to 10 years, or 0 for never")
	default:
		k.ExpiresMs = time.Now().Add(lifetime).UnixMilli()
	}
	k.PreviousUntilMs = previousUntilMs(k) // store the capped time, so that extending the key later does not revive the old secret
	if !caller.Confined() {
		return nil
	}
	own := caller.Key()
	if end := own.Stored.GetExpiresMs(); end != 0 && (k.GetExpiresMs() == 0 || k.GetExpiresMs() > end) {
		return caller.Deny("expires", "the key %s expires at %s, and cannot grant a longer time than it holds", own.Name, time.UnixMilli(end).UTC().Format(time.RFC3339))
	}
	if field := limits.Above(quota.FromProto(own.Stored.GetLimits())); field != "" {
		return caller.Deny("limits."+field, "the key %s has a lower limit, and cannot grant more than it holds", own.Name)
	}
	return nil
}

// overlapOf returns how long the previous secret stays valid after a rotation.
func overlapOf(given *durationpb.Duration) (time.Duration, error) {
	if given == nil {
		return defaultOverlap, nil
	}
	if d := given.AsDuration(); d >= 0 && d <= maxOverlap {
		return d, nil
	}
	return 0, refuse.Invalid("overlap", "must be 0 to 90 days")
}

// previousUntilMs returns when the previous secret of a rotated key expires. That is never later than the key's own expiry.
func previousUntilMs(k *peerv1.StoredKey) int64 {
	if k.GetExpiresMs() == 0 {
		return k.GetPreviousUntilMs()
	}
	return min(k.GetPreviousUntilMs(), k.GetExpiresMs())
}
