package keys

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/openid"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/access/trust"
)

// With its signing keys, an issuer must fit into an access record. Every node fetches the keys of every issuer.
const maxSettingsBytes, maxIssuers = 20 << 10, 64

// PutIssuer adds or replaces an issuer. It fetches the issuer's documents unless the settings stay the same, so that a wrong URL is refused.
func (s *Service) PutIssuer(ctx context.Context, q *waystationv1.PutIssuerRequest) (*waystationv1.PutIssuerResponse, error) {
	x, err := newIssuer(q.GetName(), q.GetSettings())
	if err != nil {
		return nil, err
	}
	out := &waystationv1.PutIssuerResponse{}
	out.Unconfirmed, err = s.declare(ctx, access.IssuerPrefix+q.GetName(), q.GetDryRun(), func(r *meta.AccessRecord) (_ proto.Message, _ bool, err error) {
		var old *peerv1.StoredIssuer
		if r != nil {
			if _, old, err = access.DecodeIssuer(r); err != nil {
				return nil, false, err
			}
			out.Previous, out.SecretChanged = describeIssuer(q.GetName(), old), old.GetSettings().GetClientSecret() != x.Settings.GetClientSecret()
		}
		next := old
		if !proto.Equal(old.GetSettings(), x.Settings) {
			if err := s.checkIssuerURL(q.GetName(), old.GetSettings().GetUrl(), x.Settings.GetUrl()); err != nil {
				return nil, false, err
			}
			if err := x.Fetch(ctx); err != nil {
				return nil, false, explainFetch(x.Settings, err)
			}
			next = &peerv1.StoredIssuer{Settings: x.Settings, Documents: x.Keys().Documents}
		}
		out.Issuer = describeIssuer(q.GetName(), next)
		return next, false, nil
	})
	if err == nil && !q.GetDryRun() { // the same settings fetch nothing
		s.addOutages(ctx, out.GetIssuer())
	}
	return out, err
}

func newIssuer(name string, s *waystationv1.IssuerSettings) (*trust.Issuer, error) {
	if err := namespace.CheckName(name); err != nil {
		return nil, refuse.Invalid("name", err.Error())
	}
	if err := trust.CheckURL(s.GetUrl()); err != nil {
		return nil, refuse.Invalid("url", err.Error())
	}
	switch {
	case s.GetClientId() == "" && (s.GetClientSecret() != "" || s.GetTerminalClientId() != "" || len(s.GetScopes())+len(s.GetAuthParams()) > 0):
		return nil, refuse.Invalid("client_id", "is missing: a secret, scopes, parameters and a client for terminals are only for an issuer at which people sign in")
	case s.GetTerminalClientSecret() != "" && (s.GetTerminalClientId() == "" || s.GetTerminalClientId() == s.GetClientId() || s.GetTerminalClientSecret() == s.GetClientSecret()):
		return nil, refuse.Invalid("terminal_client_secret", "anybody may read it, so terminals need a client of their own: give its id and its secret")
	case s.GetClientId() != "" && s.GetKeys() != "":
		return nil, refuse.Invalid("keys", "the nodes must reach an issuer at which people sign in: leave out the keys or the client id")
	case strings.Contains(s.GetCa(), "PRIVATE KEY"):
		return nil, refuse.Invalid("ca", "has a private key, and anybody may read this setting: give only the certificate")
	case proto.Size(s) > maxSettingsBytes:
		return nil, refuse.Invalid("ca", fmt.Sprintf("with the keys and the other settings, it has more than %d KiB: give only this issuer's CA and keys", maxSettingsBytes>>10))
	}
	if _, err := openid.AuthParams(s.GetAuthParams()); err != nil {
		return nil, refuse.Invalid("auth_params", err.Error())
	}
	x, err := trust.NewIssuer(s)
	if err != nil {
		return nil, refuse.Invalid("ca", err.Error())
	}
	return x, nil
}

func explainFetch(s *waystationv1.IssuerSettings, err error) error {
	if s.GetKeys() != "" {
		return refuse.Invalid("keys", err.Error())
	}
	if strings.Contains(err.Error(), "x509:") {
		return refuse.Invalid("url", err.Error()+": give the CA of the issuer's certificate")
	}
	return refuse.Invalid("url", err.Error()+": check the issuer and its URL, or give its keys if the nodes cannot fetch them")
}

