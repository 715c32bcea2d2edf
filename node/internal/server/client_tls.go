package server

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/waystation/waystation/internal/pemfile"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/access/edge"
)

// newClientTLS reads the files for TLS on the clients' ports. It returns nil without --tls-cert.
func newClientTLS(cfg *config.Config, wall func() time.Time, logger *slog.Logger) (*reloaded[edge.TLSFiles], error) {
	if cfg.Security.TLSCert == "" {
		return nil, nil
	}
	r := &reloaded[edge.TLSFiles]{
		what: "certificate for clients", logger: logger,
		load: func() (*edge.TLSFiles, error) { return loadClientTLS(cfg, wall()) },
		same: func(a, b *edge.TLSFiles) bool {
			return sameChain(&a.Certificate, &b.Certificate) && a.ClientCAs.Equal(b.ClientCAs)
		},
	}
	return r, r.start()
}

func loadClientTLS(cfg *config.Config, now time.Time) (*edge.TLSFiles, error) {
	s := &cfg.Security
	cert, err := readKeyPair(cfg, "tls-cert", s.TLSCert, "tls-key", s.TLSKey)
	if err != nil {
		return nil, err
	}
	switch leaf := cert.Leaf; {
	case now.Before(leaf.NotBefore) || now.After(leaf.NotAfter):
		err = fmt.Errorf("is valid from %v to %v: issue a new one, or set this machine's clock", leaf.NotBefore, leaf.NotAfter)
	case len(leaf.DNSNames)+len(leaf.IPAddresses) == 0:
		err = errors.New("names no host, so every client would refuse it: make one with `cert node`")
	}
	if err != nil {
		return nil, cfg.SettingError("tls-cert", s.TLSCert, err)
	}
	files := &edge.TLSFiles{
		Certificate: cert, ChainExpiry: pemfile.Expiry(chainOf(&cert)), OnlyTLS13: cfg.Security.TLSMinVersion == "1.3", LegacySuites: cfg.Security.TLSLegacySuites,
	}
	if s.TLSClientCA == "" {
		return files, nil
	}
	authorities, err := readAuthorities(cfg, "tls-client-ca", s.TLSClientCA)
	if err != nil {
		return nil, err
	}
	files.ClientCAs, files.ClientCAExpiry = pemfile.Pool(authorities), pemfile.Expiry(authorities)
	if cfg.PeerCA == "" {
		return files, nil
	}
	ofNodes, err := readAuthorities(cfg, "peer-ca", cfg.PeerCA)
	if err != nil {
		return nil, err
	}
	return files, checkSeparateAuthorities(cfg, authorities, ofNodes)
}

// checkNotForClients is checkSeparateAuthorities for new content of --peer-ca.
func checkNotForClients(cfg *config.Config, ofNodes []*x509.Certificate) error {
	if cfg.Security.TLSClientCA == "" {
		return nil
	}
	ofClients, err := readAuthorities(cfg, "tls-client-ca", cfg.Security.TLSClientCA)
	if err != nil {
		return err
	}
	return checkSeparateAuthorities(cfg, ofClients, ofNodes)
}

// checkSeparateAuthorities refuses a CA for clients whose certificates the peer port would accept too.
func checkSeparateAuthorities(cfg *config.Config, ofClients, ofNodes []*x509.Certificate) error {
	for _, c := range ofClients {
		if slices.ContainsFunc(ofNodes, func(n *x509.Certificate) bool {
			return bytes.Equal(c.RawSubjectPublicKeyInfo, n.RawSubjectPublicKeyInfo) || c.CheckSignatureFrom(n) == nil
		}) {
			return cfg.SettingError("tls-client-ca", cfg.Security.TLSClientCA, errors.New(
				"is the CA of --peer-ca, or is signed by it, so a client could read every partition from the peer port: give clients a CA of their own, as `cert ca` does"))
		}
	}
	return nil
}
