package edge

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/netip"
	"sync"
	"time"
)

// Config configures a port for clients.
type Config struct {
	// TLS returns the current files. It is nil for a port without TLS.
	TLS func() *TLSFiles
	// TLSOptional also admits connections without TLS.
	TLSOptional bool
	// Protocol is the port's name in ALPN: "h2" or "http/1.1".
	Protocol string
	// If HTTP1Refusal is set, an HTTP/2 port sends this JSON text in response to an HTTP/1 request.
	HTTP1Refusal string
	// Strangers is shared by the node's ports.
	Strangers *Strangers
	// ClientCerts is shared by the node's ports too. It may be nil.
	ClientCerts *ClientCerts
	// SpareStrangers is how many unauthenticated connections may exceed the per-address limit, in total over all addresses. These spare
	// connections allow a burst of webhooks, because a webhook counts as unauthenticated while it waits to be processed.
	SpareStrangers int
}

// TLSFiles is the content of a node's TLS files. It is immutable.
type TLSFiles struct {
	Certificate tls.Certificate
	// ClientCAs is nil unless clients need a certificate.
	ClientCAs *x509.CertPool
	// ChainExpiry is the earliest expiry in the certificate chain, and ClientCAExpiry is the earliest expiry among the client CAs.
	ChainExpiry, ClientCAExpiry time.Time
	// OnlyTLS13 refuses TLS 1.2. LegacySuites allows its suites with CBC and SHA-1.
	OnlyTLS13, LegacySuites bool
}

func (f *TLSFiles) serverConfig(protocol string) *tls.Config {
	c := &tls.Config{
		MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{f.Certificate}, NextProtos: []string{protocol},
		SessionTicketsDisabled: true, // a resumed session would keep the certificates that it began with
	}
	if f.OnlyTLS13 {
		c.MinVersion = tls.VersionTLS13
	}
	if !f.LegacySuites {
		c.CipherSuites = []uint16{
			tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
			tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
		}
	}
	if f.ClientCAs != nil {
		c.ClientAuth = tls.RequestClientCert // the handshake proves that the client has the certificate's key; verifyClient checks the rest
	}
	return c
}

// Listener returns each accepted connection as a *Conn, or as a type that embeds it.
type Listener struct {
	net.Listener
	cfg     Config
	batches sync.Pool // see batchingConn
}

// NewListener wraps l.
func NewListener(l net.Listener, cfg Config) *Listener {
	return &Listener{Listener: l, cfg: cfg, batches: sync.Pool{New: func() any { return new([]byte) }}}
}

// Accept implements net.Listener. It does not wait for the client.
func (l *Listener) Accept() (net.Conn, error) {
	inner, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &Conn{Conn: inner, listener: l, closed: make(chan struct{})}
	if at, err := netip.ParseAddrPort(inner.RemoteAddr().String()); err == nil {
		c.addr = at.Addr().Unmap().WithZone("")
	}
	l.cfg.Strangers.add(c)
	if r, ok := inner.(readyReader); ok && l.cfg.TLS == nil {
		return readyConn{c, r}, nil
	}
	return c, nil
}
