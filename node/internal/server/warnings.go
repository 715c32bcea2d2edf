package server

import (
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/waystation/waystation/actors/census"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/admin/overview"
	"github.com/waystation/waystation/node/internal/httpapi"
)

// usage returns how many of its connections each port uses.
func (p *ports) usage() (list []census.Usage) {
	for name, l := range map[string]net.Listener{"grpc": p.grpc, "http": p.http, "peer": p.peer} {
		c, ok := l.(*limitListener)
		if !ok {
			continue
		}
		list = append(list, census.Usage{Limit: name + "_connections", Wide: true, Used: uint64(c.open.Load()), Most: uint64(c.limit)})
		if name != "peer" {
			c.waitMu.Lock()
			list = append(list, census.Usage{Limit: name + "_waits", Wide: true, Used: uint64(c.waiting), Most: uint64(c.waitLimit())})
			c.waitMu.Unlock()
		}
	}
	return list
}

// firstClientExpiry returns when the first of the clients' certificates expires, or the zero time if none is known.
func (s *security) firstClientExpiry() (first time.Time) {
	for _, end := range s.clientCerts.Expiries() {
		if first.IsZero() || end.Before(first) {
			first = end
		}
	}
	return first
}

func (s *security) clientCertFindings() (list []*waystationv1.Finding) {
	for name, end := range s.clientCerts.Expiries() {
		if time.Until(end) < certificateNotice {
			f := certificateFinding(fmt.Sprintf("the client %q", strings.ToValidUTF8(name, "?")), end)
			f.Remedy = "Renew the certificate with `cert client NAME --replace`, copy it to the client, and let the client connect again."
			list = append(list, f)
		}
	}
	return list
}

// certificateFinding reports a certificate that expires soon, or has expired.
func certificateFinding(owner string, end time.Time) *waystationv1.Finding {
	at := end.UTC().Format("2006-01-02 15:04 MST")
	if time.Now().Before(end) {
		return overview.NewFinding(overview.CertificateExpiring, fmt.Sprintf("the certificate of %s is valid until %s", owner, at), "")
	}
	f := overview.NewFinding(overview.CertificateExpiring, fmt.Sprintf("the certificate of %s expired at %s", owner, at), "")
	f.Title = "A certificate has expired"
	return f
}

// metricsTargets lists the members in this node's own copy of meta, so it needs no majority.
func (in *instance) metricsTargets() (list []httpapi.MetricsTarget) {
	v := in.security.host.View()
	if v == nil {
		return nil
	}
	for _, n := range v.Members() {
		if n.Addresses.HTTP != "" {
			list = append(list, httpapi.MetricsTarget{Node: n.Name, Zone: n.Zone, Address: n.Addresses.HTTP})
		}
	}
	return list
}
