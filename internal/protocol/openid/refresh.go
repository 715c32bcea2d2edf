package openid

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2/clientcredentials"
)

// Patience returns for how long Refresh repeats failed requests. It is short while the caller can still use the ID token.
func (t Tokens) Patience() time.Duration {
	if TimeLeft(t.ID) > 0 {
		return time.Second
	}
	return briefPatience
}

// Refresh returns the newest tokens, also with an error, because a failed renewal may have replaced the refresh token.
// It observes and updates the pause, which the caller must keep with the tokens. timeout limits each request.
func (c *Client) Refresh(ctx context.Context, t Tokens, pause *Pause, timeout time.Duration) (Tokens, error) {
	err := pause.Try(ctx, t.Patience(), func() error {
		if t.Refresh == "" {
			return &RefusedError{Reason: "it gave no refresh token, for which some issuers need `issuer put --scopes offline_access`, and Google `--auth-params access_type=offline,prompt=consent`"}
		}
		// Some providers renew the ID token only if the request names the scopes. Others refuse a scope that they have not granted.
		for _, scopes := range [][]string{nil, c.config.Scopes} {
			next, err := c.requestRefresh(ctx, t.Refresh, scopes, timeout)
			refusal, refused := errors.AsType[*RefusedError](err)
			switch t.Refresh = cmp.Or(next.Refresh, t.Refresh); {
			case err == nil && next.ID != t.ID:
				t.ID = next.ID
				return nil
			case err != nil && (!refused || !refusal.Renewable && scopes == nil):
				return err
			}
		}
		return &RefusedError{Reason: "its renewals bring no ID token, even for the scope openid, so a sign-in ends when its token expires", Renewable: true}
	})
	return t, err
}

// requestRefresh asks a second time at once if the answer is lost, because some providers accept each refresh token only once,
// apart from a short grace period.
func (c *Client) requestRefresh(ctx context.Context, refresh string, scopes []string, timeout time.Duration) (Tokens, error) {
	var sent atomic.Bool
	patient := *c.http
	patient.Timeout = timeout
	ctx = httptrace.WithClientTrace(oidc.ClientContext(ctx, &patient), &httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }})
	request := clientcredentials.Config{ // unlike oauth2.Config, it can send scopes with this grant
		ClientID: c.config.ClientID, ClientSecret: c.config.ClientSecret, TokenURL: c.config.Endpoint.TokenURL, AuthStyle: c.config.Endpoint.AuthStyle,
		Scopes: scopes, EndpointParams: url.Values{"grant_type": {"refresh_token"}, "refresh_token": {refresh}},
	}
	tokens, err := tokensOf(request.Token(ctx))
	if err != nil && sent.Load() && !errors.As(err, new(*RefusedError)) && !errors.As(err, new(*statusError)) {
		return tokensOf(request.Token(ctx))
	}
	return tokens, err
}

// Revoke makes the refresh token invalid (RFC 7009). After an error, a copy of the tokens can still be renewed.
func (c *Client) Revoke(ctx context.Context, t Tokens) error {
	switch {
	case t.Refresh == "":
		return nil
	case c.revocation == "":
		return errors.New("the issuer cannot revoke tokens")
	}
	return new(Pause).Try(ctx, briefPatience, func() error { return c.requestRevocation(ctx, t.Refresh) })
}

func (c *Client) requestRevocation(ctx context.Context, refresh string) error {
	form := url.Values{"token": {refresh}, "token_type_hint": {"refresh_token"}, "client_id": {c.config.ClientID}}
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
	switch {
	case resp.StatusCode == http.StatusOK:
		return nil
	case resp.StatusCode < http.StatusTooManyRequests:
		return &RefusedError{Reason: resp.Status}
	}
	return NewStatusError(resp)
}
