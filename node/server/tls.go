package server

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/node/config"
)

// certReloadInterval is how often the certificate's files are read again.
const certReloadInterval = 2 * time.Second

// peerTLS is mutual TLS between nodes: each side presents a certificate that the CA has signed for
// its advertised address. It is nil without --peer-cert.
//
// An expiring certificate should not need a restart, so a new certificate in the same files is used
// from the next connection on. The CA is read only once.
type peerTLS struct {
	cfg       *config.Config
	address   string // this node's advertised peer address
	wallClock func() time.Time
	logger    *slog.Logger
	roots     *x509.CertPool
	current   atomic.Pointer[tls.Certificate]
}

// newPeerTLS reads and verifies the files, so that a bad certificate fails the start instead of
// filling the other nodes' logs for hours.
func newPeerTLS(cfg *config.Config, at string, wall func() time.Time, logger *slog.Logger) (*peerTLS, error) {
	if cfg.PeerCert == "" {
		return nil, nil
	}
	pem, err := config.ReadFile(cfg.PeerCA)
	if err != nil {
		return nil, cfg.SettingError("peer-ca", cfg.PeerCA, err)
	}
	p := &peerTLS{cfg: cfg, address: at, wallClock: wall, logger: logger, roots: x509.NewCertPool()}
	if !p.roots.AppendCertsFromPEM(pem) {
		return nil, cfg.SettingError("peer-ca", cfg.PeerCA, errors.New("no certificate in it: want PEM, with BEGIN CERTIFICATE"))
	}
	cert, err := p.loadCertificate()
	if err != nil {
		return nil, err
	}
	p.current.Store(cert)
	return p, nil
}

// loadCertificate reads the certificate and its key, and verifies them.
func (p *peerTLS) loadCertificate() (*tls.Certificate, error) {
	certPEM, err := config.ReadFile(p.cfg.PeerCert)
	if err != nil {
		return nil, p.cfg.SettingError("peer-cert", p.cfg.PeerCert, err)
	}
	keyPEM, err := config.ReadFile(p.cfg.PeerKey)
	if err != nil {
		return nil, p.cfg.SettingError("peer-key", p.cfg.PeerKey, err)
	}
	cert, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return nil, p.cfg.SettingError("peer-cert", p.cfg.PeerCert, fmt.Errorf("with --peer-key %s: %w: want a certificate and its key, both as PEM", p.cfg.PeerKey, err))
	}
	if err := verifyCertificate(&cert, p.roots, p.address, p.wallClock()); err != nil {
		return nil, p.cfg.SettingError("peer-cert", p.cfg.PeerCert, err)
	}
	return &cert, nil
}

// config returns the configuration for both client and server, or nil without a certificate.
func (p *peerTLS) config() *tls.Config {
	if p == nil {
		return nil
	}
	return &tls.Config{
		MinVersion:           tls.VersionTLS13,
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return p.current.Load(), nil },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return p.current.Load(), nil },
		ClientAuth:           tls.RequireAndVerifyClientCert, ClientCAs: p.roots, RootCAs: p.roots,
		NextProtos: []string{"h2"}, // gRPC requires it
		// A resumed TLS session would keep the certificate that it began with.
		SessionTicketsDisabled: true,
	}
}

// watch reloads the certificate until ctx ends. An invalid certificate is ignored and logged once.
// The two files are not replaced at the same instant, so an error is logged only if it occurs twice
// in a row.
func (p *peerTLS) watch(ctx context.Context) {
	if p == nil {
		return
	}
	tick := time.NewTicker(certReloadInterval)
	defer tick.Stop()
	seen, lastLogged := "", ""
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		cert, err := p.loadCertificate()
		switch {
		case err == nil && slices.EqualFunc(cert.Certificate, p.current.Load().Certificate, bytes.Equal):
			seen, lastLogged = "", ""
		case err == nil:
			p.current.Store(cert)
			seen, lastLogged = "", ""
			p.logger.Info("peer certificate read again", "until", cert.Leaf.NotAfter)
		case err.Error() != seen:
			seen = err.Error()
		case seen != lastLogged:
			lastLogged = seen
			p.logger.Error("keeping the previous peer certificate: fix the certificate files", "err", err)
		}
	}
}

// verifyCertificate checks a certificate as the other nodes will: both when they dial the address
// at, and when this node dials them.
func verifyCertificate(cert *tls.Certificate, signers *x509.CertPool, at string, now time.Time) error {
	leaf, intermediates := cert.Leaf, x509.NewCertPool()
	for _, der := range cert.Certificate[1:] {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return fmt.Errorf("parse intermediate certificate: %w", err)
		}
		intermediates.AddCert(c)
	}
	for _, use := range []struct {
		key  x509.ExtKeyUsage
		name string
	}{{x509.ExtKeyUsageServerAuth, "serverAuth"}, {x509.ExtKeyUsageClientAuth, "clientAuth"}} {
		_, err := leaf.Verify(x509.VerifyOptions{
			Roots: signers, Intermediates: intermediates, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{use.key},
		})
		var (
			invalid x509.CertificateInvalidError
			unknown x509.UnknownAuthorityError
		)
		switch {
		case errors.As(err, &unknown):
			return fmt.Errorf("is not signed by --peer-ca: give all nodes the CA that signed it: %w", err)
		case errors.As(err, &invalid) && invalid.Reason == x509.IncompatibleUsage:
			return fmt.Errorf("lacks %s: every node also dials; make it with extendedKeyUsage=serverAuth,clientAuth: %w", use.name, err)
		case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
			return fmt.Errorf("is valid from %v to %v: issue a new one, or set this machine's clock: %w", leaf.NotBefore, leaf.NotAfter, err)
		case err != nil:
			return err
		}
	}
	host, _, err := net.SplitHostPort(at)
	if err != nil {
		return err
	}
	if err := leaf.VerifyHostname(host); err != nil {
		return fmt.Errorf("is not for %s, the address at which the other nodes reach this node: issue one with that subjectAltName, or set --advertise: %w", host, err)
	}
	return nil
}
