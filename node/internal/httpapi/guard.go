package httpapi

import (
	"net"
	"net/http"
	"strconv"
	"strings"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/node/config"
)

// browserGuard refuses requests that a web page in a browser on this machine could send. A node on loopback has no other
// protection. A page can reach 127.0.0.1 with a cross-origin request, or with a same-origin request if its own host name resolves
// to that address (DNS rebinding). The guard checks the host name, and applies originPolicy to every call.
type browserGuard struct {
	host string // of the configured address
}

// newBrowserGuard returns the guard for a node that listens on listen. It returns nil unless that
// address is loopback, because any host name may be valid then.
func newBrowserGuard(listen string) *browserGuard {
	host, _, err := net.SplitHostPort(listen)
	if err != nil || !config.LoopbackHost(host) {
		return nil
	}
	return &browserGuard{host: host}
}

func (g *browserGuard) checkHost(r *http.Request) error {
	if g == nil {
		return nil
	}
	// A request without a Host is not from a browser, but from an HTTP/1.0 health check or similar.
	if host := hostOf(r.Host); host != "" && host != g.host && !config.LoopbackHost(host) {
		return &refuse.Refusal{Code: refuse.CodePermissionDenied, Field: "Host", Message: strconv.Quote(r.Host) +
			" is not this node: a node on loopback answers only requests for 127.0.0.1, ::1 and localhost; a proxy must send one of them as Host"}
	}
	return nil
}

// hostOf returns a Host header in lower case, without its port and without a trailing dot.
func hostOf(header string) string {
	host, _, err := net.SplitHostPort(header)
	if err != nil {
		host = strings.TrimSuffix(strings.TrimPrefix(header, "["), "]")
	}
	return strings.ToLower(strings.TrimSuffix(host, "."))
}
