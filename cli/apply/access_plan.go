package apply

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/nsmeta"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Each key, rule and issuer is planned with a dry run of the call that stores it. The answer has the object before and after.

const (
	kindKey    = "key"
	kindRule   = "rule"
	kindIssuer = "issuer"
)

// scope is the namespace of some keys and rules, or the cluster if its name is empty.
type scope struct {
	name   string
	exists bool
}

// enter returns the context for calls in the scope. Those for the cluster stay in the plan's home.
func (s scope) enter(ctx context.Context) context.Context {
	if s.name == "" {
		return ctx
	}
	return nsmeta.NewContext(ctx, s.name)
}

// dryRun returns the context and the name for a dry run. An object of a new namespace is checked under an unused name in an existing one.
func (s scope) dryRun(ctx context.Context, name string) (context.Context, string) {
	if s.exists {
		return s.enter(ctx), name
	}
	return ctx, "new-" + strings.ToLower(rand.Text())
}

// put records an object's change. The fields have its old and new values, of which it keeps those that differ.
func (p *planner) put(o Object, exists bool, fields []FieldChange, do func(context.Context) error) {
	p.add(o, exists, slices.DeleteFunc(fields, func(c FieldChange) bool { return c.From == c.To }), do, do)
}

func (p *planner) compareIssuers(ctx context.Context, wanted []*wantedIssuer) error {
	listed, err := p.client.ListIssuers(ctx, &waystationv1.ListIssuersRequest{})
	if err != nil {
		return err
	}
	for _, x := range listed.GetIssuers() {
		if !slices.ContainsFunc(wanted, func(w *wantedIssuer) bool { return w.name == x.GetName() }) {
			p.plan.NotInFile = append(p.plan.NotInFile, Object{kindIssuer, "", x.GetName()})
		}
	}
	for _, x := range wanted {
		o := Object{kindIssuer, "", x.name}
		p.issuerURLs[x.name] = x.settings.GetUrl()
		resp, err := p.client.PutIssuer(ctx, &waystationv1.PutIssuerRequest{Name: x.name, Settings: x.settings, DryRun: true})
		if err != nil {
			if err = p.noteFault(o, &x.place, err); err != nil {
				return err
			}
			continue
		}
		p.put(o, resp.GetPrevious() != nil, diffIssuers(resp), func(ctx context.Context) error {
			_, err := p.client.PutIssuer(ctx, &waystationv1.PutIssuerRequest{Name: x.name, Settings: x.settings})
			return err
		})
	}
	return nil
}

func (p *planner) compareAccess(ctx context.Context, in scope, want *wantedAccess) error {
	for _, k := range want.keys {
		o := Object{kindKey, in.name, k.name}
		if err := p.noteFault(o, &k.place, p.compareKey(ctx, in, o, k)); err != nil {
			return err
		}
	}
	for _, x := range want.rules {
		o := Object{kindRule, in.name, x.name}
		if err := p.noteFault(o, &x.place, p.compareRule(ctx, in, o, x)); err != nil {
			return err
		}
	}
	if !in.exists {
		return nil
	}
	return p.listOtherAccess(in.enter(ctx), in, want)
}

func (p *planner) compareKey(ctx context.Context, in scope, o Object, k *wantedKey) error {
	k.request.Cluster = in.name == ""
	dry := proto.CloneOf(k.request)
	dry.DryRun = true
	ctx, dry.Name = in.dryRun(ctx, k.name)
	resp, err := p.client.PutKey(ctx, dry)
	if err != nil {
		return err
	}
	have, want := resp.GetPrevious(), resp.GetKey()
	fields := append(diffGrants(have.GetGrant(), want.GetGrant()), FieldChange{limitsKey, limitsText(have.GetLimits()), limitsText(want.GetLimits())})
	if resp.GetSecretChanged() {
		fields = append(fields, FieldChange{"secret", "(the old one, which " + overlapText(want) + ")", "(a new one)"})
	} else {
		fields = append(fields, FieldChange{"old secret", overlapText(have), overlapText(want)})
	}
	p.put(o, have != nil, fields, func(ctx context.Context) error {
		_, err := p.client.PutKey(ctx, k.request)
		return err
	})
	return nil
}

// overlapText says what happens to a key's old secret.
func overlapText(k *waystationv1.Key) string {
	if t := k.GetPreviousUntil(); t != nil {
		return "stays valid until " + t.AsTime().Format("2006-01-02 15:04 MST")
	}
	return "ends at once"
}

