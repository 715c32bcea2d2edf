package config

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/plaintext"
	"github.com/waystation/waystation/internal/protocol/partition"
)

// Validate returns all errors in c, joined. Each names its flag and what to do. It changes nothing
// and does no IO.
func (c *Config) Validate() error {
	v := validator{c: c}
	v.addresses(c)
	v.node(c)
	v.cluster(c)
	v.security(c)
	v.limits(&c.Limits)
	v.seed(&c.Seed)
	return errors.Join(v.errs...)
}

type validator struct {
	c    *Config
	errs []error
}

func (v *validator) fail(flag, format string, args ...any) {
	v.errs = append(v.errs, v.c.SettingError(flag, "", fmt.Errorf(format, args...)))
}

func (v *validator) addresses(c *Config) {
	taken := make(map[string]string)
	for _, a := range []struct{ flag, addr string }{
		{"listen", c.Listen}, {"http", c.HTTP}, {"gossip", c.Gossip}, {"peer", c.Peer},
	} {
		host, port, err := net.SplitHostPort(a.addr)
		if err != nil {
			v.fail(a.flag, "%q is not an address: want host:port, such as 127.0.0.1:7400", a.addr)
			continue
		}
		if n, err := strconv.Atoi(port); err != nil || n < 0 || n > 65535 {
			v.fail(a.flag, "port %q: want 0 to 65535; 0 takes a free one", port)
			continue
		}
		if hasInterfaceZone(host) && (a.flag == "gossip" || a.flag == "peer") {
			v.fail(a.flag, "%s is valid only on one interface of this machine: name an address that the other nodes can reach", a.addr)
			continue
		}
		if other, ok := taken[a.addr]; ok && port != "0" {
			v.fail(a.flag, "%s is the address of --%s too: give each its own port", a.addr, other)
		}
		taken[a.addr] = a.flag
		v.exposure(a.flag, host, a.addr)
	}
}

// hasInterfaceZone reports whether host is an IPv6 address that is tied to one interface, such as
// fe80::1%eth0.
func hasInterfaceZone(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Zone() != "" && !ip.Unmap().IsLoopback()
}

// exposure refuses an unprotected address that other machines can reach.
func (v *validator) exposure(flag, host, addr string) {
	if LoopbackHost(host) {
		return
	}
	switch {
	case flag == "gossip" && v.c.GossipKeyFile == "":
		v.fail(flag, "%s is not a loopback address, so anybody could join: name a key with --gossip-key-file", addr)
	case flag == "peer" && v.c.PeerCert != "" && !v.c.requiresPeerTLS() && !v.c.Insecure:
		v.fail(flag, "%s is not a loopback address, so anybody could connect until --peer-tls is require: accept that with --insecure", addr)
	case flag == "peer" && v.c.PeerCert == "" && !v.c.Insecure:
		v.fail(flag, "%s is not a loopback address, so anybody could read and change what is replicated: give --peer-cert, --peer-key and --peer-ca, or accept that with --insecure", addr)
	case flag != "gossip" && flag != "peer" && !v.c.Insecure && (!v.c.Security.requiresTLS() || !v.c.Security.RequireKeys):
		v.fail(flag, "%s is not a loopback address, so anybody could read and send packets: give --tls-cert, --tls-key and --require-keys (docs/security.md), "+
			"bind 127.0.0.1, or accept that with --insecure", addr)
	}
}

