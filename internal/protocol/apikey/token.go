package apikey

import (
	"errors"
	"fmt"
	"strings"
)

// A client may send the token of an OpenID Connect provider wherever it may send a key.
const (
	// MaxTokenBytes limits a token.
	MaxTokenBytes = 16 << 10
	// RenewsHeader says that the client renews its token. If a new token or the next rule could end a refusal, a node then
	// reports a temporary failure, so that the client keeps its packets and leases.
	RenewsHeader = "Waystation-Token-Renews"
	// RenewsMetadataKey is RenewsHeader for gRPC.
	RenewsMetadataKey = "waystation-token-renews"
	// WithdrawnKey is the part of a refusal by which clients recognise that a token must be renewed before it expires.
	WithdrawnKey = "by a key (kid) that its issuer does not publish"
)

// IsToken reports whether text begins like a JSON Web Token: with an object in base64, with or without a space after its brace.
func IsToken(text string) bool {
	return strings.HasPrefix(text, "eyJ") || strings.HasPrefix(text, "e") && strings.Count(text, ".") == 2
}

// CheckKeyOrToken returns an error that says why text is neither a key nor shaped like a token, or nil.
func CheckKeyOrToken(text string) error {
	switch {
	case !IsToken(text):
		return Check(text)
	case strings.Count(text, ".") != 2:
		return errors.New("the token is cut off or encrypted: give a signed token, which has three parts with dots between them")
	case len(text) > MaxTokenBytes:
		return fmt.Errorf("the token has %d bytes, and at most %d are allowed: let its issuer put fewer groups or claims into it", len(text), MaxTokenBytes)
	case strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' }):
		return errors.New("the token has spaces or other characters that no token has: give only the token itself")
	}
	return nil
}

// ReadKeyOrToken is ReadFile for a client's file, which may have a token instead of a key.
func ReadKeyOrToken(path string) (string, error) { return readFile(path, CheckKeyOrToken) }
