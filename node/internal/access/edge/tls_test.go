package edge

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
)

// onePipe is a listener whose Accept returns one end of a pipe. It counts the writes to that end.
type onePipe struct {
	net.Listener
	conn *countedWrites
}

func (l onePipe) Accept() (net.Conn, error) { return l.conn, nil }

type countedWrites struct {
	net.Conn
	writes int
}

func (c *countedWrites) Write(b []byte) (int, error) {
	c.writes++
	return c.Conn.Write(b)
}

// connectTLS returns both ends of a connection after its handshake. Each has shown a certificate that is
// valid for an hour.
func connectTLS(t *testing.T) (*Conn, *tls.Conn) {
	t.Helper()
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{DNSNames: []string{"node"}, NotBefore: time.Now(), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	testkit.NoError(t, err)
	leaf, _ := x509.ParseCertificate(der)
	files := &TLSFiles{Certificate: tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, ClientCAs: x509.NewCertPool()}
	files.ClientCAs.AddCert(leaf)
	near, far := net.Pipe()
	cfg := Config{TLS: func() *TLSFiles { return files }, Protocol: "h2", Strangers: NewStrangers(func(netip.Addr) bool { return false })}
	accepted, _ := NewListener(onePipe{conn: &countedWrites{Conn: near}}, cfg).Accept()
	t.Cleanup(func() { accepted.Close() })
	client := tls.Client(far, &tls.Config{MinVersion: tls.VersionTLS13, ServerName: "node", RootCAs: files.ClientCAs, Certificates: []tls.Certificate{files.Certificate}})
	go client.Write([]byte{1})
	testkit.NoError(t, testkit.ErrorOf(accepted.Read(make([]byte, 1))))
	return Of(accepted.LocalAddr()), client
}

func TestClientCertificateExpiresOnAnOpenConnection(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		c, client := connectTLS(t)
		testkit.NoError(t, c.Fault(true))
		start := time.Now()
		if _, err := client.Read(make([]byte, 1)); err == nil || time.Since(start) != time.Hour {
			t.Errorf("the client is made to reconnect after %v: %v", time.Since(start), err)
		}
		<-time.After(time.Second)
		if err := c.Fault(true); err == nil || !strings.Contains(err.Error(), "expired at") {
			t.Error(err)
		}
		if err := c.Fault(false); err != nil {
			t.Errorf("a webhook needs no certificate: %v", err)
		}
	})
}

func TestTLSRecordsShareASystemCall(t *testing.T) {
	c, client := connectTLS(t)
	below, _ := c.Unwrap().(*countedWrites)
	sent, received := make([]byte, 2*batchBytes+1), make(chan []byte)
	rand.Read(sent)
	go func() {
		all, _ := io.ReadAll(client)
		received <- all
	}()
	below.writes = 0
	if n, err := c.Write(sent); n != len(sent) || err != nil || below.writes != 3 {
		t.Errorf("%d bytes in %d writes: %v", n, below.writes, err)
	}
	c.Close()
	if !bytes.Equal(<-received, sent) {
		t.Error("other bytes have arrived")
	}
	if _, err := c.Write(sent); err == nil {
		t.Error("a write to a closed connection has succeeded")
	}
}

func TestOldSuitesAndVersionsNeedASetting(t *testing.T) {
	public, private, _ := ed25519.GenerateKey(nil)
	der := testkit.Must(x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private))
	connects := func(files TLSFiles, version uint16, suites ...uint16) bool {
		files.Certificate = tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}
		near, far := net.Pipe()
		cfg := Config{TLS: func() *TLSFiles { return &files }, Strangers: NewStrangers(func(netip.Addr) bool { return false })}
		accepted, _ := NewListener(onePipe{conn: &countedWrites{Conn: near}}, cfg).Accept()
		defer accepted.Close()
		defer far.Close()
		go accepted.Read(make([]byte, 1))
		return tls.Client(far, &tls.Config{InsecureSkipVerify: true, MaxVersion: version, CipherSuites: suites}).Handshake() == nil //nolint:gosec // an old client
	}
	const cbc, gcm = tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA, tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256
	testkit.Prints(t, "by default", "true false", connects(TLSFiles{}, tls.VersionTLS12, gcm), connects(TLSFiles{}, tls.VersionTLS12, cbc))
	testkit.Equal(t, "with legacy suites", connects(TLSFiles{LegacySuites: true}, tls.VersionTLS12, cbc), true)
	testkit.Prints(t, "only 1.3", "false true", connects(TLSFiles{OnlyTLS13: true}, tls.VersionTLS12, gcm), connects(TLSFiles{OnlyTLS13: true}, tls.VersionTLS13))
}
