package webhook

import (
	"slices"
	"strings"
)

// secretWords are in the names of headers and URL parameters whose values give access to something.
var secretWords = []string{
	"apikey", "authorization", "cookie", "cookie2", "credential", "credentials", "jwt", "passwd", "password", "pwd", "secret", "token",
}

// secretKeyQualifiers are the words before "key" that make it a secret. Bitbucket's X-Event-Key names the event.
var secretKeyQualifiers = []string{
	"access", "account", "admin", "api", "app", "auth", "functions", "master", "private", "secret", "service", "shared", "subscription", "x",
}

// Secrets are the names whose values are never stored.
type Secrets struct{ extra []string }

// NewSecrets adds names of headers and URL parameters, in any case, to those that are known.
func NewSecrets(extra []string) *Secrets {
	s := &Secrets{}
	for _, name := range extra {
		s.extra = append(s.extra, strings.ToLower(name))
	}
	return s
}

// isSecretHeader says whether a isSecretHeader's value is a secret: the words of its name say so.
func (s *Secrets) isSecretHeader(name string) bool {
	name = strings.ToLower(name)
	if slices.Contains(s.extra, name) {
		return true
	}
	words := strings.FieldsFunc(name, func(r rune) bool { return strings.ContainsRune("-_.[]", r) })
	if slices.Contains(words, "idempotency") {
		return false
	}
	n := len(words)
	return slices.ContainsFunc(words, func(w string) bool { return slices.Contains(secretWords, w) }) ||
		n > 0 && words[n-1] == "key" && (n == 1 || slices.Contains(secretKeyQualifiers, words[n-2]))
}

// isSecretParameter is header for URL parameters, which have short names for secrets, too, and names such as accessToken.
func (s *Secrets) isSecretParameter(name string) bool {
	lower := strings.ToLower(name)
	return s.isSecretHeader(name) || slices.Contains([]string{"auth", "code", "pass", "sig"}, lower) ||
		slices.ContainsFunc([]string{"token", "secret", "password", "apikey"}, func(w string) bool { return strings.HasSuffix(lower, w) })
}
