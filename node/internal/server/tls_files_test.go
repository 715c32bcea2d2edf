package server_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/member/peers"
)

// trusting returns a TLS configuration that trusts a, and shows the certificate name of holder.
func (a *testCA) trusting(holder *testCA, name string) *tls.Config {
	a.t.Helper()
	c, err := client.LoadTLS(a.file("ca.pem"), holder.file(name+".pem"), holder.file(name+".key"))
	testkit.NoError(a.t, err)
	return c
}

// copyTo overwrites files of another CA's folder.
func (a *testCA) copyTo(other *testCA, names ...string) {
	a.t.Helper()
	for _, name := range names {
		testkit.NoError(a.t, os.WriteFile(other.file(name), []byte(fileText(a.t, a.file(name))), 0o600))
	}
}

// httpsAnswer returns the status and the body of a request on a new connection, or its error.
func httpsAnswer(n *node, c *tls.Config) string { return httpsGet(n, c, "/v1/groups") }

func httpsGet(n *node, c *tls.Config, path string) string {
	asking := http.Client{Transport: &http.Transport{TLSClientConfig: c, DisableKeepAlives: true}}
	resp, err := asking.Get("https://" + n.Addresses.HTTP + path)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return resp.Status + " " + string(body)
}

// peerPortAdmits reports whether a call to the peer port arrives.
func peerPortAdmits(n *node, pool *peers.Pool) bool {
	n.t.Helper()
	defer pool.Close()
	conn, err := pool.Conn("", n.Addresses.Peer)
	testkit.NoError(n.t, err)
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Minute)
	defer cancel()
	return status.Code(conn.Invoke(ctx, "/no.such/Method", &emptypb.Empty{}, &emptypb.Empty{})) == codes.Unimplemented
}

func onlyForClients(c *x509.Certificate) {
	c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
}

// The nodes and the clients both get a new CA while the node runs.
func TestAllTLSFilesAreReadAgain(t *testing.T) {
	t.Parallel()
	nodes, clients, nextNodes, nextClients := newAuthority(t), newAuthority(t), newAuthority(t), newAuthority(t)
	flags := nodes.node("n", nil)
	nextNodes.node("n", nil)
	nodes.node("old", nil)
	clients.node("ci", onlyForClients)
	nextClients.node("ci", onlyForClients)
	n := start(t, dataDir(t), secured(flags), func(c *config.Config) {
		c.Security = config.Security{TLSCert: c.PeerCert, TLSKey: c.PeerKey, TLSClientCA: clients.file("ca.pem")}
	})
	answers := func(c *tls.Config, want string) {
		t.Helper()
		await(t, want, func() bool { return strings.Contains(httpsAnswer(n, c), want) })
	}
	before, asPeer := nodes.trusting(clients, "ci"), nodes.trusting(nodes, "old")
	answers(before, "200 OK")
	answers(nodes.trusting(nextClients, "ci"), "not signed by this node's --tls-client-ca")
	await(t, "a call as a node", func() bool { return peerPortAdmits(n, peers.NewPool(asPeer, nil)) })

	// This pool stands for another node, whose files change too.
	changing := asPeer.Clone()
	changing.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return nextNodes.trusting(nextNodes, "n"), nil }
	nextNodes.copyTo(nodes, "ca.pem", "n.pem", "n.key")
	nextClients.copyTo(clients, "ca.pem")
	answers(nextNodes.trusting(nextClients, "ci"), "200 OK")
	answers(before, "certificate signed by unknown authority")
	answers(nextNodes.trusting(clients, "ci"), "not signed by this node's --tls-client-ca")
	await(t, "a call with the new CA", func() bool { return peerPortAdmits(n, peers.NewPool(changing, nil)) })
	if peerPortAdmits(n, peers.NewPool(nextNodes.trusting(nodes, "old"), nil)) {
		t.Error("the peer port admits a certificate of the old CA")
	}

	// Neither a broken file nor the clients' CA as --peer-ca is used.
	nextNodes.node("n", nil)
	nextNodes.copyTo(nodes, "n.key")
	nextClients.copyTo(nodes, "ca.pem")
	await(t, "a word about both", func() bool {
		return strings.Contains(n.said.String(), "private key does not match") && strings.Contains(n.said.String(), "is the CA of --peer-ca")
	})
	answers(nextNodes.trusting(nextClients, "ci"), "200 OK")
}

