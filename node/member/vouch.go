package member

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
)

// A node id is no secret: whoever is in the cluster knows all of them. With TLS
// between the nodes one is believed only together with a certificate for the host
// at which meta knows the node, which is what the others dial it under anyway. So a
// machine with a certificate of the cluster's, for itself, cannot be another one. A
// node that moves to another host shows a certificate for both (ADR 0017).

// errWrongCertificate says that a certificate is not for the host of the node that its
// owner claims to be.
var errWrongCertificate = errors.New("the certificate is for another host")

// hostOf is the host at which meta knows a node; "" if it does not know it.
func (m *Member) hostOf(id identity.NodeID) string {
	if p := m.parts.Load(); p != nil {
		if n, ok := p.Meta.View().Node(id); ok {
			return withoutPort(n.Addresses.Peer)
		}
	}
	return ""
}

// withoutPort is an address without its port.
func withoutPort(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	return host
}

// verifyNode says what speaks against it that who shows a certificate is a node: that
// meta knows the node at a host which the certificate is not for. Without TLS, and of
// a node that meta does not know, nothing is known.
func (m *Member) verifyNode(cert *x509.Certificate, id identity.NodeID) error {
	host := m.hostOf(id)
	if m.cfg.TLS == nil || host == "" {
		return nil
	}
	return verifyHost(cert, host, id)
}

// verifyHost says whether a certificate is for a host.
func verifyHost(cert *x509.Certificate, host string, id identity.NodeID) error {
	if cert == nil {
		return fmt.Errorf("%w: node %s is at %s, and there is none", errWrongCertificate, id, host)
	}
	if err := cert.VerifyHostname(host); err != nil {
		return fmt.Errorf("%w: node %s is at %s: if it moved, give it one for both hosts until it has started once: %w", errWrongCertificate, id, host, err)
	}
	return nil
}

// verifyNodeRecord judges a command of another node's that says where a node is. itself
// says that it comes from that node.
func (m *Member) verifyNodeRecord(cert *x509.Certificate, n meta.Node, fromSelf bool) error {
	host := withoutPort(n.Addresses.Peer)
	switch was := m.hostOf(n.ID); {
	case m.cfg.TLS == nil:
		return nil
	case fromSelf:
		if err := m.verifyNode(cert, n.ID); err != nil {
			return err
		}
		return verifyHost(cert, host, n.ID)
	case was != "" && was != host:
		return fmt.Errorf("%w: node %s is at %s, and another one says that it is at %s", errWrongCertificate, n.ID, was, host)
	}
	return nil
}

// peerCertificate is the certificate that a connection's other side has shown and proven to
// be its own; nil without TLS.
func peerCertificate(s *tls.ConnectionState) *x509.Certificate {
	if s == nil || len(s.PeerCertificates) == 0 {
		return nil
	}
	return s.PeerCertificates[0]
}

// callerCertificate is the certificate of who called.
func callerCertificate(ctx context.Context) *x509.Certificate {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return nil
	}
	if s, ok := p.AuthInfo.(peerAuthInfo); ok {
		return s.leaf
	}
	return nil
}

// peerAuthInfo is what a connection says of its other side.
type peerAuthInfo struct {
	credentials.CommonAuthInfo
	leaf *x509.Certificate
}

// AuthType implements credentials.AuthInfo.
func (peerAuthInfo) AuthType() string { return "shown" }

// passthroughCredentials has calls know who makes them: the transport has shaken hands already.
type passthroughCredentials struct{}

// ServerHandshake implements credentials.TransportCredentials.
func (passthroughCredentials) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	s := peerAuthInfo{CommonAuthInfo: credentials.CommonAuthInfo{SecurityLevel: credentials.NoSecurity}}
	if t, ok := c.(interface{ ConnectionState() tls.ConnectionState }); ok {
		state := t.ConnectionState()
		if s.leaf = peerCertificate(&state); s.leaf != nil {
			s.SecurityLevel = credentials.PrivacyAndIntegrity
		}
	}
	return c, s, nil
}

// ClientHandshake implements credentials.TransportCredentials; nobody dials with it.
func (passthroughCredentials) ClientHandshake(context.Context, string, net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errors.New("for servers only")
}

// Info implements credentials.TransportCredentials.
func (passthroughCredentials) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "shown"}
}

// Clone implements credentials.TransportCredentials.
func (passthroughCredentials) Clone() credentials.TransportCredentials {
	return passthroughCredentials{}
}

// OverrideServerName implements credentials.TransportCredentials.
func (passthroughCredentials) OverrideServerName(string) error { return nil }
