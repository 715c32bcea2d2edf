package cli

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/certs"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/node/config"
)

// certFolder is a folder that the cert commands have filled: with the CAs, the node n1 and the client ci.
type certFolder string

func newCertFolder(t *testing.T) certFolder {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "certs")
	for _, args := range [][]string{{"cert", "ca"}, {"cert", "node", "n1"}, {"cert", "client", "ci", "--expires", "90d"}} {
		cli(t, "", append(args, "--dir", dir)...).says(t, exitOK, "-key.pem")
	}
	return certFolder(dir)
}

func (f certFolder) pem(name string) string { return filepath.Join(string(f), name+".pem") }

// tlsNode is a running node with the variables with which a command reaches it.
type tlsNode struct {
	local.Addresses
	t   *testing.T
	env map[string]string
}

// startTLSNode runs a node with the certificate n1, or without TLS if f is empty.
func startTLSNode(t *testing.T, f certFolder, change func(*config.Security)) *tlsNode {
	t.Helper()
	cfg := testConfig(t)
	cfg.Partitions = 1
	env := map[string]string{}
	if f != "" {
		cfg.Security.TLSCert, cfg.Security.TLSKey, env[option.TLSCAVariable] = f.pem("n1"), f.pem("n1-key"), f.pem(certs.NodeCA)
	}
	if change != nil {
		change(&cfg.Security)
	}
	e, _ := serve(t, cfg)
	env[option.AddrVariable] = e.Addresses.GRPC
	return &tlsNode{e.Addresses, t, env}
}

// with returns the node with other variables, given as names and values.
func (n *tlsNode) with(variables ...string) *tlsNode {
	other := &tlsNode{n.Addresses, n.t, maps.Clone(n.env)}
	for i := 0; i < len(variables); i += 2 {
		other.env[variables[i]] = variables[i+1]
	}
	return other
}

// run runs a command, and repeats it as the error advises while the node is not ready for it.
func (n *tlsNode) run(stdin string, args ...string) (r commandResult) {
	n.t.Helper()
	until(n.t, strings.Join(args, " "), func() bool {
		r = cliEnv(n.t, stdin, n.env, args...)
		return r.code == exitOK || r.code != exitUnreachable && !strings.Contains(r.err, "send again")
	})
	return r
}

// tlsGet returns the status and the body of a GET.
func tlsGet(t *testing.T, url string, config *tls.Config, header http.Header) (status int, body string) {
	t.Helper()
	asking := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
	until(t, url, func() bool {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		maps.Copy(req.Header, header)
		resp, err := asking.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		data, _ := io.ReadAll(resp.Body)
		status, body = resp.StatusCode, string(data)
		return status != http.StatusServiceUnavailable
	})
	return status, body
}

func mustLoadTLS(t *testing.T, ca, cert, key string) *tls.Config {
	t.Helper()
	c, err := client.LoadTLS(ca, cert, key)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// goClientSays checks that a call of the Go client fails with these words, or succeeds if there are none.
func goClientSays(t *testing.T, addr string, opts []client.Option, words ...string) {
	t.Helper()
	c, err := client.Dial(t.Context(), addr, opts...)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	limit := 50 * time.Millisecond // the client retries a failed handshake for as long as it may
	until(t, "the Go client to say "+cmp.Or(strings.Join(words, ", "), "nothing"), func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		limit = min(2*limit, 10*time.Second)
		_, err := c.Groups(ctx)
		for _, w := range words {
			if err == nil || !strings.Contains(err.Error(), w) {
				t.Logf("the Go client: %v", err)
				return false
			}
		}
		return len(words) > 0 || err == nil
	})
}

