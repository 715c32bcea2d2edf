package keys

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/access/trust"
)

// maxTrustBytes limits a rule's audiences and claims.
const maxTrustBytes = 16 << 10

// PutRule adds or replaces a rule.
func (s *Service) PutRule(ctx context.Context, q *waystationv1.PutRuleRequest) (*waystationv1.PutRuleResponse, error) {
	grant, err := ruleGrant(ctx, q)
	if err != nil {
		return nil, err
	}
	ns, out := namespace.FromContext(ctx), &waystationv1.PutRuleResponse{}
	name := access.RuleRecordName(ns.ID, q.GetCluster(), q.GetName())
	out.Unconfirmed, err = s.declare(ctx, name, q.GetDryRun(), func(r *meta.AccessRecord) (_ proto.Message, _ bool, err error) {
		rule := &access.Key{Name: q.GetName(), Stored: &peerv1.StoredKey{CreatedMs: time.Now().UnixMilli(), CreatedBy: access.FromContext(ctx).Key().Name}}
		if r != nil {
			if rule, err = access.DecodeRule(r, ns.Name); err != nil {
				return nil, false, err
			}
			out.Previous = describeRule(rule)
		} else if !q.GetCluster() {
			rule.Namespace = ns
		}
		rule.Stored.Grant = grant
		rule.Stored.Trust, err = s.normalTrust(q.GetTrust(), q.GetDryRun())
		out.Rule = describeRule(rule)
		return rule.Stored, false, err
	})
	return out, err
}

func ruleGrant(ctx context.Context, q *waystationv1.PutRuleRequest) (*waystationv1.Grant, error) {
	switch err := checkName(ctx, q, false); {
	case err != nil:
		return nil, err
	case q.GetGrant().GetWebhook() != "" || q.GetGrant().GetSqs():
		return nil, refuse.Invalid("allow", "webhooks and the clients of SQS sign with a secret, and send no token: create a key for them")
	case proto.Size(q.GetTrust()) > maxTrustBytes:
		return nil, refuse.Invalid("claims", fmt.Sprintf("have more than %d KiB: use a group or a prefix, or several rules", maxTrustBytes>>10))
	}
	return normalGrant(nil, q.GetGrant(), q.GetCluster())
}

// normalTrust finds a rule's issuer by its name or URL. A plan may name the URL of an issuer that it will create.
func (s *Service) normalTrust(t *waystationv1.Trust, planned bool) (*waystationv1.Trust, error) {
	issuers, err := s.issuers()
	if err != nil {
		return nil, err
	}
	for _, x := range issuers {
		if url := x.GetSettings().GetUrl(); t.GetIssuer() == x.GetName() || t.GetIssuer() == url {
			return trust.Normal(t, url)
		}
	}
	if planned && trust.CheckURL(t.GetIssuer()) == nil {
		return trust.Normal(t, t.GetIssuer())
	}
	return nil, refuse.Invalid("issuer", fmt.Sprintf("the cluster has no issuer %.200q: see `issuer list`, or add it with `issuer put`", t.GetIssuer()))
}

// DeleteRule deletes a rule. It may be repeated, to learn whether all nodes have confirmed.
func (s *Service) DeleteRule(ctx context.Context, q *waystationv1.DeleteRuleRequest) (*waystationv1.DeleteRuleResponse, error) {
	if err := checkName(ctx, q, false); err != nil {
		return nil, err
	}
	out := &waystationv1.DeleteRuleResponse{}
	revision, err := s.put(ctx, access.RuleRecordName(namespace.FromContext(ctx).ID, q.GetCluster(), q.GetName()), func(data []byte) ([]byte, error) {
		out.Deleted = len(data) > 0
		return nil, nil
	})
	if err == nil {
		out.Unconfirmed = s.confirm(ctx, revision)
	}
	return out, err
}

// ListRules lists either a namespace's rules or the cluster-wide rules, by name.
func (s *Service) ListRules(ctx context.Context, q *waystationv1.ListRulesRequest) (*waystationv1.ListRulesResponse, error) {
	list, err := s.list(ctx, q.GetCluster(), access.DecodeRule)
	out := &waystationv1.ListRulesResponse{}
	for _, rule := range list {
		out.Rules = append(out.Rules, describeRule(rule))
	}
	return out, err
}

func describeRule(k *access.Key) *waystationv1.Rule {
	s := k.Stored
	return &waystationv1.Rule{
		Name: k.Name, Namespace: k.Namespace.Name, Trust: s.GetTrust(), Grant: s.GetGrant(), CreatedAt: wire.TimestampOf(s.GetCreatedMs()), CreatedBy: s.GetCreatedBy(),
	}
}
