package config

import (
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// Security holds a node's settings for the access of clients.
type Security struct {
	TLSCert     string // PEM file: the certificate of the gRPC and HTTP ports
	TLSKey      string // PEM file: the key of TLSCert
	TLSClientCA string // PEM file: the CA of the certificates that clients need
	TLSOptional bool   // clients may also connect without TLS

	TLSMinVersion   string // "1.2" or "1.3"; empty means "1.2"
	TLSLegacySuites bool   // TLS 1.2 may use the suites with CBC and SHA-1

	RequireKeys    bool
	AdminKeyFile   string
	TrustedProxies string // comma-separated addresses and networks
	TrustedOrigins string // comma-separated origins of web pages
	AuditFile      string
}

// The values of --peer-tls, in the order in which a running cluster passes through them.
const (
	PeerTLSAccept  = "accept"  // connects without TLS, and accepts both
	PeerTLSConnect = "connect" // connects with TLS, and accepts both
	PeerTLSRequire = "require"
)

func (c *Config) securityFlags() *pflag.FlagSet {
	fs, s := newFlagSet(), &c.Security
	fs.StringVar(&s.TLSCert, "tls-cert", s.TLSCert, "PEM `FILE` with the certificate for TLS on the gRPC and HTTP ports")
	fs.StringVar(&s.TLSKey, "tls-key", s.TLSKey, "PEM `FILE` with the key of --tls-cert")
	fs.StringVar(&s.TLSClientCA, "tls-client-ca", s.TLSClientCA, "require a client certificate that the CA in this PEM `FILE` has signed")
	fs.BoolVar(&s.TLSOptional, "tls-optional", s.TLSOptional, "also accept clients without TLS, while they change over")
	fs.StringVar(&s.TLSMinVersion, "tls-min-version", s.TLSMinVersion, "lowest `VERSION` of TLS for clients: 1.2 or 1.3 (default: 1.2)")
	fs.BoolVar(&s.TLSLegacySuites, "tls-legacy-suites", s.TLSLegacySuites, "also allow the suites of TLS 1.2 with CBC and SHA-1, for old clients")
	fs.BoolVar(&s.RequireKeys, "require-keys", s.RequireKeys, "make the whole cluster refuse calls without a key")
	fs.StringVar(&s.AdminKeyFile, "admin-key-file", s.AdminKeyFile, "`FILE` with the cluster's first key, from key generate; a new key in it voids the old one")
	fs.StringVar(&s.TrustedProxies, "trusted-proxies", s.TrustedProxies, "comma-separated `LIST` of the addresses and networks whose X-Forwarded-For header counts")
	fs.StringVar(&s.TrustedOrigins, "trusted-origins", s.TrustedOrigins, "comma-separated `LIST` of the origins, such as http://queue.example.com:7401, whose web pages count as the node's own")
	fs.StringVar(&s.AuditFile, "audit-file", s.AuditFile, "append this node's audit records to `FILE`, as lines of JSON")
	return fs
}

// Proxies returns the networks in TrustedProxies, and the entries that are none.
func (s *Security) Proxies() (list []netip.Prefix, invalid []string) {
	for _, text := range strings.FieldsFunc(s.TrustedProxies, func(r rune) bool { return r == ',' || r == ' ' }) {
		if addr, err := netip.ParseAddr(text); err == nil {
			list = append(list, netip.PrefixFrom(addr.Unmap(), addr.Unmap().BitLen()))
		} else if network, err := netip.ParsePrefix(text); err == nil {
			list = append(list, network.Masked())
		} else {
			invalid = append(invalid, text)
		}
	}
	return list, invalid
}

// Origins parses TrustedOrigins. It returns two lists: the valid origins, which have the format of the Origin header, and the invalid entries.
func (s *Security) Origins() (list, invalid []string) {
	for _, text := range strings.FieldsFunc(s.TrustedOrigins, func(r rune) bool { return r == ',' || r == ' ' }) {
		origin := strings.TrimSuffix(strings.ToLower(text), "/")
		u, err := url.Parse(origin)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || origin != u.Scheme+"://"+u.Host || u.Hostname() == "" || strings.Contains(u.Host, "*") {
			invalid = append(invalid, text)
			continue
		}
		list = append(list, strings.TrimSuffix(origin, map[string]string{"http": ":80", "https": ":443"}[u.Scheme]))
	}
	return list, invalid
}

// requiresTLS reports whether clients without TLS are refused.
func (s *Security) requiresTLS() bool { return s.TLSCert != "" && !s.TLSOptional }

func (c *Config) requiresPeerTLS() bool { return c.PeerCert != "" && c.PeerTLS == PeerTLSRequire }

func (v *validator) security(c *Config) {
	s := &c.Security
	switch {
	case (s.TLSCert == "") != (s.TLSKey == ""):
		v.fail("tls-cert", "TLS for clients needs both --tls-cert and --tls-key: `cert node` makes them")
	case s.TLSCert == "" && s.TLSClientCA != "":
		v.fail("tls-client-ca", "needs TLS: give --tls-cert and --tls-key too")
	case s.TLSCert == "" && s.TLSOptional:
		v.fail("tls-optional", "needs TLS: give --tls-cert and --tls-key too")
	case s.TLSOptional && s.TLSClientCA != "":
		v.fail("tls-optional", "would let clients in without the certificate that --tls-client-ca requires: leave one out")
	}
	if !slices.Contains([]string{"", "1.2", "1.3"}, s.TLSMinVersion) {
		v.fail("tls-min-version", "%q: want 1.2 or 1.3", s.TLSMinVersion)
	}
	if _, invalid := s.Proxies(); len(invalid) > 0 {
		v.fail("trusted-proxies", "%q: want addresses or networks, such as 10.0.0.7,10.1.0.0/16", invalid[0])
	}
	if _, invalid := s.Origins(); len(invalid) > 0 {
		v.fail("trusted-origins", "%q: want a scheme and a host without a path, such as http://queue.example.com:7401", invalid[0])
	}
	switch c.PeerTLS {
	case PeerTLSRequire:
	case PeerTLSAccept, PeerTLSConnect:
		if c.PeerCert == "" {
			v.fail("peer-tls", "needs --peer-cert, --peer-key and --peer-ca")
		}
	default:
		v.fail("peer-tls", "%q: want accept, connect or require", c.PeerTLS)
	}
}

// Exposure describes what other machines can reach on the node without TLS or without a key. keysRequired
// is the cluster's setting.
func (c *Config) Exposure(keysRequired bool) (list []string) {
	beyondLoopback := func(addr string) bool {
		host, _, _ := net.SplitHostPort(addr)
		return !LoopbackHost(host)
	}
	if beyondLoopback(c.Listen) || beyondLoopback(c.HTTP) {
		if !keysRequired {
			list = append(list, "clients need no key")
		}
		if !c.Security.requiresTLS() {
			list = append(list, "clients need no TLS")
		}
	}
	if beyondLoopback(c.Peer) && !c.requiresPeerTLS() {
		list = append(list, "the peer port needs no certificate")
	}
	return list
}

// LocalPeerPort is the finding of LocalExposure.
const LocalPeerPort = "local programs need no key on the peer port"

// LocalExposure returns LocalPeerPort if programs on the node's machine can bypass the required keys.
func (c *Config) LocalExposure(keysRequired bool) []string {
	if host, _, _ := net.SplitHostPort(c.Peer); keysRequired && LoopbackHost(host) && !c.requiresPeerTLS() {
		return []string{LocalPeerPort}
	}
	return nil
}