func TestTLSOnBothPorts(t *testing.T) {
	isolate(t)
	f := newCertFolder(t)
	n, trusting := startTLSNode(t, f, nil), mustLoadTLS(t, f.pem(certs.NodeCA), "", "")
	for _, addr := range []string{n.GRPC, n.HTTP, "https://" + n.HTTP} {
		n.run("over TLS", "send", "--repo", "a", "--addr", addr).says(t, exitOK)
	}
	large := strings.Repeat("0123456789", 100_000) // many TLS records, and several batches of them
	n.run(large, "send", "--repo", "large").says(t, exitOK)
	if status, body := tlsGet(t, "https://"+n.HTTP+"/v1/repos/large/packets?limit=1", trusting, nil); status != http.StatusOK || len(body) < len(large) {
		t.Errorf("status %d: %d bytes: %.200s", status, len(body), body)
	}
	n.with(option.AddrVariable, "").run("", "tail", "a").says(t, exitOK, "over TLS") // it finds the node on this machine
	goClientSays(t, n.GRPC, []client.Option{client.WithTLS(trusting)})
	goClientSays(t, n.HTTP, []client.Option{client.WithTLS(trusting)}, "its gRPC port")
}

func TestTLSMismatchNamesTheCause(t *testing.T) {
	t.Parallel()
	f := newCertFolder(t)
	secure, plain := startTLSNode(t, f, nil), startTLSNode(t, "", nil)
	for _, command := range [][]string{{"status"}, {"send", "--repo", "a"}} {
		for _, addr := range []string{secure.GRPC, secure.HTTP} {
			plain.with(option.AddrVariable, addr).run("x", command...).says(t, exitFailure, "this port requires TLS", "--tls-ca")
		}
		for _, addr := range []string{plain.GRPC, plain.HTTP} {
			secure.with(option.AddrVariable, addr).run("x", command...).says(t, exitFailure, addr, "this port has no TLS", "--tls=false")
		}
	}
	plain.run("", "status", "--addr", "https://"+plain.HTTP).says(t, exitFailure, "this port has no TLS")
	secure.run("", "status", "--addr", plain.GRPC, "--tls=false").says(t, exitOK)
	if status, body := tlsGet(t, "http://"+secure.HTTP+"/v1/groups", nil, nil); status != http.StatusUnauthorized || !strings.Contains(body, "requires TLS: use https://") {
		t.Errorf("status %d: %s", status, body)
	}
	goClientSays(t, secure.GRPC, nil, "this port requires TLS")
	for _, addr := range []string{plain.GRPC, plain.HTTP} {
		goClientSays(t, addr, []client.Option{client.WithTLS(nil)}, "this port has no TLS", "WithoutTLS")
	}
}