// LoopbackHost reports whether host, a name or an address without port, can be
// reached from this machine only.
func LoopbackHost(host string) bool {
	if strings.EqualFold(host, "localhost") {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback()
}

func (v *validator) node(c *Config) {
	if c.DataDir == "" {
		v.fail("data-dir", "is empty: name a folder, such as ./waystation-data")
	}
	if !validLabel(c.Name) {
		v.fail("name", "%q: want 1 to 64 printable characters", c.Name)
	}
	switch c.LogLevel {
	case "debug", "info", "warn", "error":
	default:
		v.fail("log-level", "%q: want debug, info, warn or error", c.LogLevel)
	}
	if !slices.Contains([]string{"", "auto", "always", "never"}, c.Compression) {
		v.fail("compression", "%q: want auto, always or never", c.Compression)
	}
	if c.LogFormat != "text" && c.LogFormat != "json" {
		v.fail("log-format", "%q: want text or json", c.LogFormat)
	}
	if _, err := option.ParseOTLPEndpoint(c.OTLPEndpoint); c.OTLPEndpoint != "" && err != nil {
		v.fail("otlp-endpoint", "%v", err)
	}
	if err := checkTraceURL(c.TraceURL); c.TraceURL != "" && err != nil {
		v.fail("trace-url", "%v", err)
	}
	checkRange(v, "drain-timeout", c.DrainTimeout, 0, time.Hour)
	checkRange(v, "drain-delay", c.DrainDelay, 0, time.Hour)
	checkRange(v, "stop-wait", c.StopWait, 0, 30*day)
	for _, name := range c.WebhookSecretNames() {
		if strings.ContainsAny(name, ":=;\"'") || plaintext.Quoted(c.WebhookSecrets) {
			v.fail("webhook-secrets", "%q: want names alone, without values, such as X-My-Key,sig", name)
		}
	}
	if c.MemoryLimit != 0 && c.MemoryLimit < 128*MiB {
		v.fail("memory-limit", "%v is too little: a node needs 128MiB; 0 follows GOMEMLIMIT and the cgroup", c.MemoryLimit)
	}
}

func (v *validator) cluster(c *Config) {
	if !validLabel(c.ClusterName) {
		v.fail("cluster-name", "%q: want 1 to 64 printable characters", c.ClusterName)
	}
	v.join(c)
	checkRange(v, "partitions", c.Partitions, 1, partition.MaxCount)
	if c.Replication != 1 && c.Replication != 3 && c.Replication != 5 {
		v.fail("replication", "%d: want 1, 3 or 5; an even number tolerates no more failures than the odd number below it", c.Replication)
	}
	checkRange(v, "bootstrap-expect", c.BootstrapExpect, 1, 9)
	if c.BootstrapExpect > 1 && (c.Join == "auto" || c.Join == "none") {
		v.fail("bootstrap-expect", "%d nodes that create a cluster together must know each other: name them with --join", c.BootstrapExpect)
	}
	if c.Replace && c.Join == "none" {
		v.fail("replace", "a node gets its data from the other nodes: name them with --join. If there is no other node, restore a backup")
	}
	checkRange(v, "replace-after", c.ReplaceAfter, 10*time.Second, 30*day)
	if c.UnusedGroups != 0 {
		checkRange(v, "unused-groups", c.UnusedGroups, time.Second, 3650*day)
	}
	if c.Zone != "" && !validLabel(c.Zone) {
		v.fail("zone", "%q: want at most 64 printable characters", c.Zone)
	}
	if ip, err := netip.ParseAddr(c.Advertise); err == nil && (ip.IsUnspecified() || ip.Zone() != "") {
		v.fail("advertise", "%s is not an address that other nodes can reach: give this machine's address", c.Advertise)
	}
	if ip, err := netip.ParseAddr(c.GossipIP); c.GossipIP != "" && (err != nil || ip.IsUnspecified() || ip.Zone() != "") {
		v.fail("gossip-advertise", "%q: want an IP address that the other nodes can reach, without a port, such as 10.0.0.7", c.GossipIP)
	}
	if (c.PeerCert == "") != (c.PeerKey == "") || (c.PeerCert == "") != (c.PeerCA == "") {
		v.fail("peer-cert", "TLS between the nodes needs all three: --peer-cert, --peer-key and --peer-ca")
	}
	if _, _, err := net.SplitHostPort(c.Advertise); err == nil || strings.ContainsAny(c.Advertise, " ,/[]") || plaintext.Quoted(c.Advertise) {
		v.fail("advertise", "%q: want a host without a port, such as 10.0.0.7; the node advertises the ports that it listens on", c.Advertise)
	}
}

// join accepts auto, none, or addresses.
func (v *validator) join(c *Config) {
	if c.Join == "auto" || c.Join == "none" {
		return
	}
	for _, addr := range c.JoinAddresses() {
		host, port, err := net.SplitHostPort(addr)
		if err != nil || port == "" || port == "0" || strings.ContainsAny(addr, `"'; `) {
			v.fail("join", "%q: want auto, none, or gossip addresses with commas, such as 10.0.0.7:7402,10.0.0.8:7402", addr)
		} else if hasInterfaceZone(host) {
			v.fail("join", "%s is valid only on one interface of this machine: name an address that all nodes can reach", addr)
		}
	}
	if len(c.JoinAddresses()) == 0 {
		v.fail("join", "is empty: want auto, none, or gossip addresses with commas")
	}
}

func (v *validator) limits(l *Limits) {
	checkRange(v, "max-content-bytes", l.ContentBytes, 1, 8*MiB)
	checkRange(v, "max-repo-id-bytes", l.RepoIDBytes, 1, 512)
	checkRange(v, "max-packet-id-bytes", l.PacketIDBytes, 1, 256)
	checkRange(v, "max-metadata-pairs", l.MetadataPairs, 1, 64)
	checkRange(v, "max-metadata-bytes", l.MetadataBytes, 1, 16*KiB)
	checkRange(v, "max-frame-bytes", l.FrameBytes, 4*KiB, 4*MiB)
	checkRange(v, "max-frame-packets", l.FramePackets, 1, 1024)
	checkRange(v, "mailbox-packets", l.MailboxPackets, 1, 1<<20)
	checkRange(v, "mailbox-bytes", l.MailboxBytes, 64*KiB, GiB)
	if l.IntakeBytes != 0 {
		checkRange(v, "intake-bytes", l.IntakeBytes, MiB, TiB)
		if v.c.MemoryLimit != 0 && l.IntakeBytes >= v.c.MemoryLimit {
			v.fail("intake-bytes", "%v is not less than --memory-limit %v: lower it; 0 means an eighth of the limit", l.IntakeBytes, v.c.MemoryLimit)
		}
	}
	checkRange(v, "max-actors", l.Actors, 1, 10_000_000)
	checkRange(v, "linger", l.Linger, 0, 100*time.Millisecond)
	checkRange(v, "disk-reserve", l.DiskReserve, 0, 1024*TiB)
}

func (v *validator) seed(s *Seed) {
	checkRange(v, "dedup-window", s.DedupWindow, time.Minute, 7*day)
	checkRange(v, "retention", s.Retention, time.Minute, 3650*day)
	if s.RetentionBytes != 0 {
		checkRange(v, "retention-bytes", s.RetentionBytes, 64*MiB, 1024*TiB)
	}
	checkRange(v, "dead-retention", s.DeadRetention, time.Minute, 3650*day)
	checkRange(v, "producer-idle", s.ProducerIdle, time.Minute, 3650*day)
	checkRange(v, "result-retention", s.ResultRetention, 0, 3650*day)
	checkRange(v, "backlog-packets", s.BacklogPackets, 1, 1<<40)
	checkRange(v, "backlog-bytes", s.BacklogBytes, KiB, 1024*TiB)
	checkRange(v, "max-attempts", s.MaxAttempts, 1, 1000)
	checkRange(v, "backoff-base", s.BackoffBase, time.Millisecond, day)
	checkRange(v, "backoff-max", s.BackoffMax, s.BackoffBase, 7*day)
	checkRange(v, "lease", s.Lease, time.Second, 12*time.Hour)
	checkRange(v, "max-batch", s.MaxBatch, 1, 1024)
}

func checkRange[T int | int64 | Bytes | time.Duration](v *validator, flag string, n, low, high T) {
	if n < low || n > high {
		v.fail(flag, "%v: want %v to %v", n, low, high)
	}
}

// ValidClusterName reports whether a node accepts name as its --cluster-name.
func ValidClusterName(name string) bool { return validLabel(name) }

func validLabel(s string) bool {
	return s != "" && len(s) <= 64 && utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !strconv.IsPrint(r) })
}
