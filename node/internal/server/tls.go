package server

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/pemfile"
	"github.com/waystation/waystation/node/config"
)

// peerTLS is mutual TLS between nodes: each side presents a certificate that the CA has signed for
// its advertised address. It is nil without --peer-cert.
//
// Neither an expiring certificate nor a new CA should need a restart, so new content in the same files is
// used from the next connection on.
type peerTLS struct {
	reloaded[peerFiles]
	cfg       *config.Config
	address   string // this node's advertised peer address
	wallClock func() time.Time
}

// peerFiles is the content of --peer-cert, --peer-key and --peer-ca.
type peerFiles struct {
	cert   tls.Certificate
	config *tls.Config
	// chain is the certificate chain from cert to its CA in --peer-ca.
	chain []*x509.Certificate
}

// newPeerTLS reads and verifies the files, so that a bad certificate fails the start instead of
// filling the other nodes' logs for hours.
func newPeerTLS(cfg *config.Config, at string, wall func() time.Time, logger *slog.Logger) (*peerTLS, error) {
	if cfg.PeerCert == "" {
		return nil, nil
	}
	p := &peerTLS{cfg: cfg, address: at, wallClock: wall}
	p.what, p.load, p.logger = "peer certificate", p.loadFiles, logger
	p.same = func(a, b *peerFiles) bool {
		return sameChain(&a.cert, &b.cert) && a.config.RootCAs.Equal(b.config.RootCAs)
	}
	if err := p.start(); err != nil {
		return nil, err
	}
	return p, nil
}

func sameChain(a, b *tls.Certificate) bool {
	return slices.EqualFunc(a.Certificate, b.Certificate, bytes.Equal)
}

// loadFiles reads the certificate, its key and the CA, and verifies them.
func (p *peerTLS) loadFiles() (*peerFiles, error) {
	authorities, err := readAuthorities(p.cfg, "peer-ca", p.cfg.PeerCA)
	if err != nil {
		return nil, err
	}
	if err := checkNotForClients(p.cfg, authorities); err != nil {
		return nil, err
	}
	roots := pemfile.Pool(authorities)
	cert, err := readKeyPair(p.cfg, "peer-cert", p.cfg.PeerCert, "peer-key", p.cfg.PeerKey)
	if err != nil {
		return nil, err
	}
	chain, err := verifyCertificate(&cert, roots, p.address, p.wallClock())
	if err != nil {
		return nil, p.cfg.SettingError("peer-cert", p.cfg.PeerCert, err)
	}
	return &peerFiles{cert: cert, chain: chain, config: &tls.Config{
		MinVersion:           tls.VersionTLS13,
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &cert, nil },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil },
		ClientAuth:           tls.RequireAndVerifyClientCert, ClientCAs: roots, RootCAs: roots,
		VerifyConnection: requireNodeCertificate,
		NextProtos:       []string{"h2"}, // gRPC requires it
		// A resumed TLS session would keep the certificate that it began with.
		SessionTicketsDisabled: true,
	}}, nil
}

// requireNodeCertificate refuses a certificate that is only for a client. The peer port serves every
// partition, and --peer-ca may have signed certificates for other uses.
func requireNodeCertificate(s tls.ConnectionState) error {
	uses := s.PeerCertificates[0].ExtKeyUsage // both sides have verified one before this call
	if len(uses) > 0 && !slices.Contains(uses, x509.ExtKeyUsageServerAuth) && !slices.Contains(uses, x509.ExtKeyUsageAny) {
		return errors.New("the certificate lacks serverAuth, so it is not a node's")
	}
	return nil
}

// config returns the configuration for both client and server, or nil without a certificate. See
// transport.CurrentTLS.
func (p *peerTLS) config() *tls.Config {
	if p == nil {
		return nil
	}
	c := p.current.Load().config.Clone()
	c.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return p.current.Load().config, nil }
	return c
}

// readAuthorities reads the CA certificates in the file that a flag names.
func readAuthorities(cfg *config.Config, flag, path string) ([]*x509.Certificate, error) {
	list, err := pemfile.Certificates(path)
	if wrong, ok := errors.AsType[*pemfile.Error](err); ok {
		return nil, cfg.SettingError(flag, path, option.WithoutPath(wrong.Err))
	}
	return list, err
}

// readKeyPair reads the certificate and the key that two flags name.
func readKeyPair(cfg *config.Config, certFlag, certPath, keyFlag, keyPath string) (tls.Certificate, error) {
	cert, err := pemfile.KeyPair(certPath, keyPath)
	if wrong, ok := errors.AsType[*pemfile.Error](err); ok {
		flag := certFlag
		if wrong.Path != certPath {
			flag = keyFlag
		}
		return tls.Certificate{}, cfg.SettingError(flag, wrong.Path, option.WithoutPath(wrong.Err))
	}
	return *cert, nil
}

// chainOf returns the certificate chain of a key pair that readKeyPair has loaded.
func chainOf(cert *tls.Certificate) []*x509.Certificate {
	issuers, _ := x509.ParseCertificates(slices.Concat(cert.Certificate[1:]...)) // cannot fail, because readKeyPair has already parsed them
	return slices.Insert(issuers, 0, cert.Leaf)
}

// verifyCertificate runs the same checks on a certificate that the other nodes will run. It covers both directions:
// other nodes dial the given address, and this node dials them. It returns the chain from the certificate to its CA.
func verifyCertificate(cert *tls.Certificate, signers *x509.CertPool, at string, now time.Time) (chain []*x509.Certificate, _ error) {
	leaf, intermediates := cert.Leaf, pemfile.Pool(chainOf(cert)[1:])
	for _, use := range []struct {
		key  x509.ExtKeyUsage
		name string
	}{{x509.ExtKeyUsageServerAuth, "serverAuth"}, {x509.ExtKeyUsageClientAuth, "clientAuth"}} {
		chains, err := leaf.Verify(x509.VerifyOptions{
			Roots: signers, Intermediates: intermediates, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{use.key},
		})
		var invalid x509.CertificateInvalidError
		switch {
		case errors.As(err, new(x509.UnknownAuthorityError)):
			return nil, fmt.Errorf("is not signed by --peer-ca: give all nodes the CA that signed it: %w", err)
		case errors.As(err, &invalid) && invalid.Reason == x509.IncompatibleUsage:
			return nil, fmt.Errorf("lacks %s: every node also dials; make it with extendedKeyUsage=serverAuth,clientAuth: %w", use.name, err)
		case errors.As(err, &invalid) && invalid.Reason == x509.Expired && !invalid.Cert.Equal(leaf):
			return nil, fmt.Errorf("depends on the CA %q, which is valid from %v to %v: renew that CA, or set this machine's clock", invalid.Cert.Subject, invalid.Cert.NotBefore, invalid.Cert.NotAfter)
		case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
			// The text omits err, which has the current time: poll logs only an error that repeats.
			return nil, fmt.Errorf("is valid from %v to %v: issue a new one, or set this machine's clock", leaf.NotBefore, leaf.NotAfter)
		case err != nil:
			return nil, err
		}
		chain = pemfile.LongestLived(chains)
	}
	host, _, err := net.SplitHostPort(at)
	if err != nil {
		return nil, err
	}
	if err := leaf.VerifyHostname(host); err != nil {
		return nil, fmt.Errorf("is not for %s, the address at which the other nodes reach this node: issue one with that subjectAltName, or set --advertise: %w", host, err)
	}
	return chain, nil
}
