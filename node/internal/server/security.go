package server

import (
	"errors"
	"log/slog"
	"math"
	"net"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/internal/metric"
	"github.com/waystation/waystation/internal/pemfile"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/access/audit"
	"github.com/waystation/waystation/node/internal/access/edge"
	"github.com/waystation/waystation/node/plug"
)

// security has the parts that guard the clients' ports. They exist before the node does, because a node
// that is starting already serves its HTTP port.
type security struct {
	cfg       *config.Config
	host      *accessHost
	gate      *access.Gate
	audit     *audit.Recorder
	strangers *edge.Strangers
	clientTLS *reloaded[edge.TLSFiles]    // nil without --tls-cert
	peerTLS   *peerTLS                    // nil without --peer-cert
	expiries  map[string]func() time.Time // the expiry time of each certificate, keyed by the name of its flag
	polls     []func()                    // read the files again

	clientCerts edge.ClientCerts
}

// newSecurity reads the files that the flags name. Its audit must be closed.
func newSecurity(cfg *config.Config, webhooks plug.Webhooks, wall func() time.Time, logger *slog.Logger, reg prometheus.Registerer) (s *security, err error) {
	s = &security{cfg: cfg, host: &accessHost{}, expiries: map[string]func() time.Time{}}
	if s.clientTLS, err = newClientTLS(cfg, wall, logger); err != nil {
		return nil, err
	}
	if s.audit, err = audit.New(audit.Config{Node: cfg.Name, File: cfg.Security.AuditFile, Store: auditStore{s.host}, Logger: logger, Registerer: reg}); err != nil {
		return nil, cfg.SettingError("audit-file", cfg.Security.AuditFile, err)
	}
	proxies, _ := cfg.Security.Proxies() // Validate has checked them
	s.gate, err = access.New(access.Config{RequireKeys: cfg.Security.RequireKeys, Proxies: proxies, Cluster: s.host, Audit: s.audit, Webhooks: webhooks, Logger: logger, Registerer: reg})
	s.strangers = edge.NewStrangers(s.gate.LimitsStrangers)
	if err = errors.Join(err, s.watchAdminKey(logger)); err == nil && s.clientTLS != nil {
		s.polls = append(s.polls, s.clientTLS.poll)
		err = s.watchExpiry(reg, "tls-cert", func() time.Time { return s.clientTLS.current.Load().ChainExpiry })
	}
	if err == nil && cfg.Security.TLSClientCA != "" {
		err = s.watchExpiry(reg, "tls-client-ca", func() time.Time { return s.clientTLS.current.Load().ClientCAExpiry })
		err = errors.Join(err, registerExpiry(reg, "tls-client-cert", s.firstClientExpiry))
	}
	if err != nil {
		s.audit.Close()
		return nil, err
	}
	return s, nil
}

func (s *security) watchAdminKey(logger *slog.Logger) error {
	path := s.cfg.Security.AdminKeyFile
	if path == "" {
		return nil
	}
	r := &reloaded[apikey.Hash]{
		what: "admin key", logger: logger,
		load: func() (*apikey.Hash, error) {
			key, err := apikey.ReadFile(path)
			if err != nil {
				return nil, s.cfg.SettingError("admin-key-file", apikey.Redact(path), errors.New(err.Error()+"; `key generate` prints a new key"))
			}
			return new(apikey.HashOf(key)), nil
		},
		same:    func(a, b *apikey.Hash) bool { return *a == *b },
		changed: func(hash *apikey.Hash) { s.gate.SetFileKey(*hash) },
	}
	s.polls = append(s.polls, r.poll)
	return r.start()
}

