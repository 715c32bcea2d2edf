package apply

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/waystation/waystation/internal/pemfile"
	"github.com/waystation/waystation/internal/plaintext"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/namespace"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// A file has no secrets, but names the files and variables that have them. No fault repeats such a name or its content,
// because the author may have written the secret itself in its place.

// wantedAccess has the keys and rules of a namespace or of the cluster.
type wantedAccess struct {
	hasKeys, hasRules bool // the file has the section, which may be empty
	keys              []*wantedKey
	rules             []*wantedRule
}

type wantedKey struct {
	place
	request *waystationv1.PutKeyRequest
}

type wantedRule struct {
	place
	request *waystationv1.PutRuleRequest
}

type wantedIssuer struct {
	place
	settings *waystationv1.IssuerSettings
}

// access reads the section `keys` or `rules`.
func (r *reader) access(section pair, into *wantedAccess) {
	for _, p := range r.pairs(section.value, section.key.Value) {
		if section.key.Value == "keys" {
			into.keys = append(into.keys, r.key(p))
		} else {
			into.rules = append(into.rules, r.rule(p))
		}
	}
	into.hasKeys, into.hasRules = into.hasKeys || section.key.Value == "keys", into.hasRules || section.key.Value == "rules"
}

func (r *reader) checkName(at pair, kind string) {
	if err := namespace.CheckName(at.key.Value); err != nil {
		r.fail(at.key, "%s %v", kind, err)
	}
}

// grant reads p into g, and reports whether p is one of a grant's keys.
func (r *reader) grant(p pair, g *waystationv1.Grant) bool {
	into := map[string]*[]string{"allow": &g.Allow, "repos": &g.Repos, "groups": &g.Groups}[p.key.Value]
	if into == nil {
		return false
	}
	if p.value.Kind == yaml.MappingNode {
		r.fail(p.key, "%s: YAML reads braces as a mapping: put the value in quotes", p.key.Value)
	} else if *into = r.list(p); len(*into) == 0 { // no patterns would mean everything
		r.fail(p.key, "%s is empty: name at least one, or remove the line", p.key.Value)
	}
	return true
}

func keyKeys() []string {
	return []string{
		"allow", "repos", "groups", "webhook", "sqs", limitsKey, "overlap", "secret_file", "secret_env", "hash", "hash_file", "hash_env", "access_key_id_file", "access_key_id_env",
	}
}

func (r *reader) key(at pair) *wantedKey {
	k := &wantedKey{placeOf(at), &waystationv1.PutKeyRequest{Name: at.key.Value, Grant: &waystationv1.Grant{}}}
	q, faults := k.request, len(r.faults.list)
	r.checkName(at, kindKey)
	for _, p := range r.pairs(at.value, "a key") {
		switch k.lines[p.key.Value] = p.key.Line; p.key.Value {
		case "webhook":
			q.Grant.Webhook = r.text(p)
		case "sqs":
			q.Grant.Sqs = r.choice(p, "false", "true", "no", "yes")%2 == 1
		case limitsKey:
			q.Limits = &waystationv1.Limits{}
			for _, x := range r.pairs(p.value, limitsKey) {
				r.setting(q.Limits, x, limitsKey)
			}
		case "overlap":
			q.Overlap = r.duration(p)
		case "secret_file", "secret_env":
			r.supplied(p, &k.place, "secret", &q.Secret)
		case "hash", "hash_file", "hash_env":
			r.supplied(p, &k.place, "secret_hash", &q.SecretHash)
		case "access_key_id_file", "access_key_id_env":
			r.supplied(p, &k.place, "access_key_id", &q.AccessKeyId)
		case "secret", "access_key_id":
			r.failInline(p)
		default:
			if !r.grant(p, q.Grant) {
				r.failUnknownKey(p.key, "a key", keyKeys())
			}
		}
	}
	if len(r.faults.list) == faults {
		r.prepareSecret(k)
	}
	return k
}

// prepareSecret replaces a secret by its hash where the cluster needs no more, and refuses a secret that the file uses twice.
func (r *reader) prepareSecret(k *wantedKey) {
	q := k.request
	switch {
	case (q.Secret == "") == (q.SecretHash == ""):
		r.faults.add(k.line, "the key %q needs one of secret_file, secret_env, hash, hash_file and hash_env", k.name)
		return
	case q.Grant.Webhook != "" && k.lines["secret_file"] != 0:
		var err error
		if q.Secret, err = r.sources.WebhookSecret([]byte(q.Secret)); err != nil {
			r.faults.add(k.lineOf("secret"), "secret_file: %v", err)
		}
		return
	case q.Grant.Webhook != "":
		return
	case q.Secret != "":
		secret, err := apikey.Parse([]byte(q.Secret))
		if err != nil {
			r.faults.add(k.lineOf("secret"), "the secret of the key %q: %s", k.name, strings.Replace(err.Error(), "`key create`", "`key generate`", 1))
			return
		}
		q.Secret, q.SecretHash = secret, fmt.Sprintf("%x", apikey.HashOf(secret))
		k.lines["secret_hash"] = k.lineOf("secret")
	}
	hash := strings.ToLower(strings.Fields(q.SecretHash)[0]) // sha256sum adds the file's name
	if line, twice := r.secrets[hash]; twice {
		r.faults.add(k.line, "the key %q has the same secret as the key in line %d: give each key its own, from `key generate`", k.name, line)
	}
	if r.secrets[hash], k.lines["secret"] = k.line, k.lineOf("secret_hash"); q.Grant.Sqs && q.Secret != "" {
		q.SecretHash = ""
	} else {
		q.Secret, q.SecretHash = "", hash
	}
}

