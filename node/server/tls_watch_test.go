package server

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/bubble"
	"github.com/waystation/waystation/internal/written"
	"github.com/waystation/waystation/node/config"
)

func TestBrokenCertificateIsKeptOutAndLoggedOnce(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		public, key, err := ed25519.GenerateKey(nil)
		must(t, err)
		template := &x509.Certificate{DNSNames: []string{"node.test"}, NotBefore: time.Now(), NotAfter: time.Now().Add(time.Hour)}
		cert, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
		must(t, err)
		private, err := x509.MarshalPKCS8PrivateKey(key)
		must(t, err)
		good := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
		file := filepath.Join(t.TempDir(), "all.pem")
		must(t, os.WriteFile(file, good, 0o600))
		var log written.Buffer
		p, err := newPeerTLS(&config.Config{PeerCert: file, PeerKey: file, PeerCA: file}, "node.test:1", time.Now, slog.New(slog.NewTextHandler(&log, nil)))
		must(t, err)
		c := p.config()
		equal(t, "TLS", []any{c.MinVersion, c.ClientAuth, c.SessionTicketsDisabled}, []any{uint16(tls.VersionTLS13), tls.RequireAndVerifyClientCert, true})
		go p.watch(t.Context())
		time.Sleep(certReloadInterval / 2)
		for i, x := range []struct {
			content []byte
			lines   int
		}{{nil, 0}, {good, 0}, {nil, 0}, {nil, 1}, {nil, 1}, {good, 1}, {nil, 1}, {nil, 2}} {
			must(t, os.WriteFile(file, x.content, 0o600))
			time.Sleep(certReloadInterval)
			equal(t, fmt.Sprint("lines after check ", i), strings.Count(log.String(), "\n"), x.lines)
			equal(t, "certificate", p.current.Load().Certificate[0], cert)
		}
	})
}
