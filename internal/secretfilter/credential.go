package secretfilter

import (
	"regexp"
	"strings"

	"github.com/waystation/waystation/internal/lazy"
)

// maxCredentialBytes is how much text after a prefix is examined.
const maxCredentialBytes = 400

// credentialFormat describes how to find one kind of credential in lower-case text. The regular expression is compiled
// and run only if a prefix is found, because searching for the prefixes is much faster.
type credentialFormat struct {
	name     string
	prefixes string                // space-separated strings with which the credential can begin
	rest     func() *regexp.Regexp // matches the text after a prefix
	// isSecret, if set, decides from the capture groups whether a match is a credential. The prefix then need not start a word.
	isSecret func(groups []string) bool
}

var privateKey = credentialFormat{"private-key", "-----begin", lazy.Regexp(`^[a-z0-9 ]* private key( block)?-----(\s*\n|\\[rn]|\s*[a-z0-9+/]{16})`), nil}

var credentialFormats = []credentialFormat{
	privateKey,
	{"private-key", "age-secret-key-1", lazy.Regexp(`^\w{50}`), nil},
	{"aws-key", "akia", lazy.Regexp(`^[a-z0-9]{16}\b`), nil},
	{"github-token", "ghp_ gho_ ghu_ ghs_ ghr_ github_pat_", lazy.Regexp(`^[a-z0-9]{20}`), nil},
	{"gitlab-token", "glpat- glrt- gldt-", lazy.Regexp(`^[\w-]{20}`), nil},
	{"slack-token", "xoxb- xoxp- xoxa- xapp- hooks.slack.com/services/", lazy.Regexp(`^[\dt][\w/-]{20}`), nil},
	{"api-key", "sk-ant- sk-proj- sk-svcacct- sk-or- sk_live_ rk_live_ whsec_ aiza gocspx- pypi-age dckr_pat_", lazy.Regexp(`^[\w-]{20}`), nil},
	{"api-key", "sk- npm_ hf_ dop_v1_ shpat_", lazy.Regexp(`^[a-z0-9]{32}`), nil},
	{"api-key", "sg.", lazy.Regexp(`^[\w-]{22}\.[\w-]{43}`), nil},
	{"jwt", "eyj", lazy.Regexp(`^[\w-]{10,}\.eyj[\w-]{10}`), nil},
	{"url-password", "://", lazy.Regexp(`^([\w.%-]*):([^\s@/"'$%{<*][^\s@/"'{]{2,})@([\w.-]+)`), func(g []string) bool {
		user, password, host := g[1], g[2], g[3]
		return password != user && password != "pass" && password != "password" && host != "localhost" && host != "127.0.0.1"
	}},
	{
		"named-secret", "password secret token bearer apikey api_key api-key access_key secret_key secret_key_base accountkey",
		lazy.Regexp(`^["']?[ \t:=>]{1,40}["']?([\w/+-]{20,})(?:[^\w/+.(-]|\.\s|$)`), func(g []string) bool {
			// Require three separate groups of digits. Random secrets usually have that many, and identifiers rarely do.
			return len(strings.FieldsFunc(g[1], func(r rune) bool { return r < '0' || r > '9' })) >= 3
		},
	},
}

// FindCredential returns the kind of a credential that the text contains, such as "github-token", or "".
func FindCredential(text string) string { return find(text, credentialFormats...) }

// FindPrivateKey is like FindCredential, but looks only for a private key in PEM.
func FindPrivateKey(text string) string { return find(text, privateKey) }

func find(text string, formats ...credentialFormat) string {
	text = strings.ToLower(text)
	for _, f := range formats {
		for prefix := range strings.FieldsSeq(f.prefixes) {
			if f.follows(prefix, text) {
				return f.name
			}
		}
	}
	return ""
}

func (f credentialFormat) follows(prefix, text string) bool {
	for {
		before, after, found := strings.Cut(text, prefix)
		if text = after; !found {
			return false
		}
		if f.isSecret == nil && prefix[0] != '-' && endsInWord(before) {
			continue
		}
		if groups := f.rest().FindStringSubmatch(text[:min(len(text), maxCredentialBytes)]); groups != nil && (f.isSecret == nil || f.isSecret(groups)) {
			return true
		}
	}
}

func endsInWord(text string) bool {
	return strings.ContainsAny(text[max(len(text)-1, 0):], "abcdefghijklmnopqrstuvwxyz0123456789") && !strings.HasSuffix(text, `\n`)
}