func TestPeerPortRefusesAClientCertificate(t *testing.T) {
	t.Parallel()
	nodes, clients := newAuthority(t), newAuthority(t)
	n := start(t, dataDir(t), secured(nodes.node("n", nil)), func(c *config.Config) {
		c.Security = config.Security{TLSCert: c.PeerCert, TLSKey: c.PeerKey, TLSClientCA: clients.file("ca.pem")}
	})
	await(t, "a call as a node", func() bool { return peerPortAdmits(n, peers.NewPool(nodes.trusting(nodes, "n"), nil)) })
	for name, signer := range map[string]*testCA{"the clients' CA": clients, "the nodes' CA": nodes} {
		if signer.node("ci", onlyForClients); peerPortAdmits(n, peers.NewPool(nodes.trusting(signer, "ci"), nil)) {
			t.Errorf("admitted with a client certificate of %s", name)
		}
	}
}

func TestUnusableTLSForClientsFailsTheStart(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t)
	ca.node("expired", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Hour) })
	ca.node("hostless", func(c *x509.Certificate) { c.IPAddresses = nil })
	ca.node("below", func(c *x509.Certificate) { c.IsCA, c.BasicConstraintsValid = true, true })
	peer := ca.node("n", nil)
	for _, x := range []struct{ cert, key, clientCA, want string }{
		{"expired.pem", "expired.key", "", "is valid from"},
		{"hostless.pem", "hostless.key", "", "names no host"},
		{"n.pem", "expired.key", "", "want a certificate and its key"},
		{"n.pem", "n.key", "n.key", "no certificate in it"},
		{"n.pem", "n.key", "ca.pem", "is the CA of --peer-ca"},
		{"n.pem", "n.key", "below.pem", "or is signed by it"},
	} {
		flags, blamed := append([]string{"--join", "none", "--tls-cert", ca.file(x.cert), "--tls-key", ca.file(x.key)}, peer...), "--tls-cert "
		if x.clientCA != "" {
			flags, blamed = append(flags, "--tls-client-ca", ca.file(x.clientCA)), "--tls-client-ca "
		}
		says(t, refusal(t, flags...), blamed, x.want)
	}
}

// below returns an intermediate CA that this CA has signed. The new CA uses the same folder, and expires at the given time.
func (a *testCA) below(name string, end time.Time) *testCA {
	b := &testCA{t: a.t, dir: a.dir}
	b.cert, b.key = a.sign(name, &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: end, IsCA: true, BasicConstraintsValid: true})
	return b
}

// join concatenates the named files, and puts a byte order mark before each of them. It writes the result to the last file.
func (a *testCA) join(names ...string) {
	var all []byte
	for _, name := range names {
		data, _ := os.ReadFile(a.file(name))
		all = append(append(all, "\ufeff"...), data...)
	}
	testkit.NoError(a.t, os.WriteFile(a.file(names[len(names)-1]), all, 0o600))
}

func TestExpiryMetricCoversIntermediatesAndAuthorities(t *testing.T) {
	t.Parallel()
	nodes, clients := newAuthority(t), newAuthority(t)
	middle := nodes.below("middle", time.Now().Add(time.Hour))
	flags := middle.node("n", nil)
	nodes.join("middle.pem", "n.pem")
	clients.node("ci", onlyForClients)
	n := start(t, dataDir(t), secured(flags), func(c *config.Config) {
		c.Security = config.Security{TLSCert: c.PeerCert, TLSKey: c.PeerKey, TLSClientCA: clients.file("ca.pem")}
	})
	for flag, ca := range map[string]*testCA{"tls-cert": middle, "peer-cert": middle, "peer-ca": nodes, "tls-client-ca": clients} {
		line := fmt.Sprintf("waystation_server_certificate_expiry_timestamp_seconds{flag=%q} %v\n", flag, float64(ca.cert.NotAfter.Unix()))
		await(t, line, func() bool { return strings.Contains(httpsGet(n, nodes.trusting(clients, "ci"), "/metrics"), line) })
	}
}

func TestExpiredIntermediateIsNamed(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t)
	flags := ca.below("middle", time.Now().Add(-time.Hour)).node("n", nil)
	ca.join("middle.pem", "n.pem")
	says(t, refusal(t, append(flags, "--join", "none")...), "--peer-cert ", `depends on the CA "CN=middle"`)
}

func TestFindingSaysThatACertificateHasExpired(t *testing.T) {
	t.Parallel()
	nodes, clients := newAuthority(t), newAuthority(t)
	clients.node("ci", onlyForClients)
	clients.below("old", time.Now().Add(-time.Hour))
	clients.join("ca.pem", "old.pem")
	n := start(t, dataDir(t), secured(nodes.node("n", nil)), func(c *config.Config) {
		c.Security = config.Security{TLSCert: c.PeerCert, TLSKey: c.PeerKey, TLSClientCA: clients.file("old.pem")}
	})
	var got string
	await(t, "the finding", func() bool {
		got = httpsGet(n, nodes.trusting(clients, "ci"), "/v1/findings")
		return strings.Contains(got, "--tls-client-ca")
	})
	says(t, errors.New(got), "A certificate has expired", "--tls-client-ca expired at", "A certificate expires soon", "--tls-cert is valid until")
}
