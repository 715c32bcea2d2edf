package access

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"sync"
	"time"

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

const (
	// renewalMemory is how long a node repeats a renewal's result for requests that still have the old cookies.
	renewalMemory = 10 * time.Second
	// An expired session ends after so many failed renewals in a row, or after fewer if the issuer refuses the last one.
	// One refusal is not enough, because another tab may just have used the refresh token at another node.
	maxFailedRenewals, maxRefusedRenewals = 20, 2
)

// TokenSession is the content of a browser's cookies after a sign-in at an issuer.
type TokenSession struct {
	Tokens openid.Tokens
	Pause  openid.Pause
}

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
		return tokens, c.refuseForIssuer("", x, err, 0)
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

// RenewSession renews the tokens of a console session if they expire soon. It returns the session's new state, also with an error.
// It fails only if the token has expired. The refusal then has a RetryAfter, unless the session has ended.
func (c *Caller) RenewSession(ctx context.Context, old TokenSession) (TokenSession, error) {
	x := c.gate.signerOf(ctx, old.Tokens.ID)
	if x == nil || !old.Tokens.ExpiresSoon() || c.checkConn(true) != nil {
		return old, nil //nolint:nilerr // IdentifyTokenSession reports what is wrong
	}
	s, err := c.gate.renew(context.WithoutCancel(ctx), x, old)
	if err == nil || openid.TimeLeft(s.Tokens.ID) > 0 {
		return s, nil
	}
	retryAfter, refused := max(s.Pause.Left(), time.Second), errors.As(err, new(*openid.RefusedError))
	if s.Pause.Failures >= maxFailedRenewals || refused && s.Pause.Failures >= maxRefusedRenewals {
		retryAfter = 0
	}
	return s, c.refuseForIssuer("the token has expired (claim exp), and ", x, err, retryAfter)
}

// renew lets all requests with the same tokens share one renewal, because an issuer may accept a refresh token only once.
func (g *Gate) renew(ctx context.Context, x *issuer, old TokenSession) (TokenSession, error) {
	shared, _ := g.renewals.LoadOrStore(old.Tokens, sync.OnceValues(func() (TokenSession, error) {
		s := old
		err := g.callIssuer(x, func(client *openid.Client) (err error) {
			s.Tokens, err = client.Refresh(ctx, s.Tokens, &s.Pause, openid.Timeout)
			return err
		})
		if forget := func() { g.renewals.Delete(old.Tokens) }; s.Tokens == old.Tokens {
			forget()
		} else {
			time.AfterFunc(renewalMemory, forget)
		}
		return s, err
	}))
	return shared.(func() (TokenSession, error))()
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
func (c *Caller) refuseForIssuer(before string, x *issuer, err error, retryAfter time.Duration) error {
	d := unauthenticated(reasonSession, "%sthe issuer %s cannot be reached (%.300v): try again later, or use a key", before, x.name, err)
	if refused, ok := errors.AsType[*openid.RefusedError](err); ok {
		d = unauthenticated(reasonSession, "%sthe issuer %s refuses (%s): sign in again", before, x.name, refused.Reason)
	}
	d.RetryAfter = retryAfter
	return c.deny(d)
}
