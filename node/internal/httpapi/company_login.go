package httpapi

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/apispec"
	"github.com/waystation/waystation/internal/protocol/openid"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
)

// These routes keep the state of access.Gate.BeginSignIn in cookies. None of them redirects the browser: the console's page does that.
// The routes are all directly below /v1, so that their cookies have the same path.

const (
	// attemptLifetime is how long a person has to sign in at the issuer.
	attemptLifetime = 15 * time.Minute
	// A browser drops a cookie of more than 4,096 bytes, so the tokens are divided among several.
	cookieBytes, maxTokenCookies = 3800, 6
	// notRevokedHeader has the reason why a copy of the cookies keeps working after SignOut.
	notRevokedHeader = "Waystation-Not-Revoked"
)

func (h *Handler) attemptCookie() string { return h.cfg.Gate.SessionCookie() + "_attempt" }

func (h *Handler) pauseCookie() string { return h.cfg.Gate.SessionCookie() + "_pause" }

func (h *Handler) tokenCookie(part int) string {
	return h.cfg.Gate.SessionCookie() + "_" + strconv.Itoa(part)
}

func (h *Handler) beginSignIn(w http.ResponseWriter, r *http.Request, p requestParams) error {
	if err := h.checkFromConsole(r); err != nil {
		return err
	}
	redirect, origin := p.query.Get("redirect_uri"), r.Header.Get("Origin")
	if u, err := url.Parse(redirect); err != nil || u.Scheme+"://"+u.Host != origin || u.User != nil || strings.ContainsAny(redirect, `?#\`) || len(redirect) > 1024 {
		return refuse.Invalid("redirect_uri", fmt.Sprintf("must be the console's own address, at the origin %.200q, without a query", origin))
	}
	attempt, page, err := h.cfg.Gate.BeginSignIn(p.query.Get("issuer"), redirect)
	if err != nil {
		return err
	}
	setJSONCookie(w, r, h.attemptCookie(), attempt, attemptLifetime)
	h.writeResponse(w, nil, &waystationv1.BeginSignInResponse{Url: page})
	return nil
}

func setJSONCookie(w http.ResponseWriter, r *http.Request, name string, value any, lifetime time.Duration) {
	text, _ := json.Marshal(value) // plain structs cannot fail
	setCookie(w, r, name, base64.RawURLEncoding.EncodeToString(text), lifetime)
}

// jsonCookie returns the zero value for a cookie that is missing or damaged.
func jsonCookie[T any](r *http.Request, name string) (value T) {
	text, _ := base64.RawURLEncoding.DecodeString(cookieValue(r, name))
	_ = json.Unmarshal(text, &value)
	return value
}

func (h *Handler) checkFromConsole(r *http.Request) error {
	if !isFromConsole(r) {
		return refuse.Invalid(consoleHeader, "is missing: only the console uses this route; in a terminal, run `waystation login`")
	}
	return h.origins.checkSame(r)
}

// identifyByCode authenticates the route FinishSignIn, and sets the cookies of the new session.
func (h *Handler) identifyByCode(w http.ResponseWriter, r *http.Request, caller *access.Caller) error {
	if err := h.checkFromConsole(r); err != nil {
		return err
	}
	attempt := jsonCookie[access.SignInAttempt](r, h.attemptCookie())
	setCookie(w, r, h.attemptCookie(), "", -1)
	query := r.URL.Query()
	tokens, err := caller.FinishSignIn(r.Context(), attempt, &waystationv1.FinishSignInRequest{Code: query.Get("code"), State: query.Get("state"), Iss: query.Get("iss")})
	if err == nil {
		setCookie(w, r, h.cfg.Gate.SessionCookie(), "", -1)
		h.setSessionTokens(w, r, tokens)
	}
	return err
}

// identifyTokenSession is identifySession for a person who has signed in at an issuer. Only the route GetConsoleSession renews the
// tokens. The page's other requests run side by side, and an issuer may accept a refresh token only once.
func (h *Handler) identifyTokenSession(w http.ResponseWriter, r *http.Request, caller *access.Caller, route *apispec.Route, old openid.Tokens) (err error) {
	if err := h.origins.checkSame(r); err != nil {
		return err
	}
	pause := jsonCookie[openid.Pause](r, h.pauseCookie())
	s := access.TokenSession{Tokens: old, Pause: pause}
	if isRoute(route, "GetConsoleSession") {
		s, err = caller.RenewSession(r.Context(), s)
	}
	if err == nil {
		err = caller.IdentifyTokenSession(r.Context(), s.Tokens)
	}
	if endsSession(route, err) {
		s = access.TokenSession{}
	}
	if s.Tokens != old {
		h.setSessionTokens(w, r, s.Tokens)
	}
	if s.Pause.Failures > 0 && s.Pause != pause {
		setJSONCookie(w, r, h.pauseCookie(), s.Pause, s.Pause.Left()+time.Minute)
	}
	return err
}

func (h *Handler) endTokenSession(w http.ResponseWriter, r *http.Request) {
	h.setSessionTokens(w, r, openid.Tokens{})
	if tokens := h.sessionTokens(r); tokens.ID != "" && h.checkFromConsole(r) == nil {
		if err := h.cfg.Gate.EndSession(r.Context(), tokens); err != nil {
			w.Header().Set(notRevokedHeader, fmt.Sprintf("%.300v", err))
			h.cfg.Logger.Warn("a person has signed out, but the issuer has not revoked the session's refresh token", slog.Any("error", err))
		}
	}
}

// sessionTokens returns the tokens in the request's cookies. Their text is the ID token, a tilde, and the escaped refresh token.
func (h *Handler) sessionTokens(r *http.Request) openid.Tokens {
	var text strings.Builder
	for part, more := 0, true; more && part < maxTokenCookies; part++ {
		value := cookieValue(r, h.tokenCookie(part))
		text.WriteString(value)
		more = len(value) == cookieBytes
	}
	id, escaped, _ := strings.Cut(text.String(), "~")
	refresh, _ := url.QueryUnescape(escaped) // without it, the session ends with the ID token
	return openid.Tokens{ID: id, Refresh: refresh}
}

// setSessionTokens replaces the request's tokens, and ends the pause of their renewal. The zero value deletes them.
func (h *Handler) setSessionTokens(w http.ResponseWriter, r *http.Request, tokens openid.Tokens) {
	if cookieValue(r, h.pauseCookie()) != "" {
		setCookie(w, r, h.pauseCookie(), "", -1)
	}
	text := tokens.ID
	if both := text + "~" + url.QueryEscape(tokens.Refresh); text != "" && len(both) <= maxTokenCookies*cookieBytes {
		text = both
	}
	for part := range maxTokenCookies {
		n := min(len(text), cookieBytes)
		if name := h.tokenCookie(part); n > 0 {
			setCookie(w, r, name, text[:n], access.SessionLifetime)
		} else if cookieValue(r, name) != "" {
			setCookie(w, r, name, "", -1)
		}
		text = text[n:]
	}
}
