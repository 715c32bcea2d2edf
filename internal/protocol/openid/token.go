package openid

import (
	"errors"
	"fmt"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// Algorithms returns the signatures that a token may have. They all use public keys, so that a node holds nothing that could sign a token.
func Algorithms() []jose.SignatureAlgorithm {
	return []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA}
}

// Unverified is what a token says of itself.
type Unverified struct {
	jwt.Claims
	KeyID string
}

// Peek reads a token without checking its signature.
func Peek(token string) (*Unverified, error) {
	parsed, err := jwt.ParseSigned(token, Algorithms())
	if other, ok := errors.AsType[*jose.ErrUnexpectedSignatureAlgorithm](err); ok {
		return nil, fmt.Errorf("the token's algorithm (alg) is %.20q: want one with a public key, such as RS256 or ES256", other.Got)
	}
	var u Unverified
	if err != nil || parsed.UnsafeClaimsWithoutVerification(&u.Claims) != nil {
		return nil, errors.New("the token is damaged or cut off: get a new one")
	}
	u.KeyID = parsed.Headers[0].KeyID
	return &u, nil
}

// renewalMargin is several times the 15 s between the console's requests.
const renewalMargin = 45 * time.Second

// ExpiresSoon reports whether the ID token should be renewed now.
func (t Tokens) ExpiresSoon() bool {
	u, err := Peek(t.ID)
	return err != nil || time.Until(u.Expiry.Time()) < min(renewalMargin, u.Expiry.Time().Sub(u.IssuedAt.Time())/4*3)
}

// TimeLeft returns how long a token says that it is still valid. That is not above 0 if it has expired, or cannot be read.
func TimeLeft(token string) time.Duration {
	u, err := Peek(token)
	if err != nil {
		return 0
	}
	return time.Until(u.Expiry.Time())
}
