// Package openid signs a person in at an OpenID Connect provider, with the authorization code flow and PKCE.
// A node uses it for the console, and `waystation login` for a terminal. It verifies no token.
//
// No error of this package contains a token, a code or a secret.
package openid

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Timeout limits one request to a provider.
const Timeout = 5 * time.Second

// A failed request is repeated for so long. A sign-in waits longer, because its failure makes a person start again.
const briefPatience, signInPatience = 4 * time.Second, 10 * time.Second

// HTTPClient returns a client for a provider. ca has the PEM certificates to trust, or is empty for the system's.
func HTTPClient(ca string) (*http.Client, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if ca != "" {
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM([]byte(ca)) {
			return nil, errors.New("has no certificate: give a PEM file that begins with -----BEGIN CERTIFICATE-----")
		}
	}
	return &http.Client{
		Timeout: Timeout,
		Transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, DisableKeepAlives: true,
			DialContext: (&net.Dialer{Timeout: Timeout}).DialContext, TLSHandshakeTimeout: Timeout,
		},
		CheckRedirect: func(next *http.Request, via []*http.Request) error {
			if next.URL.Scheme != "https" || next.Method != http.MethodGet || len(via) > 3 {
				return http.ErrUseLastResponse // it would send a secret elsewhere, or fetch keys without TLS
			}
			return nil
		},
	}, nil
}

// Client is one client of a provider. It is safe for concurrent use.
type Client struct {
	config     oauth2.Config
	revocation string
	http       *http.Client
}

// NewClient returns the client with the id and the secret in o.
func NewClient(o *waystationv1.SignInOption) (*Client, error) {
	at, secret := o.GetEndpoints(), o.GetClientSecret()
	endpoint := oauth2.Endpoint{AuthURL: at.GetAuthorization(), TokenURL: at.GetToken(), DeviceAuthURL: at.GetDevice(), AuthStyle: oauth2.AuthStyleInParams}
	if secret != "" { // without a fixed style, the library would send a refused code a second time
		endpoint.AuthStyle = oauth2.AuthStyleInHeader
	}
	web, err := HTTPClient(o.GetCa())
	return &Client{oauth2.Config{ClientID: o.GetClientId(), ClientSecret: secret, Endpoint: endpoint, Scopes: o.GetScopes()}, at.GetRevocation(), web}, err
}

// AuthParams parses parameters for a provider's sign-in page, each written as KEY=VALUE.
func AuthParams(list []string) (url.Values, error) {
	own := []string{"client_id", "redirect_uri", "response_type", "response_mode", "scope", "state", "nonce", "code_challenge", "code_challenge_method"}
	params := url.Values{}
	for _, text := range list {
		key, value, ok := strings.Cut(text, "=")
		switch {
		case !ok || key == "":
			return nil, fmt.Errorf("%.80q: want KEY=VALUE, as in access_type=offline", text)
		case slices.Contains(own, key):
			return nil, fmt.Errorf("the sign-in itself decides %s: leave it out", key)
		}
		params.Add(key, value)
	}
	return params, nil
}

// Attempt has the values of one sign-in, which only the browser or terminal that began it may know.
type Attempt struct {
	State       string `json:"state"`
	Nonce       string `json:"nonce"`
	Verifier    string `json:"verifier"`
	RedirectURI string `json:"redirect_uri"`
}

// Tokens are a provider's answer. Refresh is empty if the provider gives no such token.
type Tokens struct {
	ID      string `json:"id_token"`
	Refresh string `json:"refresh_token"`
}

// Begin returns a new attempt, and the provider's page to open for it.
func (c *Client) Begin(redirectURI string) (_ Attempt, page string) {
	a := Attempt{State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(), RedirectURI: redirectURI}
	return a, c.config.AuthCodeURL(a.State, oauth2.S256ChallengeOption(a.Verifier), oidc.Nonce(a.Nonce), a.redirect())
}

