package production

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"golang.org/x/oauth2"

	"github.com/waystation/waystation/internal/testkit"
)

// Audience is the audience of an Issuer's tokens, and the id of its client.
const Audience = "waystation"

// Claims are a token's claims. A nil value removes a claim.
type Claims = map[string]any

// Issuer stands in for an OpenID Connect provider, which signs in one person without a password. As Keycloak can, it requires PKCE,
// and accepts each code and each refresh token only once. It is safe for concurrent use, and must be closed.
type Issuer struct {
	*httptest.Server

	mu     sync.Mutex
	keys   []jose.JSONWebKey // the last one signs
	down   bool
	person Claims
	life   time.Duration
	grants map[string]url.Values // the request for each unused code and refresh token
	mishap func() (lost bool)    // see BeforeNextRenewal
	front  func(http.ResponseWriter, *http.Request) (answered bool)
	dex    bool
}

// issuerURLs has the URLs of all issuers of this process. A shared cluster still knows a closed issuer, and refuses its URL for another.
var issuerURLs sync.Map

// NewIssuer starts an issuer on loopback, at a URL that no earlier one has had.
func NewIssuer() *Issuer {
	x := &Issuer{grants: map[string]url.Values{}}
	x.Rotate(0)
	for {
		x.Server = httptest.NewServer(http.HandlerFunc(x.serve))
		if _, used := issuerURLs.LoadOrStore(x.URL, true); !used {
			return x
		}
		x.Close()
	}
}

// Rotate creates a new signing key, and keeps publishing so many of the earlier ones.
func (x *Issuer) Rotate(keep int) {
	key := jose.JSONWebKey{Key: testkit.Must(rsa.GenerateKey(rand.Reader, 2048)), KeyID: rand.Text(), Use: "sig"}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.keys = append(x.keys[len(x.keys)-keep:], key)
}

// SetDown makes all requests fail, or ends that.
func (x *Issuer) SetDown(down bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.down = down
}

// SetPerson sets the claims and the lifetime of the tokens from a sign-in or a renewal. With a lifetime of 0, answers have no ID token.
func (x *Issuer) SetPerson(claims Claims, life time.Duration) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.person, x.life = claims, life
}

// BeforeNextRenewal sets a function that runs once before a renewal is answered. If it returns true, the answer is lost, and
// the refresh token works once more, as in a provider's grace period.
func (x *Issuer) BeforeNextRenewal(mishap func() (lost bool)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.mishap = mishap
}

// Intercept sets a function that sees each request first, one at a time, with its form parsed. The function may be nil.
func (x *Issuer) Intercept(front func(http.ResponseWriter, *http.Request) (answered bool)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.front = front
}

// BehaveAsDex makes the issuer offer no revocation, and keep one refresh token for each client.
func (x *Issuer) BehaveAsDex() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.dex = true
}

// KeySet returns the public keys as JSON.
func (x *Issuer) KeySet() []byte {
	x.mu.Lock()
	defer x.mu.Unlock()
	return testkit.Must(json.Marshal(x.keySet()))
}

func (x *Issuer) keySet() (set jose.JSONWebKeySet) {
	for i := range x.keys {
		set.Keys = append(set.Keys, x.keys[i].Public())
	}
	return set
}

// Token returns a signed token. The claims replace its usual ones.
func (x *Issuer) Token(life time.Duration, claims Claims) string {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.sign(life, Claims{}, claims)
}

func (x *Issuer) sign(life time.Duration, all, claims Claims) string {
	maps.Copy(all, Claims{"iss": x.URL, "aud": Audience, "sub": "someone", "jti": rand.Text(), "iat": time.Now().Unix(), "exp": time.Now().Add(life).Unix()})
	maps.Copy(all, claims)
	maps.DeleteFunc(all, func(_ string, value any) bool { return value == nil })
	signer := testkit.Must(jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: x.keys[len(x.keys)-1]}, nil))
	return testkit.Must(jwt.Signed(signer).Claims(all).Serialize())
}

func (x *Issuer) serve(w http.ResponseWriter, r *http.Request) {
	x.mu.Lock()
	defer x.mu.Unlock()
	var answer any
	w.Header().Set("Content-Type", "application/json")
	switch {
	case x.down || r.ParseForm() != nil:
		w.WriteHeader(http.StatusBadGateway)
	case x.front != nil && x.front(w, r):
		return
	case r.URL.Path == "/keys":
		answer = x.keySet()
	case r.URL.Path == "/authorize":
		code := rand.Text()
		x.grants[code] = r.Form
		back := url.Values{"code": {code}, "state": r.Form["state"], "iss": {x.URL}}
		http.Redirect(w, r, r.Form.Get("redirect_uri")+"?"+back.Encode(), http.StatusFound) //nolint:gosec // so that only the node stops an open redirect
	case r.URL.Path == "/token":
		if mishap := x.mishap; mishap != nil && r.Form.Has("refresh_token") {
			if x.mishap = nil; mishap() {
				panic(http.ErrAbortHandler)
			}
		}
		answer = x.exchange(w, r.Form)
	case r.URL.Path == "/revoke":
		delete(x.grants, r.Form.Get("token"))
	default:
		document := map[string]string{
			"issuer": x.URL, "jwks_uri": x.URL + "/keys", "authorization_endpoint": x.URL + "/authorize", "token_endpoint": x.URL + "/token", "revocation_endpoint": x.URL + "/revoke",
		}
		if answer = document; x.dex {
			delete(document, "revocation_endpoint")
		}
	}
	_ = json.NewEncoder(w).Encode(answer) // fails only if the client has left
}

func (x *Issuer) exchange(w http.ResponseWriter, form url.Values) map[string]string {
	grant := form.Get("code") + form.Get("refresh_token")
	begun := x.grants[grant]
	delete(x.grants, grant)
	proven := begun.Get("code_challenge") == oauth2.S256ChallengeFromVerifier(form.Get("code_verifier")) && begun.Get("redirect_uri") == form.Get("redirect_uri")
	if begun == nil || form.Has("code") && !proven {
		w.WriteHeader(http.StatusBadRequest)
		return map[string]string{"error": "invalid_grant"}
	}
	maps.DeleteFunc(x.grants, func(_ string, other url.Values) bool {
		return x.dex && other.Get("client_id") == begun.Get("client_id")
	})
	refresh := rand.Text() + `/+ ;"` // RFC 6749 allows characters that a cookie does not
	x.grants[refresh] = begun
	answer := map[string]string{"access_token": "unused", "token_type": "Bearer", "refresh_token": refresh}
	if x.life != 0 {
		answer["id_token"] = x.sign(x.life, Claims{"nonce": begun.Get("nonce")}, x.person)
	}
	return answer
}
