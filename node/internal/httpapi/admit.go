package httpapi

import (
	"bytes"
	"cmp"
	"errors"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/api"
)

var errKeyInURL = refuse.Invalid("url", "contains a key, which proxies write to their logs: rotate that key, and send the new one as the header Authorization: Bearer KEY")

// serveAdmitted serves a request if its caller is admitted.
func (h *Handler) serveAdmitted(w http.ResponseWriter, r *http.Request, m *pathEndpoints, e *endpoint, p requestParams) (err error) {
	rule := e.rule
	var caller *access.Caller
	if !rule.Is(access.Public) {
		local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
		caller = api.NewCaller(h.cfg.Gate, rule, local, r.Header["X-Forwarded-For"])
	}
	ctx := r.Context()
	defer func() { err = api.Finish(ctx, caller, rule, err) }()
	defer releaseVerified(r) // frees the body's memory before api.Finish runs, because api.Finish may block
	isWebhook := m.isWebhook && r.Method == http.MethodPost
	if isWebhook && caller != nil {
		caller.WaitUntil(time.Now().Add(h.answerWithin(r.Header) - minOfferTime))
	}
	r, err = h.admit(w, r, caller, m, rule, p)
	if isWebhook && caller.LimitsConnection() { // an idle connection would hold a slot that waiting webhooks need
		w.Header().Set("Connection", "close")
	}
	if err != nil {
		setRateLimit(w.Header(), caller)
		return err
	}
	if caller.Share().Rated() {
		defer setRateLimit(w.Header(), caller) // for an error, which is written later
		w = limitedWriter{w, caller}
	}
	if p.query, err = h.checkRequest(w, r, e); err != nil {
		return err
	}
	if r.Method == http.MethodGet && !m.alwaysServed && !rule.Is(access.NoNamespace) { // name the namespace, because an empty list does not show it
		w.Header().Set(namespace.Header, namespace.FromContext(r.Context()).Name)
	}
	err = e.handle(w, r, p)
	if named := api.ErrorInNamespace(r.Context(), err); named != nil {
		return named
	}
	return err
}

// admit adds the caller and the namespace to the context. It removes the headers that it has read, so they do not become packet fields.
func (h *Handler) admit(w http.ResponseWriter, r *http.Request, caller *access.Caller, m *pathEndpoints, rule *access.Rule, p requestParams) (*http.Request, error) {
	named := r.Header[namespace.Header]
	switch {
	case m.alwaysServed:
		named = nil
	case m.isWebhook:
		named = withURLNamespace(named, r.URL.RawQuery)
	}
	if caller != nil {
		if err := h.identify(w, r, caller, m.isWebhook && r.Method == http.MethodPost, named, p); err != nil {
			return nil, err
		}
	}
	if caller.Key() == nil && !rule.Is(access.Public) {
		if err := h.origins.checkKeyless(r); err != nil {
			return nil, err
		}
	}
	ctx, err := h.calls.Enter(r.Context(), caller, named, rule.Is(access.NoNamespace))
	if err != nil {
		return nil, err
	}
	if r = r.WithContext(ctx); r.Header[namespace.Header] != nil || isFromConsole(r) || r.Header[apikey.RenewsHeader] != nil {
		r.Header = r.Header.Clone()
		delete(r.Header, namespace.Header)
		delete(r.Header, apikey.RenewsHeader)
		if !isRoute(p.route, "BeginSignIn") && !isRoute(p.route, "SignOut") { // these have no caller, and check it themselves
			delete(r.Header, consoleHeader)
		}
	}
	return r, nil
}

// identify determines the caller's key from the Authorization header, a console session, or a webhook's signature.
func (h *Handler) identify(w http.ResponseWriter, r *http.Request, caller *access.Caller, isWebhook bool, named []string, p requestParams) error {
	authorization, repo := r.Header["Authorization"], p.name
	if apikey.Contains(r.RequestURI) {
		return errKeyInURL
	}
	if isRoute(p.route, "SignIn") {
		return caller.IdentifyToSignIn(r.Context(), authorization)
	}
	if isRoute(p.route, "FinishSignIn") {
		return h.identifyByCode(w, r, caller)
	}
	if h.usesCookies(r) && !isRoute(p.route, "ServeMCP") {
		if token := cookieValue(r, h.cfg.Gate.SessionCookie()); token != "" {
			return h.identifySession(w, r, caller, p.route, token)
		}
		if tokens := h.sessionTokens(r); tokens.ID != "" {
			return h.identifyTokenSession(w, r, caller, p.route, tokens)
		}
	}
	if r.Header[apikey.RenewsHeader] != nil {
		caller.RenewsToken()
	}
	if !isWebhook || access.HasKey(authorization) {
		return caller.Identify(r.Context(), authorization)
	}
	ns := cmp.Or(strings.Join(named, ","), namespace.DefaultName)
	keys := h.cfg.Gate.WebhookKeys(ns, repo)
	if len(keys) == 0 {
		if err := caller.AskForWebhookKeys(r.Context()); err != nil {
			return err
		}
		keys = h.cfg.Gate.WebhookKeys(ns, repo)
	}
	if len(keys) == 0 && h.cfg.Gate.HasToken(authorization) {
		return caller.Identify(r.Context(), authorization)
	}
	if len(keys) == 0 {
		return withWebhookHint(caller.Identify(r.Context(), nil))
	}
	return caller.IdentifyWebhook(keys, r.Header, func() ([]byte, error) {
		body, release, err := h.readUnverified(w, r.WithContext(access.NewContext(r.Context(), caller)), caller.Source(), int64(h.calls.Limits().Content))
		if err != nil {
			release()
			return nil, err
		}
		r.Body, r.ContentLength = &verifiedBody{bytes.NewReader(body), release}, int64(len(body))
		return body, nil
	})
}

// withWebhookHint adds the remedy for a sender that cannot send a key.
func withWebhookHint(err error) error {
	if r, ok := errors.AsType[*refuse.Refusal](err); ok && r.Code == refuse.CodeUnauthenticated {
		return &refuse.Refusal{Code: r.Code, Message: r.Message + ". For a signed webhook, check the repository and ?namespace= in the URL, and see `key create --webhook`"}
	}
	return err
}

// limitedWriter adds the state of the caller's limit to a response.
type limitedWriter struct {
	http.ResponseWriter
	caller *access.Caller
}

// WriteHeader implements http.ResponseWriter.
func (w limitedWriter) WriteHeader(status int) {
	setRateLimit(w.Header(), w.caller)
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap is for http.ResponseController.
func (w limitedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func setRateLimit(header http.Header, caller *access.Caller) {
	if r, ok := caller.Limit(); ok {
		for fields := api.RateLimitFields(r); len(fields) > 0; fields = fields[2:] {
			header[fields[0]] = []string{fields[1]} // in the usual spelling, which is not Go's
		}
	}
}

// namespaceParameter names the namespace in a webhook's URL, because most senders cannot add a header.
const namespaceParameter = "namespace"

// withURLNamespace adds the names that a URL gives to those of the header. The header may be empty, or
// repeat the URL's name.
func withURLNamespace(header []string, rawQuery string) []string {
	query, _ := url.ParseQuery(rawQuery) // a webhook's other parameters may be malformed
	inURL := query[namespaceParameter]
	if len(header) == 1 && len(inURL) > 0 && (header[0] == "" || header[0] == inURL[0]) {
		return inURL
	}
	return slices.Concat(header, inURL)
}
