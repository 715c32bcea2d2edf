package member

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"testing"

	"google.golang.org/grpc/credentials"
	grpcpeer "google.golang.org/grpc/peer"
)

// securedConn is a connection after its TLS handshake.
type securedConn struct {
	net.Conn
	chain []*x509.Certificate
}

func (c *securedConn) ConnectionState() tls.ConnectionState {
	return tls.ConnectionState{PeerCertificates: c.chain}
}

func TestCallsSeeTheCertificateOfTheirConnection(t *testing.T) {
	leaf, creds := &x509.Certificate{DNSNames: []string{"leaf"}}, passthroughCredentials{}.Clone()
	for conn, want := range map[net.Conn]*x509.Certificate{&securedConn{chain: []*x509.Certificate{leaf, {}}}: leaf, &securedConn{}: nil, &net.TCPConn{}: nil} {
		same, info, err := creds.ServerHandshake(conn)
		must(t, err)
		secured := credentials.CheckSecurityLevel(info, credentials.PrivacyAndIntegrity) == nil
		equal(t, "connection, certificate, secured", []any{same == conn, callerCertificate(grpcpeer.NewContext(t.Context(), &grpcpeer.Peer{AuthInfo: info})), secured}, []any{true, want, want != nil})
		equal(t, "type", info.AuthType(), creds.Info().SecurityProtocol)
	}
	equal(t, "a call of another server", callerCertificate(grpcpeer.NewContext(t.Context(), &grpcpeer.Peer{})), nil)
	_, _, err := creds.ClientHandshake(t.Context(), "", nil)
	equal(t, "a client cannot use them", err != nil, true)
	equal(t, "hosts", []string{withoutPort("a"), withoutPort("[::1]:2")}, []string{"a", "::1"})
}