// checkIssuerURL checks that an issuer may change its URL from was, which is empty for a new issuer.
func (s *Service) checkIssuerURL(name, was, url string) error {
	others, err := s.issuers()
	switch at := slices.IndexFunc(others, func(x *waystationv1.Issuer) bool { return x.GetSettings().GetUrl() == url }); {
	case err != nil || was == url:
		return err
	case at >= 0:
		return refuse.Invalid("url", "belongs to the issuer "+others[at].GetName()+". For the same provider, name that issuer in your rules. "+
			"Another provider needs its own URL, which a Kubernetes cluster gets from --service-account-issuer: rules could not tell the two apart, so do not replace or merge the keys")
	case was == "" && len(others) >= maxIssuers:
		return refuse.Invalid("name", fmt.Sprintf("a cluster may have %d issuers: delete one first", maxIssuers))
	}
	return s.checkUnused(name, was)
}

// checkUnused refuses to remove an issuer's URL while a rule names it.
func (s *Service) checkUnused(name, url string) error {
	v := s.cluster.View()
	for _, r := range v.Access.List {
		ns, _ := v.NamespaceByID(namespace.Of(r.Name))
		if rule, _ := access.DecodeRule(r, ns.Name); rule != nil && rule.Stored.GetTrust().GetIssuer() == url {
			where := " --cluster"
			if !rule.Cluster {
				where = " --namespace " + ns.Name
			}
			return refuse.Invalid("name", fmt.Sprintf("the issuer %s has rules: delete them first, as with `rule delete %s%s`", name, rule.Name, where))
		}
	}
	return nil
}

// DeleteIssuer deletes an issuer that no rule names.
func (s *Service) DeleteIssuer(ctx context.Context, q *waystationv1.DeleteIssuerRequest) (*waystationv1.DeleteIssuerResponse, error) {
	name := access.IssuerPrefix + q.GetName()
	revision, err := s.put(ctx, name, func(data []byte) ([]byte, error) {
		if len(data) == 0 {
			return nil, &refuse.Refusal{Code: refuse.CodeNotFound, Field: "name", Message: fmt.Sprintf("the cluster has no issuer %.80q: see `issuer list`", q.GetName())}
		}
		_, stored, _ := access.DecodeIssuer(&meta.AccessRecord{Name: name, Data: data}) // a damaged record can be deleted too
		return nil, s.checkUnused(q.GetName(), stored.GetSettings().GetUrl())
	})
	if err == nil {
		s.confirm(ctx, revision) // without rules, the issuer admitted nobody
	}
	return &waystationv1.DeleteIssuerResponse{}, err
}

// ListIssuers lists the issuers by name.
func (s *Service) ListIssuers(ctx context.Context, _ *waystationv1.ListIssuersRequest) (*waystationv1.ListIssuersResponse, error) {
	if err := s.cluster.Confirm(ctx); err != nil {
		return nil, err
	}
	list, err := s.issuers()
	s.addOutages(ctx, list...)
	return &waystationv1.ListIssuersResponse{Issuers: list}, err
}

// addOutages asks all nodes, because each fetches the signing keys by itself.
func (s *Service) addOutages(ctx context.Context, list ...*waystationv1.Issuer) {
	if len(list) == 0 {
		return
	}
	answers := s.cluster.AskNodes(ctx, &peerv1.AwaitAccessRequest{})
	for _, node := range slices.Sorted(maps.Keys(answers)) {
		for _, x := range list {
			if o := answers[node].GetIssuerOutages()[x.GetName()]; o != nil {
				o.Node, x.Outages = node, append(x.Outages, o)
			}
		}
	}
}

func (s *Service) issuers() (list []*waystationv1.Issuer, _ error) {
	for _, r := range s.cluster.View().Access.In(namespace.Default) {
		name, stored, err := access.DecodeIssuer(r)
		if err != nil {
			return nil, err
		}
		if stored != nil {
			list = append(list, describeIssuer(name, stored))
		}
	}
	return list, nil
}

func describeIssuer(name string, stored *peerv1.StoredIssuer) *waystationv1.Issuer {
	settings := proto.CloneOf(stored.GetSettings())
	settings.ClientSecret = ""
	return &waystationv1.Issuer{Name: name, Settings: settings, HasClientSecret: stored.GetSettings().GetClientSecret() != "", KeyIds: trust.KeyIDs(stored.GetDocuments())}
}