// serveCertificate returns the address of a TLS server with a certificate of the nodes' CA, after change. A
// node would not start with some of them.
func serveCertificate(t *testing.T, f certFolder, selfSigned bool, change func(*x509.Certificate)) string {
	t.Helper()
	ca, err := tls.LoadX509KeyPair(f.pem(certs.NodeCA), f.pem(certs.NodeCA+"-key"))
	if err != nil {
		t.Fatal(err)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{
		Subject: pkix.Name{CommonName: "node"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	if change(c); selfSigned {
		ca.Leaf, ca.PrivateKey = c, key
	}
	der, err := x509.CreateCertificate(rand.Reader, c, ca.Leaf, key.Public(), ca.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a request has arrived") }))
	s.EnableHTTP2, s.Config.ErrorLog = true, log.New(io.Discard, "", 0)
	s.TLS = &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
	s.StartTLS()
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

func TestBadNodeCertificateNamesTheCause(t *testing.T) {
	f := newCertFolder(t)
	for want, change := range map[string]func(*x509.Certificate){
		"has expired":          func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) },
		"is not valid yet":     func(c *x509.Certificate) { c.NotBefore = time.Now().Add(30 * time.Minute) },
		"is self-signed":       func(*x509.Certificate) {},
		"is for another host":  func(c *x509.Certificate) { c.IPAddresses[0] = net.IPv4(127, 0, 0, 2) },
		"a name that it lists": func(c *x509.Certificate) { c.IPAddresses, c.DNSNames = nil, []string{"node1.example"} },
	} {
		addr := serveCertificate(t, f, want == "is self-signed", change)
		n := tlsNode{t: t, env: map[string]string{option.AddrVariable: addr}}
		n.run("", "status", "--tls-ca", f.pem(certs.NodeCA)).says(t, exitFailure, addr, "the node's certificate", want)
		goClientSays(t, addr, []client.Option{client.WithTLS(mustLoadTLS(t, f.pem(certs.NodeCA), "", ""))}, "the node's certificate", want)
	}
}

func TestBadClientCertificateNamesTheCause(t *testing.T) {
	t.Parallel()
	f, foreign := newCertFolder(t), newCertFolder(t)
	if _, err := (certs.Folder{Path: string(f)}).CreateClient("old", -time.Minute); err != nil {
		t.Fatal(err)
	}
	n := startTLSNode(t, f, func(s *config.Security) { s.TLSClientCA = f.pem(certs.ClientCA) })
	for _, x := range []struct {
		cert string
		want []string
	}{
		{f.pem("ci"), nil},
		{"", []string{"requires a client certificate"}},
		{f.pem("old"), []string{"the client certificate expired at"}},
		{f.pem(certs.NodeCA), []string{"the client certificate is self-signed"}},
		{f.pem("n1"), []string{"not signed by this node's --tls-client-ca"}},
		{foreign.pem("ci"), []string{"not signed by this node's --tls-client-ca"}},
	} {
		key := strings.Replace(x.cert, ".pem", "-key.pem", 1)
		for _, addr := range []string{n.GRPC, n.HTTP} {
			n.with(option.TLSClientCertVariable, x.cert, option.TLSClientKeyVariable, key).run("", "status", "--addr", addr).says(t, len(x.want)*exitFailure, x.want...)
		}
		goClientSays(t, n.GRPC, []client.Option{client.WithTLS(mustLoadTLS(t, f.pem(certs.NodeCA), x.cert, key))}, x.want...)
	}
}

func TestHealthNeedsNeitherKeyNorCertificate(t *testing.T) {
	t.Parallel()
	f := newCertFolder(t)
	n := startTLSNode(t, f, func(s *config.Security) { s.TLSClientCA, s.RequireKeys = f.pem(certs.ClientCA), true })
	for _, scheme := range []string{"http://", "https://"} {
		for path, want := range map[string]int{"/healthz": 200, "/readyz": 200, "/metrics": 401, "/v1/cluster": 401} {
			if status, body := tlsGet(t, scheme+n.HTTP+path, mustLoadTLS(t, f.pem(certs.NodeCA), "", ""), nil); status != want {
				t.Errorf("%s%s: status %d: %s", scheme, path, status, body)
			}
		}
	}
}

func TestTLSOptionalAdmitsBoth(t *testing.T) {
	t.Parallel()
	n := startTLSNode(t, newCertFolder(t), func(s *config.Security) { s.TLSOptional = true })
	for _, addr := range []string{n.GRPC, n.HTTP} {
		n.run("x", "send", "--repo", "a", "--addr", addr, "--tls").says(t, exitOK)
		n.run("x", "send", "--repo", "a", "--addr", addr, "--tls=false").says(t, exitOK)
	}
}

func TestMistakesWithCertificatesAndTLSFlags(t *testing.T) {
	f := newCertFolder(t)
	dir, addr := "--dir="+string(f), "--addr="+unusedAddr(t)
	cli(t, "", "cert", "ca", dir).says(t, exitFailure, "exists", "another --dir")
	cli(t, "", "cert", "node", "n1", dir).says(t, exitFailure, "--replace")
	cli(t, "", "cert", "node", "n1", dir, "--replace", "--output", "json").says(t, exitOK, `{"files":[`)
	cli(t, "", "cert", "client", "ci", "--dir", t.TempDir()).says(t, exitFailure, "run `cert ca` first")
	for want, args := range map[string][]string{
		"without a port":     {"cert", "node", "n2", dir, "--hosts", "node2:7400"},
		"want one name":      {"cert", "client", dir},
		"1m to 30 years":     {"cert", "client", "x", dir, "--expires", "0s"},
		"needs both":         {"status", addr, "--tls-client-cert", f.pem("ci")},
		"and its key":        {"status", addr, "--tls-client-cert", f.pem("ci"), "--tls-client-key", f.pem("n1-key")},
		"has no certificate": {"status", addr, "--tls-ca", f.pem("ci-key")},
		"has no value":       {"status", addr, "--tls-ca="},
		"TLS is turned off":  {"status", "--tls=false", strings.Replace(addr, "=", "=https://", 1)},
	} {
		cli(t, "", args...).says(t, exitUsage, want)
	}
}
