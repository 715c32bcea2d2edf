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
	"net/http/httptrace"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Timeout limits one request to a provider.
const Timeout = 5 * time.Second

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

// NewClient returns the client with the id in o. secret is empty for a public client.
func NewClient(o *waystationv1.SignInOption, secret string) (*Client, error) {
	at := o.GetEndpoints()
	endpoint := oauth2.Endpoint{AuthURL: at.GetAuthorization(), TokenURL: at.GetToken(), DeviceAuthURL: at.GetDevice(), AuthStyle: oauth2.AuthStyleInParams}
	if secret != "" { // without a fixed style, the library would send a refused code a second time
		endpoint.AuthStyle = oauth2.AuthStyleInHeader
	}
	web, err := HTTPClient(o.GetCa())
	return &Client{oauth2.Config{ClientID: o.GetClientId(), ClientSecret: secret, Endpoint: endpoint, Scopes: o.GetScopes()}, at.GetRevocation(), web}, err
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
	return tokensOf(c.config.Exchange(c.context(ctx), code, oauth2.VerifierOption(a.Verifier), a.redirect()))
}

// OnAnotherDevice signs in with the device flow. It passes a page and a code to show, and blocks until the person has entered the code.
func (c *Client) OnAnotherDevice(ctx context.Context, show func(page, code string)) (Tokens, error) {
	verifier := oauth2.GenerateVerifier() // Keycloak wants PKCE here too, if the client requires it
	lenient := *c.http
	lenient.Transport = numbersUnquoted{c.http.Transport}
	begun, err := c.config.DeviceAuth(oidc.ClientContext(ctx, &lenient), oauth2.S256ChallengeOption(verifier))
	if err != nil {
		return tokensOf(nil, err)
	}
	show(begun.VerificationURI, begun.UserCode)
	return tokensOf(c.config.DeviceAccessToken(c.context(ctx), begun, oauth2.VerifierOption(verifier)))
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

// Refresh returns new tokens. Some providers accept each refresh token only once, apart from a short grace period.
// So if the answer is lost, or takes longer than timeout, Refresh asks a second time at once.
// An answer without an ID token is an error, but Refresh still returns its refresh token.
func (c *Client) Refresh(ctx context.Context, old Tokens, timeout time.Duration) (Tokens, error) {
	if old.Refresh == "" {
		return Tokens{}, &RefusedError{Reason: "it gave no refresh token, for which some issuers need the scope offline_access"}
	}
	var sent atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }})
	patient := *c.http
	patient.Timeout = timeout
	source := c.config.TokenSource(oidc.ClientContext(ctx, &patient), &oauth2.Token{RefreshToken: old.Refresh})
	tokens, err := tokensOf(source.Token())
	if err != nil && sent.Load() && !errors.As(err, new(*RefusedError)) {
		return tokensOf(source.Token())
	}
	return tokens, err
}

// Revoke makes the refresh token invalid (RFC 7009). It does nothing if the provider does not offer that.
func (c *Client) Revoke(ctx context.Context, t Tokens) error {
	if c.revocation == "" || t.Refresh == "" {
		return nil
	}
	form := url.Values{"token": {t.Refresh}, "token_type_hint": {"refresh_token"}, "client_id": {c.config.ClientID}}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.revocation, strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	if req.Header.Set("Content-Type", "application/x-www-form-urlencoded"); c.config.ClientSecret != "" {
		req.SetBasicAuth(url.QueryEscape(c.config.ClientID), url.QueryEscape(c.config.ClientSecret))
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("the issuer answers %s", resp.Status)
	}
	return nil
}

func (c *Client) context(ctx context.Context) context.Context { return oidc.ClientContext(ctx, c.http) }

// RefusedError means that the provider has answered, and that the same request would fail again.
type RefusedError struct {
	Reason string
	// Renewable is true if the answer had a refresh token, with which a later renewal can work.
	Renewable bool
}

func (e *RefusedError) Error() string { return "the issuer refuses: " + e.Reason }

func tokensOf(t *oauth2.Token, err error) (Tokens, error) {
	switch answer, answered := errors.AsType[*oauth2.RetrieveError](err); {
	case answered && !slices.Contains([]string{"", "temporarily_unavailable", "server_error"}, answer.ErrorCode) && answer.Response.StatusCode < http.StatusTooManyRequests:
		return Tokens{}, &RefusedError{Reason: fmt.Sprintf("%.200q", strings.TrimSuffix(answer.ErrorCode+": "+answer.ErrorDescription, ": "))}
	case answered: // its text would have the whole body
		return Tokens{}, fmt.Errorf("the issuer answers %s", answer.Response.Status)
	case err != nil:
		return Tokens{}, err
	}
	id, _ := t.Extra("id_token").(string)
	if id == "" {
		return Tokens{Refresh: t.RefreshToken}, &RefusedError{Reason: "its answer has no ID token: allow the scope openid for the client", Renewable: t.RefreshToken != ""}
	}
	return Tokens{ID: id, Refresh: t.RefreshToken}, nil
}