// watchPeerTLS adds the files for TLS between the nodes to those that are read again. p may be nil.
func (s *security) watchPeerTLS(p *peerTLS, reg prometheus.Registerer) error {
	if p == nil {
		return nil
	}
	s.peerTLS, s.polls = p, append(s.polls, p.poll)
	return errors.Join(
		s.watchExpiry(reg, "peer-cert", func() time.Time {
			chain := p.current.Load().chain
			return pemfile.Expiry(chain[:max(1, len(chain)-1)]) // omit the CA, unless it is the only certificate in the chain
		}),
		s.watchExpiry(reg, "peer-ca", func() time.Time {
			chain := p.current.Load().chain
			return chain[len(chain)-1].NotAfter
		}),
	)
}

// certificateProblem describes a certificate that has expired, or TLS files with which the node could not start again, or returns "".
// Open connections outlive both, so nothing else would keep an operator from restarting a node. It does not block.
func (s *security) certificateProblem() string {
	for _, flag := range []string{"peer-ca", "peer-cert", "tls-cert"} { // an expired CA in --tls-client-ca concerns only its clients
		if notAfter := s.expiries[flag]; notAfter != nil && time.Now().After(notAfter()) {
			return "certificate expired: --" + flag
		}
	}
	var refused *config.SettingError
	if s.peerTLS != nil {
		refused = s.peerTLS.refused.Load()
	}
	if s.clientTLS != nil && refused == nil {
		refused = s.clientTLS.refused.Load()
	}
	if refused == nil {
		return ""
	}
	return "cannot restart: --" + refused.Flag + " is not usable"
}

// watchExpiry reports a certificate's expiry in the findings and the metrics. It must be called before the node is opened.
func (s *security) watchExpiry(reg prometheus.Registerer, flag string, notAfter func() time.Time) error {
	s.expiries[flag] = notAfter
	return registerExpiry(reg, flag, notAfter)
}

func registerExpiry(reg prometheus.Registerer, flag string, notAfter func() time.Time) error {
	var s metric.Set
	s.GaugeFunc("waystation_server_certificate_expiry_timestamp_seconds", "When the first of the certificates in use expires, by the flag of their file.",
		func() float64 {
			if t := notAfter(); !t.IsZero() {
				return float64(t.Unix())
			}
			return math.Inf(1)
		}, "flag", flag)
	return s.Register(reg)
}

// listener adds TLS and the limit on strangers to a port for clients. protocol is its name in ALPN.
func (s *security) listener(l net.Listener, protocol, http1Refusal string, spareStrangers int) net.Listener {
	c := edge.Config{TLSOptional: s.cfg.Security.TLSOptional, Protocol: protocol, HTTP1Refusal: http1Refusal, Strangers: s.strangers, SpareStrangers: spareStrangers}
	if s.clientTLS != nil {
		c.TLS, c.ClientCerts = s.clientTLS.current.Load, &s.clientCerts
	}
	return edge.NewListener(l, c)
}

// exposure describes what can be reached on this node without TLS or without a key.
func (s *security) exposure() []string {
	required := s.gate.Required()
	return append(s.cfg.Exposure(required), s.cfg.LocalExposure(required)...)
}

// logExposure warns of the same.
func (s *security) logExposure(logger *slog.Logger) {
	if open := s.cfg.Exposure(s.gate.Required()); len(open) > 0 {
		logger.Warn("other machines can reach this node unprotected, because of --insecure: see docs/security.md", slog.Any("open", open))
	}
	if len(s.cfg.LocalExposure(s.gate.Required())) > 0 {
		logger.Warn("local programs need no key on the peer port: require node certificates with --peer-cert; see docs/security.md")
	}
}

// bannerExample returns the end of the node's banner: a request that works with the node's settings.
func (s *security) bannerExample(httpAddr string) (scheme, example string) {
	scheme, example = "http", "curl"
	if s.clientTLS != nil {
		scheme, example = "https", example+" --cacert CA.pem"
	}
	if s.gate.Required() {
		example += ` -H "Authorization: Bearer $WAYSTATION_KEY"`
	}
	return scheme, example + " --data-binary hello " + scheme + "://" + httpAddr + "/v1/repos/acme/api/packets"
}
