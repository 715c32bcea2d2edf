package httpapi

import (
	"errors"
	"math"
	"net"
	"net/http"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/apispec"
	"github.com/waystation/waystation/internal/protocol/openid"
	"github.com/waystation/waystation/internal/version"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/access/edge"
	"github.com/waystation/waystation/node/internal/console"
)

// consoleHeader marks the console's requests. The node ignores the session cookie if this header is missing. A page of another
// origin cannot send this header: its browser would first ask for permission, which the node never gives.
const consoleHeader = "Waystation-Console"

func isFromConsole(r *http.Request) bool { return r.Header[consoleHeader] != nil }

var errConsoleOff = &refuse.Refusal{Code: refuse.CodeNotFound, Message: "the console is turned off on this node: start it without --console=false"}

// consoleFile returns the requested file of the console, or nil.
func (h *Handler) consoleFile(r *http.Request) *console.File {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return nil
	}
	return h.cfg.Console[r.URL.Path]
}

func (h *Handler) serveConsoleFile(w http.ResponseWriter, r *http.Request, f *console.File) error {
	if overConnectionLimit(r.Context()) {
		return errTooManyConnections
	}
	if conn := connOf(r); conn != nil && conn.Fault(false) != nil { // without TLS, the page would send the user's key unencrypted
		return &refuse.Refusal{Code: refuse.CodeUnauthenticated, Message: "this port requires TLS: open the console with https://"}
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(h.writeGracePeriod)) // fails only if the writer has no deadlines
	f.ServeHTTP(w, r)
	return nil
}

// connOf returns the request's connection, or nil if the port has no edge.Listener.
func connOf(r *http.Request) *edge.Conn {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	return edge.Of(local)
}

// usesCookies reports whether the request's cookies count. A key in the Authorization header takes precedence.
// Other credentials in that header do not, because they may be meant for a proxy.
func (h *Handler) usesCookies(r *http.Request) bool {
	return isFromConsole(r) && h.calls != nil && !access.HasKey(r.Header["Authorization"])
}

func cookieValue(r *http.Request, name string) string {
	if cookie, err := r.Cookie(name); err == nil {
		return cookie.Value
	}
	return ""
}

// identifySession authenticates a browser by its session cookie. An invalid cookie is deleted; otherwise it would lock the user out even if
// the cluster requires no keys. Only the route GetConsoleSession deletes it, because every console page calls that route first.
func (h *Handler) identifySession(w http.ResponseWriter, r *http.Request, caller *access.Caller, route *apispec.Route, token string) error {
	if err := h.origins.checkSame(r); err != nil {
		return err
	}
	err := caller.IdentifySession(r.Context(), token)
	if endsSession(route, err) {
		setCookie(w, r, h.cfg.Gate.SessionCookie(), "", -1)
	}
	return err
}

func endsSession(route *apispec.Route, err error) bool {
	refusal, ok := errors.AsType[*refuse.Refusal](err)
	return ok && refusal.Code == refuse.CodeUnauthenticated && refusal.RetryAfter == 0 && isRoute(route, "GetConsoleSession")
}

func isRoute(route *apispec.Route, name string) bool { return route != nil && route.Name == name }

// ifConsole returns the given handler. If the console is turned off, it returns a handler that refuses every request.
func (h *Handler) ifConsole(handle httpHandler) httpHandler {
	if h.cfg.Console == nil {
		return func(http.ResponseWriter, *http.Request, requestParams) error { return errConsoleOff }
	}
	return handle
}

func (h *Handler) signIn(w http.ResponseWriter, r *http.Request, p requestParams) error {
	token := access.FromContext(r.Context()).SignIn(r.Header["Authorization"])
	setCookie(w, r, h.cfg.Gate.SessionCookie(), token, access.SessionLifetime)
	h.setSessionTokens(w, r, openid.Tokens{})
	return h.consoleSession(w, r, p)
}

func (h *Handler) signOut(w http.ResponseWriter, r *http.Request, _ requestParams) error {
	setCookie(w, r, h.cfg.Gate.SessionCookie(), "", -1)
	h.endTokenSession(w, r)
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// setCookie sets a cookie without a path. The browser then limits the cookie to the route's folder, including any path prefix of a proxy.
// A negative lifetime deletes the cookie.
func setCookie(w http.ResponseWriter, r *http.Request, name, value string, lifetime time.Duration) {
	http.SetCookie(w, &http.Cookie{
		Name: name, Value: value, MaxAge: int(math.Floor(lifetime.Seconds())), HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: browserUsesTLS(r),
	})
}

// browserUsesTLS reports whether the browser uses HTTPS. It trusts the request's headers, because a false header only harms the sender's own session.
func browserUsesTLS(r *http.Request) bool {
	if origin := r.Header.Get("Origin"); strings.HasPrefix(origin, "http") { // behind a proxy, the connection does not show the browser's scheme
		return strings.HasPrefix(origin, "https:")
	}
	return clientUsesTLS(r)
}

// clientUsesTLS reports whether the client has connected with TLS, to this node or to a proxy.
func clientUsesTLS(r *http.Request) bool {
	conn := connOf(r)
	return conn != nil && conn.UsesTLS() || strings.HasPrefix(r.Header.Get("X-Forwarded-Proto"), "https")
}

func (h *Handler) consoleSession(w http.ResponseWriter, r *http.Request, _ requestParams) error {
	caller := access.FromContext(r.Context())
	out := caller.Rights()
	out.KeysRequired, out.Cluster, out.Node = h.cfg.Gate.Required(), h.cfg.Cluster, h.cfg.Node
	out.Version, out.Now, out.TraceUrl = version.String(), timestamppb.Now(), h.cfg.TraceURL
	if end := caller.SessionEnd(); !end.IsZero() {
		out.ExpiresAt = timestamppb.New(end.Truncate(time.Second))
	}
	for _, route := range apispec.Routes() {
		if caller.May(h.rules[route.Call.Name]) {
			out.Operations = append(out.Operations, route.Name)
		}
	}
	h.writeResponse(w, nil, out)
	return nil
}
