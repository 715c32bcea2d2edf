package httpapi

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/waystation/waystation/actors/refuse"
)

// originPolicy blocks web pages of other sites. They must not use the browser's cookie, or reach a node that requires no key.
// Programs other than browsers are allowed, because they have neither Origin nor Sec-Fetch-Site.
//
// The check follows http.CrossOriginProtection, but is stricter. That type allows every GET, and does not stop DNS rebinding. It
// also compares Origin with the Host header, which proxies replace.
type originPolicy struct {
	trusted  []string // the trusted origins, in the format of the Origin header
	ownHosts []string // the node's own host names, from its settings
}

// checkSame refuses a request that a page of another origin has made.
func (o *originPolicy) checkSame(r *http.Request) error {
	// Check both headers: browsers send Sec-Fetch-Site only to https and loopback addresses, and send no Origin for images and links.
	switch origin, site := r.Header.Get("Origin"), r.Header.Get("Sec-Fetch-Site"); {
	case site == "same-origin", site == "" && isFromConsole(r), slices.Contains(o.trusted, origin):
		return nil
	case origin != "" && !sameOrigin(origin, r.Host):
		return &refuse.Refusal{Code: refuse.CodePermissionDenied, Field: "Origin", Message: strconv.Quote(origin) +
			" is another origin: the node refuses requests from other sites' web pages; if the page is yours, see --trusted-origins"}
	case site != "" && site != "none":
		return &refuse.Refusal{Code: refuse.CodePermissionDenied, Field: "Sec-Fetch-Site", Message: strconv.Quote(site) +
			": the node refuses requests from other sites' web pages"}
	}
	return nil
}

func sameOrigin(origin, host string) bool {
	u, err := url.Parse(origin)
	return err == nil && u.Scheme == "http" && strings.EqualFold(u.Host, host)
}

// checkKeyless checks a request that has no key. Such a request may make changes only if it comes from a program or from one of the node's own pages.
//
// A same-origin check is not enough: after another site's page has loaded, that site can point its name to the node's address (DNS
// rebinding). The attack does not work with TLS, or with a name that nobody can register.
func (o *originPolicy) checkKeyless(r *http.Request) error {
	origin := r.Header.Get("Origin")
	if r.Method == http.MethodGet || r.Method == http.MethodHead || slices.Contains(o.trusted, origin) {
		return nil
	}
	if origin != "" && origin != "null" && !strings.Contains(origin, ":") { // not a browser: CloudEvents senders put their host name in Origin
		return nil
	}
	if err := o.checkSame(r); err != nil || origin == "" {
		return err
	}
	if u, err := url.Parse(origin); err == nil && (u.Scheme == "https" || o.isOwnHost(hostOf(u.Host))) {
		return nil
	}
	return &refuse.Refusal{Code: refuse.CodePermissionDenied, Field: "Origin", Message: fmt.Sprintf(
		"%.200q could be another site's name for this node, so its pages may change nothing without a key: "+
			"sign in, use https or the node's IP address, or add it to --trusted-origins", origin)}
}

// checkKeylessChange is checkKeyless for a request that makes changes even as a GET, as in the Query protocol of SQS.
//
// Over plain HTTP, the GET of an image or a link may have neither Origin nor Sec-Fetch-Site, but it has a browser's User-Agent. A
// script can change that header only for its own origin. So the host must not be a name that another site could own.
func (o *originPolicy) checkKeylessChange(r *http.Request) error {
	if r.Method != http.MethodGet {
		return o.checkKeyless(r)
	}
	conn := connOf(r)
	ownHost := conn != nil && conn.UsesTLS() || o.isOwnHost(hostOf(r.Host)) || slices.Contains(o.trusted, "http://"+r.Host)
	if err := o.checkSame(r); err != nil || ownHost && !strings.HasPrefix(r.UserAgent(), "Mozilla/") {
		return err
	}
	return &refuse.Refusal{Code: refuse.CodePermissionDenied, Message: "this GET has no key, and could be from another site's web page: use POST, or sign it with a key"}
}

func (o *originPolicy) isOwnHost(host string) bool {
	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}
	last := host[strings.LastIndex(host, ".")+1:]
	return host != "" && (last == host || slices.Contains([]string{"localhost", "local", "internal"}, last) || slices.Contains(o.ownHosts, host))
}
