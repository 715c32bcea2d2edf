package access

import (
	"cmp"
	"context"
	"crypto/subtle"
	"errors"
	"fmt"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/openid"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access/audit"
)

// A browser signs in at an issuer in two requests, which may reach different nodes. BeginSignIn returns the issuer's page. The issuer sends
// the browser back to the console with a code, and the console passes the code to FinishSignIn. No node stores anything: the attempt,
// and then the issuer's tokens, are in cookies. So the session is admitted like any other token (ADR 0066).

// maxIssuerCalls limits a node's concurrent requests to issuers for browsers, because strangers can cause them.
const maxIssuerCalls = 32

// SignInAttempt is a sign-in that a browser has begun.
type SignInAttempt struct {
	openid.Attempt
	Issuer string `json:"issuer"` // the URL
}

// BeginSignIn returns a new attempt at the issuer with a name, and the page that the browser must open. The error is a *refuse.Refusal.
func (g *Gate) BeginSignIn(name, redirectURI string) (a SignInAttempt, page string, _ error) {
	for _, x := range g.current().issuers {
		if x.name != name {
			continue
		}
		client, err := x.ConsoleClient()
		if err != nil {
			return a, "", refuse.Invalid("issuer", err.Error())
		}
		a.Issuer = x.Settings.GetUrl()
		a.Attempt, page = client.Begin(redirectURI)
		return a, page, nil
	}
	return a, "", &refuse.Refusal{Code: refuse.CodeNotFound, Field: "issuer", Message: fmt.Sprintf("the cluster has no issuer %.80q: load the page again", name)}
}

// FinishSignIn authenticates a browser by the issuer's answer to its attempt, and returns the tokens of the new console session.
func (c *Caller) FinishSignIn(ctx context.Context, a SignInAttempt, q *waystationv1.FinishSignInRequest) (tokens openid.Tokens, err error) {
	if err := c.checkConn(true); err != nil {
		return tokens, err
	}
	if a.State == "" || subtle.ConstantTimeCompare([]byte(a.State), []byte(q.GetState())) != 1 {
		return tokens, c.deny(unauthenticated(reasonSession, "this browser has not begun a sign-in with this state, or has already finished it: sign in again"))
	}
	x := c.gate.current().issuers[a.Issuer]
	if x == nil || q.GetIss() != "" && q.GetIss() != a.Issuer {
		return tokens, c.deny(unauthenticated(reasonSession, "the answer (iss) is not from the issuer at which the sign-in began: sign in again"))
	}
	err = c.gate.callIssuer(x, func(client *openid.Client) (err error) {
		tokens, err = client.Finish(ctx, a.Attempt, q.GetCode())
		return err
	})
	if err != nil {
		return tokens, c.refuseForIssuer("", x, err)
	}
	if err := c.IdentifyTokenSession(ctx, tokens); err != nil {
		return tokens, err
	}
	if c.holder.issuer.name != x.name || c.holder.nonce != a.Nonce {
		return tokens, c.deny(unauthenticated(reasonSession, "the token's claim nonce or iss belongs to another sign-in: sign in again"))
	}
	c.count(audit.KindRead, "") // as in SignIn
	return tokens, nil
}

// IdentifyTokenSession authenticates a browser by the tokens of its console session.
func (c *Caller) IdentifyTokenSession(ctx context.Context, tokens openid.Tokens) error {
	if err := c.checkConn(true); err != nil {
		return err
	}
	if err := c.identifyToken(ctx, tokens.ID); err != nil {
		return err
	}
	c.sessionEnd = c.holder.expires
	return nil
}

// RenewSession returns new tokens if those of a console session expire soon, and otherwise the same ones. While the issuer
// is down, the session lasts as long as its token.
func (c *Caller) RenewSession(ctx context.Context, old openid.Tokens) (openid.Tokens, error) {
	x := c.gate.signerOf(ctx, old.ID)
	if x == nil || !old.ExpiresSoon() || c.checkConn(true) != nil {
		return old, nil //nolint:nilerr // IdentifyTokenSession reports what is wrong
	}
	var tokens openid.Tokens
	err := c.gate.callIssuer(x, func(client *openid.Client) (err error) {
		tokens, err = client.Refresh(ctx, old, openid.Timeout)
		return err
	})
	switch {
	case err == nil:
		return tokens, nil
	case openid.TimeLeft(old.ID) > 0: // an answer without an ID token may still have used up the old refresh token
		return openid.Tokens{ID: old.ID, Refresh: cmp.Or(tokens.Refresh, old.Refresh)}, nil
	}
	return old, c.refuseForIssuer("the token has expired (claim exp), and ", x, err)
}

// EndSession asks the issuer not to renew a console session any more, which also ends the copies of its cookies.
func (g *Gate) EndSession(ctx context.Context, tokens openid.Tokens) error {
	if x := g.signerOf(ctx, tokens.ID); x != nil {
		return g.callIssuer(x, func(client *openid.Client) error { return client.Revoke(ctx, tokens) })
	}
	return nil
}

// signerOf returns the issuer that has signed a token, or nil. The token may have expired.
func (g *Gate) signerOf(ctx context.Context, text string) *issuer {
	t := g.current()
	if h := t.holders.get(text); h != nil {
		return h.issuer
	}
	u, err := peek(text)
	if err != nil || t.issuers[u.Issuer] == nil {
		return nil
	}
	if _, err := t.issuers[u.Issuer].Keys().Verify(ctx, u.Issuer, text, u); err != nil {
		return nil
	}
	return t.issuers[u.Issuer]
}

func (g *Gate) callIssuer(x *issuer, call func(*openid.Client) error) error {
	defer g.issuerCalls.Add(-1)
	if g.issuerCalls.Add(1) > maxIssuerCalls {
		return errors.New("too many sign-ins are waiting for it")
	}
	client, err := x.ConsoleClient()
	if err != nil {
		return &openid.RefusedError{Reason: err.Error()}
	}
	return call(client)
}

// refuseForIssuer refuses a browser because a request to its issuer has failed. The message begins with before.
func (c *Caller) refuseForIssuer(before string, x *issuer, err error) error {
	if refused, ok := errors.AsType[*openid.RefusedError](err); ok {
		return c.deny(unauthenticated(reasonSession, "%sthe issuer %s refuses (%s): sign in again", before, x.name, refused.Reason))
	}
	return c.deny(unauthenticated(reasonSession, "%sthe issuer %s cannot be reached (%.300v): sign in again later, or use a key", before, x.name, err))
}