func (a Attempt) redirect() oauth2.AuthCodeOption {
	return oauth2.SetAuthURLParam("redirect_uri", a.RedirectURI)
}

// Finish exchanges the code of an attempt. The caller must have compared the state.
func (c *Client) Finish(ctx context.Context, a Attempt, code string) (Tokens, error) {
	return awaitTokens(ctx, signInPatience, func() (*oauth2.Token, error) {
		return c.config.Exchange(c.context(ctx), code, oauth2.VerifierOption(a.Verifier), a.redirect())
	})
}

func awaitTokens(ctx context.Context, patience time.Duration, request func() (*oauth2.Token, error)) (tokens Tokens, _ error) {
	err := new(Pause).Try(ctx, patience, func() (err error) {
		tokens, err = tokensOf(request())
		return err
	})
	return tokens, err
}

// OnAnotherDevice signs in with the device flow. It passes a page and a code to show, and blocks until the person has entered the code.
func (c *Client) OnAnotherDevice(ctx context.Context, show func(page, code string)) (Tokens, error) {
	verifier := oauth2.GenerateVerifier() // Keycloak wants PKCE here too, if the client requires it
	lenient := *c.http
	lenient.Transport = numbersUnquoted{c.http.Transport}
	var begun *oauth2.DeviceAuthResponse
	err := new(Pause).Try(ctx, signInPatience, func() (err error) {
		begun, err = c.config.DeviceAuth(oidc.ClientContext(ctx, &lenient), oauth2.S256ChallengeOption(verifier))
		return errorOf(err)
	})
	if err != nil {
		return Tokens{}, err
	}
	show(begun.VerificationURI, begun.UserCode)
	return awaitTokens(ctx, max(time.Until(begun.Expiry), signInPatience), func() (*oauth2.Token, error) {
		return c.config.DeviceAccessToken(c.context(ctx), begun, oauth2.VerifierOption(verifier))
	})
}

// numbersUnquoted corrects the answer of a provider that sends the device flow's times as strings, against RFC 8628.
type numbersUnquoted struct{ next http.RoundTripper }

func (n numbersUnquoted) RoundTrip(req *http.Request) (*http.Response, error) {
	const maxAnswerBytes = 1 << 20
	resp, err := n.next.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswerBytes))
	if err != nil {
		return nil, err
	}
	body = regexp.MustCompile(`("(?:expires_in|interval)"\s*:\s*)"(\d+)"`).ReplaceAll(body, []byte("$1$2"))
	resp.Body, resp.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	return resp, nil
}

func (c *Client) context(ctx context.Context) context.Context { return oidc.ClientContext(ctx, c.http) }

// RefusedError means that the provider has answered, and that the same request would fail again.
type RefusedError struct {
	Reason string
	// Renewable is true if the answer had a refresh token, with which a later renewal can work.
	Renewable bool
}

func (e *RefusedError) Error() string { return "the issuer refuses: " + e.Reason }

// errorOf translates an error of the package oauth2, whose text would have the whole answer.
func errorOf(err error) error {
	switch answer, answered := errors.AsType[*oauth2.RetrieveError](err); {
	case !answered:
		return err
	case !slices.Contains([]string{"", "temporarily_unavailable", "server_error"}, answer.ErrorCode) && answer.Response.StatusCode < http.StatusTooManyRequests:
		return &RefusedError{Reason: fmt.Sprintf("%.200q", strings.TrimSuffix(answer.ErrorCode+": "+answer.ErrorDescription, ": "))}
	default:
		return NewStatusError(answer.Response)
	}
}

func tokensOf(t *oauth2.Token, err error) (Tokens, error) {
	if err != nil {
		return Tokens{}, errorOf(err)
	}
	id, _ := t.Extra("id_token").(string)
	if id == "" {
		return Tokens{Refresh: t.RefreshToken}, &RefusedError{Reason: "its answer has no ID token: allow the scope openid for the client", Renewable: t.RefreshToken != ""}
	}
	return Tokens{ID: id, Refresh: t.RefreshToken}, nil
}
