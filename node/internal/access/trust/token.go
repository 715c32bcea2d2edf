package trust

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/openid"
)

// clockSkew is how far an issuer's clock may be ahead.
const clockSkew = time.Minute

// ErrUnknownKey means that a token may be signed with a key that is newer than the key set.
var ErrUnknownKey = errors.New("the token's signature is " + apikey.WithdrawnKey + ": get a new token")

// Token has the claims of a token whose signature is right. It may have expired.
type Token struct {
	Audiences []string
	Expires   time.Time
	Nonce     string
	claims    map[string]any
}

// Verify checks a token's issuer, signature and start. u must be the result of openid.Peek for it.
func (s *KeySet) Verify(ctx context.Context, issuer, text string, u *openid.Unverified) (*Token, error) {
	var keys oidc.StaticKeySet
	for i := range s.keys {
		if k := &s.keys[i]; u.KeyID == "" || k.KeyID == u.KeyID {
			keys.PublicKeys = append(keys.PublicKeys, k.Key)
		}
	}
	// The rules check the audience. The caller checks the expiry, because it keeps the result.
	config := &oidc.Config{SkipClientIDCheck: true, SkipExpiryCheck: true}
	for _, a := range openid.Algorithms() {
		config.SupportedSigningAlgs = append(config.SupportedSigningAlgs, string(a))
	}
	verified, err := oidc.NewVerifier(issuer, &keys, config).Verify(ctx, text)
	switch {
	case err != nil && (len(keys.PublicKeys) == 0 || u.KeyID == ""):
		return nil, ErrUnknownKey
	case err != nil:
		return nil, errors.New("the token's signature is wrong: get a new token")
	case u.Expiry == nil:
		return nil, errors.New("the token has no claim exp: use a token that expires")
	case u.Subject == "": // the audit could name nobody
		return nil, errors.New("the token has no claim sub: use a token that names its holder")
	case time.Until(u.NotBefore.Time()) > clockSkew:
		return nil, fmt.Errorf("the token's claim nbf says that it is valid only from %s: check the clocks of the issuer and the node", u.NotBefore.Time().UTC().Format(time.RFC3339))
	}
	t := &Token{Audiences: verified.Audience, Expires: verified.Expiry, Nonce: verified.Nonce}
	var payload json.RawMessage
	if err := verified.Claims(&payload); err != nil {
		return nil, err
	}
	decoder := json.NewDecoder(bytes.NewReader(payload))
	decoder.UseNumber() // an id may have more digits than a float64
	return t, decoder.Decode(&t.claims)
}

// Holder returns a name for the person or workload that the token was issued to.
func (t *Token) Holder() string {
	const maxRunes = 200
	first := func(name string) string { return cmp.Or(t.values(name)...) }
	return fmt.Sprintf("%.*s", maxRunes, cmp.Or(first("email"), first("preferred_username"), first("sub")))
}

// values returns a claim as texts: one for a single value, and one for each item of a list.
// An email address that the issuer calls unverified counts as absent, because its holder may have chosen it.
func (t *Token) values(name string) (list []string) {
	if verified := t.claims["email_verified"]; name == "email" && (verified == false || verified == "false") {
		return nil
	}
	value := find(t.claims, name)
	items, isList := value.([]any)
	if !isList {
		items = []any{value}
	}
	for _, item := range items {
		switch item.(type) {
		case string, bool, json.Number:
			list = append(list, fmt.Sprint(item))
		}
	}
	return list
}

// leavesOut reports whether the token only says that a claim exists, as with the distributed claims of OpenID Connect Core 5.6.2.
func (t *Token) leavesOut(name string) bool {
	return find(t.claims, "_claim_names."+name) != nil || name == "groups" && slices.Contains(t.values("hasgroups"), "true")
}

// find follows the dots in a name into objects. A key may have dots of its own, as kubernetes.io does.
func find(object map[string]any, name string) any {
	if value, ok := object[name]; ok {
		return value
	}
	for dot := strings.LastIndex(name, "."); dot > 0; dot = strings.LastIndex(name[:dot], ".") {
		if inner, ok := object[name[:dot]].(map[string]any); ok {
			return find(inner, name[dot+1:])
		}
	}
	return nil
}
