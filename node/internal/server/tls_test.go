package server_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
)

// testCA signs nodes' certificates.
type testCA struct {
	t    *testing.T
	dir  string
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newAuthority(t *testing.T) *testCA {
	t.Helper()
	a := &testCA{t: t, dir: t.TempDir()}
	a.cert, a.key = a.sign("ca", &x509.Certificate{
		Subject: pkix.Name{CommonName: "waystation"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	})
	return a
}

func (a *testCA) file(name string) string { return filepath.Join(a.dir, name) }

// sign writes name.pem and name.key.
func (a *testCA) sign(name string, c *x509.Certificate) (*x509.Certificate, *ecdsa.PrivateKey) {
	a.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	testkit.NoError(a.t, err)
	c.SerialNumber, c.NotBefore = big.NewInt(1), time.Now().Add(-48*time.Hour)
	if c.NotAfter.IsZero() {
		c.NotAfter = time.Now().Add(48 * time.Hour)
	}
	parent, signer := a.cert, a.key
	if parent == nil {
		parent, signer = c, key
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, &key.PublicKey, signer)
	testkit.NoError(a.t, err)
	secret, err := x509.MarshalECPrivateKey(key)
	testkit.NoError(a.t, err)
	for suffix, block := range map[string]*pem.Block{
		".pem": {Type: "CERTIFICATE", Bytes: der}, ".key": {Type: "EC PRIVATE KEY", Bytes: secret},
	} {
		testkit.NoError(a.t, os.WriteFile(a.file(name+suffix), pem.EncodeToMemory(block), 0o600))
	}
	cert, err := x509.ParseCertificate(der)
	testkit.NoError(a.t, err)
	return cert, key
}

// node issues a certificate as operations.md does, modified by change, and returns the flags of a
// node that uses it.
func (a *testCA) node(name string, change func(*x509.Certificate)) []string {
	a.t.Helper()
	c := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	if change != nil {
		change(c)
	}
	a.sign(name, c)
	return a.flags(name)
}

func (a *testCA) flags(name string) []string {
	return []string{"--peer-cert", a.file(name + ".pem"), "--peer-key", a.file(name + ".key"), "--peer-ca", a.file("ca.pem")}
}

// secured has a node of this process use what node returned.
func secured(flags []string) func(*config.Config) {
	return func(c *config.Config) { c.PeerCert, c.PeerKey, c.PeerCA = flags[1], flags[3], flags[5] }
}

// Nodes with certificates from one CA form a cluster. A node with no certificate or another CA's is
// refused, and says what to change.
func TestMutualTLSBetweenNodes(t *testing.T) {
	t.Parallel()
	ca, other := newAuthority(t), newAuthority(t)
	first := start(t, dataDir(t), secured(ca.node("first", nil)))
	second := start(t, dataDir(t), joining(first, "second"), secured(ca.node("second", nil)))
	third := start(t, dataDir(t), joining(first, "third"), secured(ca.node("third", nil)))
	third.awaitCopies(3)
	for i, n := range []*node{first, second, third} {
		if r := n.publish("acme/api", "x"); r.Sequence != string(rune('1'+i)) { // two of them pass it on
			t.Errorf("receipt %+v", r)
		}
	}
	plain := start(t, dataDir(t))
	// It trusts the others' certificates, but they do not trust its own.
	unknown := other.node("unknown", nil)
	both := filepath.Join(t.TempDir(), "both.pem")
	testkit.NoError(t, os.WriteFile(both, []byte(fileText(t, ca.file("ca.pem"))+fileText(t, other.file("ca.pem"))), 0o600))
	var tries sync.WaitGroup // the cases run concurrently, because each waits for several seconds
	for name, x := range map[string]struct {
		seed        *node
		flags, want []string
	}{
		"without a certificate":     {first, nil, []string{"--peer-cert", first.Addresses.Peer, "this one has none"}},
		"another CA":                {first, other.node("x", nil), []string{"--peer-ca", first.Addresses.Peer, "is not signed by this node's"}},
		"a certificate of another":  {first, append(unknown[:4:4], "--peer-ca", both), []string{"--peer-cert", first.Addresses.Peer, "refuses"}},
		"a cluster that knows none": {plain, ca.node("y", nil), []string{"--peer-cert", plain.Addresses.Peer, "does not use TLS"}},
	} {
		tries.Go(func() {
			t.Run(name, func(t *testing.T) {
				says(t, refusal(t, append([]string{"--join", x.seed.Addresses.Gossip, "--name", "stranger"}, x.flags...)...), x.want...)
			})
		})
	}
	tries.Wait()
	if n := len(second.describe().GetNodes()); n != 3 {
		t.Errorf("%d nodes", n)
	}
}

// An unusable certificate fails the start, with the specific reason.
func TestCertificateThatNobodyWouldTake(t *testing.T) {
	t.Parallel()
	ca, other := newAuthority(t), newAuthority(t)
	for name, x := range map[string]struct {
		change func(*x509.Certificate)
		ca     *testCA
		want   []string
	}{
		"another host":  {func(c *x509.Certificate) { c.IPAddresses = []net.IP{net.IPv4(10, 0, 0, 8)} }, ca, []string{"10.0.0.8", "not for 127.0.0.1", "--advertise"}},
		"only a server": {func(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[:1] }, ca, []string{"lacks clientAuth"}},
		"out of date":   {func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Hour) }, ca, []string{"is valid from", "clock"}},
		"another CA":    {nil, other, []string{"not signed by --peer-ca"}},
	} {
		flags := ca.node("node", x.change)
		flags[5] = x.ca.file("ca.pem")
		t.Run(name, func(t *testing.T) {
			says(t, refusal(t, append(flags, "--join", "none")...), append(x.want, "--peer-cert "+flags[1])...)
		})
	}
}
