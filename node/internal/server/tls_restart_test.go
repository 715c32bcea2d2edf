package server_test

import (
	"crypto/x509"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/protocol/apijson"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
)

// Open connections outlive a certificate, so the cluster looks healthy until a node restarts.
func TestUpdateIsUnsafeWhileACertificateWouldKeepANodeOut(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t)
	ca.node("clients", nil)
	first := start(t, dataDir(t), secured(ca.node("first", nil)))
	start(t, dataDir(t), joining(first, "second"), secured(ca.node("second", nil)))
	start(t, dataDir(t), joining(first, "third"), secured(ca.node("third", nil)), func(c *config.Config) {
		c.Security = config.Security{TLSCert: ca.file("clients.pem"), TLSKey: ca.file("clients.key"), TLSOptional: true}
	})
	awaitVerdict := func(safe bool, reason string) {
		t.Helper()
		await(t, reason, func() bool {
			u := apijson.SafeToUpdate(first.describe())
			return u.GetSafe() == safe && strings.Contains(u.GetReason(), reason)
		})
	}
	awaitVerdict(true, "all nodes are up")

	testkit.NoError(t, os.Remove(ca.file("clients.key")))
	awaitVerdict(false, "node third: cannot restart: --tls-key")
	ca.node("clients", nil)
	awaitVerdict(true, "all nodes are up")

	// The node loads this certificate before it expires, unless the machine is very slow. Either way it could not start again.
	ca.node("third", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(4 * time.Second) })
	awaitVerdict(false, "--peer-cert")
	ca.node("third", nil)
	awaitVerdict(true, "all nodes are up")
}