func (r *reader) failInline(p pair) {
	r.fail(p.key, "%s does not belong in this file: name its file with %[1]s_file, or its variable with %[1]s_env", p.key.Value)
}

// supplied reads a value from the file or the variable that p names. field is the API's name for it.
func (r *reader) supplied(p pair, at *place, field string, into *string) {
	text, ok := r.scalar(p)
	at.lines[field] = p.key.Line
	switch key := p.key.Value; {
	case !ok:
		return
	case *into != "":
		r.fail(p.key, "%s: another line already gives this value: keep one of the two", key)
	case strings.HasSuffix(key, "_env"):
		text = r.sources.Variable(text)
	case strings.HasSuffix(key, "_file"):
		data, err := r.sources.ReadFile(text)
		if err != nil {
			r.fail(p.key, "%s: the file cannot be read: name a file that you may read, by a path that is absolute or relative to the folder of this file", key)
			return
		}
		r.spend(p.key, len(data)/bytesPerValue)
		if text, err = textOf(field, data); err != nil {
			r.fail(p.key, "%s: the file has %v", key, err)
			return
		}
	}
	if *into = strings.TrimSpace(text); *into == "" {
		r.fail(p.key, "%s: what it names is empty or not set: supply the value before you apply the file", p.key.Value)
	} else if !utf8.ValidString(text) {
		r.fail(p.key, "%s: what it names is not text: save it as UTF-8", p.key.Value)
	}
}

// textOf returns the value of an API field from the content of its file.
func textOf(field string, data []byte) (string, error) {
	switch field {
	case "ca":
		return pemfile.Plain(data)
	case "keys":
		return string(plaintext.Joined(data)), nil
	}
	return plaintext.Secret(data), nil
}

func (r *reader) rule(at pair) *wantedRule {
	q := &waystationv1.PutRuleRequest{Name: at.key.Value, Trust: &waystationv1.Trust{}, Grant: &waystationv1.Grant{}}
	x := &wantedRule{placeOf(at), q}
	r.checkName(at, kindRule)
	for _, p := range r.pairs(at.value, "a rule") {
		switch x.lines[p.key.Value] = p.key.Line; p.key.Value {
		case "issuer":
			q.Trust.Issuer = r.text(p)
		case "audience", "audiences":
			q.Trust.Audiences, x.lines["audiences"] = append(q.Trust.Audiences, r.values(p)...), p.key.Line
		case "claims":
			for _, c := range r.pairs(p.value, "claims") {
				q.Trust.Claims = append(q.Trust.Claims, &waystationv1.ClaimMatch{Name: c.key.Value, Values: r.values(c)})
			}
		default:
			if !r.grant(p, q.Grant) {
				r.failUnknownKey(p.key, "a rule", []string{"issuer", "audience", "claims", "allow", "repos", "groups"})
			}
		}
	}
	return x
}

// values is list for texts that may have commas.
func (r *reader) values(p pair) []string {
	if p.value.Kind == yaml.SequenceNode {
		return r.list(p)
	}
	return []string{r.text(p)}
}

func (r *reader) issuer(at pair) *wantedIssuer {
	s := &waystationv1.IssuerSettings{}
	x := &wantedIssuer{placeOf(at), s}
	for _, p := range r.pairs(at.value, "an issuer") {
		switch x.lines[p.key.Value] = p.key.Line; p.key.Value {
		case "url":
			s.Url = r.text(p)
		case "client_id":
			s.ClientId = r.text(p)
		case "terminal_client_id":
			s.TerminalClientId = r.text(p)
		case "scopes":
			s.Scopes = r.list(p)
		case "client_secret_file", "client_secret_env":
			r.supplied(p, &x.place, "client_secret", &s.ClientSecret)
		case "terminal_client_secret_file", "terminal_client_secret_env":
			r.supplied(p, &x.place, "terminal_client_secret", &s.TerminalClientSecret)
		case "auth_params":
			s.AuthParams = r.list(p)
		case "ca_file":
			r.supplied(p, &x.place, "ca", &s.Ca)
		case "keys_file":
			r.supplied(p, &x.place, "keys", &s.Keys)
		case "client_secret", "terminal_client_secret":
			r.failInline(p)
		default:
			r.failUnknownKey(p.key, "an issuer", []string{
				"url", "client_id", "client_secret_file", "client_secret_env", "terminal_client_id", "terminal_client_secret_file", "terminal_client_secret_env",
				"scopes", "auth_params", "ca_file", "keys_file",
			})
		}
	}
	return x
}