func (p *planner) compareRule(ctx context.Context, in scope, o Object, x *wantedRule) error {
	x.request.Cluster = in.name == ""
	dry := proto.CloneOf(x.request)
	dry.DryRun = true
	ctx, dry.Name = in.dryRun(ctx, x.name)
	if url := p.issuerURLs[dry.GetTrust().GetIssuer()]; url != "" {
		dry.Trust.Issuer = url
	}
	resp, err := p.client.PutRule(ctx, dry)
	if err != nil {
		return err
	}
	have, want := resp.GetPrevious(), resp.GetRule()
	fields := append([]FieldChange{
		{"issuer", optionalText(have.GetTrust().GetIssuer()), optionalText(want.GetTrust().GetIssuer())},
		{"audience", wordsText(have.GetTrust().GetAudiences()), wordsText(want.GetTrust().GetAudiences())},
		{"claims", claimsText(have.GetTrust()), claimsText(want.GetTrust())},
	}, diffGrants(have.GetGrant(), want.GetGrant())...)
	p.put(o, have != nil, fields, func(ctx context.Context) error {
		_, err := p.client.PutRule(ctx, x.request)
		return err
	})
	return nil
}

// listOtherAccess notes the valid keys and the rules that the file lacks, if it has a section for them.
func (p *planner) listOtherAccess(ctx context.Context, in scope, want *wantedAccess) error {
	if want.hasKeys {
		listed, err := p.client.ListKeys(ctx, &waystationv1.ListKeysRequest{Cluster: in.name == ""})
		if err != nil {
			return err
		}
		for _, k := range listed.GetKeys() {
			if k.GetState() == "active" && !slices.ContainsFunc(want.keys, func(w *wantedKey) bool { return w.name == k.GetName() }) {
				p.plan.NotInFile = append(p.plan.NotInFile, Object{kindKey, in.name, k.GetName()})
			}
		}
	}
	if !want.hasRules {
		return nil
	}
	listed, err := p.client.ListRules(ctx, &waystationv1.ListRulesRequest{Cluster: in.name == ""})
	for _, x := range listed.GetRules() {
		if !slices.ContainsFunc(want.rules, func(w *wantedRule) bool { return w.name == x.GetName() }) {
			p.plan.NotInFile = append(p.plan.NotInFile, Object{kindRule, in.name, x.GetName()})
		}
	}
	return err
}

func diffGrants(have, want *waystationv1.Grant) []FieldChange {
	onlyTrue := map[bool]string{true: "true"}
	return []FieldChange{
		{"allow", wordsText(have.GetAllow()), wordsText(want.GetAllow())},
		{"repos", wordsText(have.GetRepos()), wordsText(want.GetRepos())},
		{"groups", wordsText(have.GetGroups()), wordsText(want.GetGroups())},
		{"webhook", have.GetWebhook(), want.GetWebhook()},
		{"sqs", onlyTrue[have.GetSqs()], onlyTrue[want.GetSqs()]},
	}
}

func diffIssuers(resp *waystationv1.PutIssuerResponse) []FieldChange {
	have, want := resp.GetPrevious().GetSettings(), resp.GetIssuer().GetSettings()
	hidden := map[bool]string{true: "(a secret)"}
	secret := FieldChange{"client_secret", hidden[resp.GetPrevious().GetHasClientSecret()], hidden[resp.GetIssuer().GetHasClientSecret()]}
	if resp.GetSecretChanged() && secret.From == secret.To {
		secret.To = "(a new one)"
	}
	return []FieldChange{
		{"url", optionalText(have.GetUrl()), optionalText(want.GetUrl())},
		{"client_id", optionalText(have.GetClientId()), optionalText(want.GetClientId())},
		secret,
		{"terminal_client_id", optionalText(have.GetTerminalClientId()), optionalText(want.GetTerminalClientId())},
		{"terminal_client_secret", digestText(have.GetTerminalClientSecret()), digestText(want.GetTerminalClientSecret())},
		{"scopes", wordsText(have.GetScopes()), wordsText(want.GetScopes())},
		{"auth_params", wordsText(have.GetAuthParams()), wordsText(want.GetAuthParams())},
		{"ca", digestText(have.GetCa()), digestText(want.GetCa())},
		{"keys", digestText(have.GetKeys()), digestText(want.GetKeys())},
	}
}

// digestText stands for a long public text.
func digestText(text string) string {
	if text == "" {
		return ""
	}
	return fmt.Sprintf("(%d bytes, SHA-256 %.6x…)", len(text), sha256.Sum256([]byte(text)))
}

func wordsText(list []string) string {
	var items []string
	for _, word := range list {
		items = append(items, quote(word))
	}
	return listText("[", items, "]")
}

func claimsText(t *waystationv1.Trust) string {
	var items []string
	for _, c := range t.GetClaims() {
		items = append(items, quote(c.GetName())+": "+wordsText(c.GetValues()))
	}
	return listText("{", items, "}")
}
