// Package credential adds a key and TLS to a client's connections. The Go client and the command line use it.
package credential

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/protocol/apikey"
)

// Config says how a client proves itself and checks the nodes. The zero value uses neither a key nor TLS.
type Config struct {
	// Key returns the current key or token. It is nil without one.
	Key func() string
	// Renews asks the nodes to refuse a token as a temporary failure, because Key may return a newer one.
	Renews bool
	// TLS is nil if the user has not asked for TLS.
	TLS *tls.Config
	// Plain is set if the user has asked for no TLS.
	Plain bool

	roots  func() *x509.CertPool // returns the reloaded CAs that replace TLS.RootCAs; may be nil
	tokens *tokenSource          // nil without UseTokens
}

// TLSFor returns the configuration for a connection to addr, or nil for one without TLS. A key never leaves
// the machine in the clear unless the user has asked for that.
func (c *Config) TLSFor(addr string) *tls.Config {
	switch {
	case c.Plain:
		return nil
	case c.TLS != nil && c.roots != nil:
		current := c.TLS.Clone()
		current.RootCAs = c.roots()
		return current
	case c.TLS != nil:
		return c.TLS
	case c.Key != nil && !IsLoopback(addr):
		return &tls.Config{MinVersion: tls.VersionTLS12}
	}
	return nil
}

// UseTLS makes the client use this configuration for all addresses.
func (c *Config) UseTLS(config *tls.Config) { c.TLS, c.Plain, c.roots = config, false, nil }

// IsLoopback reports whether a host and port can be reached from this machine only.
func IsLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	ip, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && ip.Unmap().IsLoopback()
}

// Transport returns the transport credentials for a gRPC connection to addr.
func (c *Config) Transport(addr string) credentials.TransportCredentials {
	if config := c.TLSFor(addr); config != nil {
		return currentTLS{credentials.NewTLS(config), *c, addr}
	}
	return insecure.NewCredentials()
}

// currentTLS rebuilds the TLS configuration for each handshake, so that gRPC uses renewed certificates when it reconnects.
type currentTLS struct {
	credentials.TransportCredentials
	config Config
	addr   string
}

func (t currentTLS) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return credentials.NewTLS(t.config.TLSFor(t.addr)).ClientHandshake(ctx, authority, conn)
}

func (t currentTLS) Clone() credentials.TransportCredentials { return t }

// KeyOptions returns the options that send the key with each call.
func (c *Config) KeyOptions() []grpc.DialOption {
	if c.Key == nil {
		return nil
	}
	opts := []grpc.DialOption{grpc.WithPerRPCCredentials(bearer{*c})}
	if c.tokens != nil {
		opts = append(opts, grpc.WithStatsHandler(refusalWatcher{c.tokens}))
	}
	return opts
}

// Authorization returns the value of the header of that name, or "" without a key.
func (c *Config) Authorization() string {
	if c.Key == nil {
		return ""
	}
	return "Bearer " + c.Key()
}

// bearer implements credentials.PerRPCCredentials.
type bearer struct{ config Config }

func (b bearer) GetRequestMetadata(ctx context.Context, _ ...string) (map[string]string, error) {
	text, err := b.config.Current(ctx)
	if err != nil { // gRPC would otherwise report UNAUTHENTICATED, which nobody retries
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	md := map[string]string{"authorization": "Bearer " + text}
	if b.config.Renews && apikey.IsToken(text) {
		md[apikey.RenewsMetadataKey] = "true"
	}
	return md, nil
}

func (bearer) RequireTransportSecurity() bool { return false } // see TLSFor

// FixedKey returns a Config.Key for a key or a token. It ignores white space around it, as from a pasted line.
func FixedKey(key string) (func() string, error) {
	key = strings.TrimSpace(key)
	return func() string { return key }, apikey.CheckKeyOrToken(key)
}

// Remedies names the settings that a remedy refers to, in a client's own terms.
type Remedies struct{ CA, Plain string }

// ExplainTLS returns the cause of a failed TLS handshake and its remedy, or "" for any other error. It takes
// the error's text, because gRPC passes on nothing else.
func ExplainTLS(text string, r Remedies) string {
	switch has := func(part string) bool { return strings.Contains(text, part) }; {
	case has("does not look like a TLS handshake"), has("server gave HTTP response"):
		return "this port has no TLS: start the node with --tls-cert and --tls-key, or connect without TLS, with " + r.Plain
	case has("x509: certificate has expired or is not yet valid"):
		return "the node's certificate has expired, or is not valid yet: renew its --tls-cert, or set this machine's clock"
	case has("x509: certificate is valid for"), has("x509: cannot validate certificate for"), has("x509: certificate is not valid for any names"):
		return "the node's certificate is for another host: use a name that it lists, or make one for this address with `cert node --hosts`"
	case has("x509: certificate signed by unknown authority"), has("certificate is not trusted"):
		return "the node's certificate is self-signed, or signed by a CA that is not trusted here: name that CA with " + r.CA
	case has("x509: "):
		return "the node's certificate is not valid: check its --tls-cert"
	}
	return ""
}

// Get sends a GET request to a node's HTTP port. The request carries the key and the given headers. The proxy argument
// works like http.Transport.Proxy. The caller must close the response's body, which also closes the connection.
func (c *Config) Get(ctx context.Context, addr, path string, header http.Header, proxy func(*http.Request) (*url.URL, error)) (*http.Response, error) {
	transport, scheme := &http.Transport{Proxy: proxy, DisableKeepAlives: true, TLSClientConfig: c.TLSFor(addr)}, "http://"
	if transport.TLSClientConfig != nil {
		scheme = "https://"
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+addr+path, http.NoBody)
	if err != nil {
		return nil, err
	}
	if maps.Copy(req.Header, header); c.Key != nil {
		req.Header.Set("Authorization", c.Authorization())
	}
	return (&http.Client{Transport: transport}).Do(req)
}
