package config

import (
	"strings"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/internal/option"
)

// FlagGroup is one section of flags in the usage text.
type FlagGroup struct {
	Title string
	Flags *pflag.FlagSet
}

// FlagGroups binds c's fields to flags, in the order of the usage text.
func (c *Config) FlagGroups() []FlagGroup {
	return []FlagGroup{
		{"Node", c.nodeFlags()},
		{"Cluster", c.clusterFlags()},
		{"Access of clients", c.securityFlags()},
		{"Limits of this node", c.limitFlags()},
		{"Settings of a new cluster (an existing cluster keeps its own)", c.seedFlags()},
		{"Defaults for groups created through this node (an existing group keeps its own: see group set)", c.groupFlags()},
	}
}

func newFlagSet() *pflag.FlagSet {
	fs := pflag.NewFlagSet("node", pflag.ContinueOnError)
	fs.SortFlags = false
	return fs
}

func (c *Config) nodeFlags() *pflag.FlagSet {
	fs := newFlagSet()
	fs.StringVar(&c.Listen, "listen", c.Listen, "serve gRPC on `ADDR`; port 0 picks a free port")
	fs.StringVar(&c.HTTP, "http", c.HTTP, "serve HTTP on `ADDR`")
	fs.BoolVar(&c.Console, "console", c.Console, "serve the console at the root of the HTTP port; --console=false turns it off")
	fs.StringVar(&c.DataDir, "data-dir", c.DataDir, "keep all durable data in `DIR`")
	fs.StringVar(&c.Name, "name", c.Name, "`NAME` of this node (default: the host name)")
	fs.StringVar(&c.File, "config", c.File, "read these settings from a YAML `FILE` whose keys are the flag names")
	fs.BoolVar(&c.Insecure, "insecure", c.Insecure, "allow addresses other than loopback without keys and TLS")
	fs.StringVar(&c.WebhookSecrets, "webhook-secrets", c.WebhookSecrets, "comma-separated `LIST` of webhook headers and URL parameters that are never stored, in addition to Authorization, Cookie, …-Token and similar ones")
	fs.StringVar(&c.LogLevel, "log-level", c.LogLevel, "log `LEVEL`: debug, info, warn or error")
	fs.StringVar(&c.LogFormat, "log-format", c.LogFormat, "log `FORMAT`: text or json")
	fs.StringVar(&c.OTLPEndpoint, "otlp-endpoint", c.OTLPEndpoint, "export traces to the OpenTelemetry collector at `URL`, such as http://localhost:4318; the standard OTEL_ variables apply too")
	fs.StringVar(&c.TraceURL, "trace-url", c.TraceURL, "link packets in the console to their traces at `URL`, such as https://jaeger.example/trace/{trace_id}")
	fs.DurationVar(&c.DrainTimeout, "drain-timeout", c.DrainTimeout, "on shutdown, wait up to `DURATION` for requests in flight")
	fs.DurationVar(&c.DrainDelay, "drain-delay", c.DrainDelay, "on shutdown, fail /readyz but keep serving for `DURATION`, until load balancers have noticed")
	fs.DurationVar(&c.StopWait, "stop-wait", c.StopWait, "on shutdown, first keep serving for up to `DURATION` while stopping would take a partition's majority away")
	fs.Var(&c.MemoryLimit, "memory-limit", "keep the node's memory within `SIZE`; 0 derives it from GOMEMLIMIT, the cgroup or the machine")
	return fs
}

func (c *Config) clusterFlags() *pflag.FlagSet {
	fs := newFlagSet()
	fs.StringVar(&c.ClusterName, "cluster-name", c.ClusterName, "`NAME` of the cluster")
	fs.StringVar(&c.Join, "join", c.Join, "gossip addresses to join, as a comma-separated `LIST`; auto joins the nodes on this machine, none joins no node")
	fs.StringVar(&c.Gossip, "gossip", c.Gossip, "gossip on `ADDR`, over TCP and UDP")
	fs.StringVar(&c.Peer, "peer", c.Peer, "serve the other nodes on `ADDR`")
	fs.StringVar(&c.Advertise, "advertise", c.Advertise, "`HOST` at which the other nodes reach this node (default: the host that it listens on)")
	fs.StringVar(&c.GossipIP, "gossip-advertise", c.GossipIP, "`IP` address at which the other nodes reach gossip, if --advertise may still resolve to an earlier one (default: that of --advertise)")
	fs.StringVar(&c.Zone, "zone", c.Zone, "`NAME` of this node's failure domain, such as a rack; replicas are spread over zones")
	fs.IntVar(&c.BootstrapExpect, "bootstrap-expect", c.BootstrapExpect, "wait for `N` nodes to create a cluster together; give each of them the same number")
	fs.IntVar(&c.Partitions, "partitions", c.Partitions, "create a new cluster with `N` partitions; 'partitions double' raises the number later")
	fs.IntVar(&c.Replication, "replication", c.Replication, "keep `N` voting replicas of each partition, once there are enough nodes: 1, 3 or 5")
	fs.BoolVar(&c.Replace, "replace", c.Replace, "if the data folder is empty or cannot be opened, join as a new member in place of the lost one that has this node's name")
	fs.DurationVar(&c.ReplaceAfter, "replace-after", c.ReplaceAfter, "move a node's replicas to other nodes once it has been down for `DURATION`")
	fs.DurationVar(&c.UnusedGroups, "unused-groups", c.UnusedGroups, "delete a group without state, with everything that waits for it, once it has had no worker for `DURATION`; 0: never")
	fs.StringVar(&c.GossipKeyFile, "gossip-key-file", c.GossipKeyFile, "`FILE` of base64 keys, one per line; the first key encrypts gossip")
	fs.StringVar(&c.PeerCert, "peer-cert", c.PeerCert, "PEM `FILE` with this node's certificate for TLS between the nodes")
	fs.StringVar(&c.PeerKey, "peer-key", c.PeerKey, "PEM `FILE` with the key of --peer-cert")
	fs.StringVar(&c.PeerCA, "peer-ca", c.PeerCA, "PEM `FILE` with the CA that signs the nodes' certificates")
	fs.StringVar(&c.PeerTLS, "peer-tls", c.PeerTLS, "`STEP` in turning on TLS between running nodes: accept (connect without TLS, accept both), connect (connect with TLS, accept both) or require")
	return fs
}

func (c *Config) limitFlags() *pflag.FlagSet {
	fs, l := newFlagSet(), &c.Limits
	fs.Var(&l.ContentBytes, "max-content-bytes", "maximum `SIZE` of a packet's content")
	fs.IntVar(&l.RepoIDBytes, "max-repo-id-bytes", l.RepoIDBytes, "allow up to `N` bytes in a repository id")
	fs.IntVar(&l.PacketIDBytes, "max-packet-id-bytes", l.PacketIDBytes, "allow up to `N` bytes in a packet id")
	fs.IntVar(&l.MetadataPairs, "max-metadata-pairs", l.MetadataPairs, "allow up to `N` metadata pairs in a packet")
	fs.Var(&l.MetadataBytes, "max-metadata-bytes", "maximum `SIZE` of a packet's metadata, keys and values together")
	fs.Var(&l.FrameBytes, "max-frame-bytes", "maximum `SIZE` of a publish frame that has more than one packet")
	fs.IntVar(&l.FramePackets, "max-frame-packets", l.FramePackets, "allow up to `N` packets in a publish frame")
	fs.IntVar(&l.MailboxPackets, "mailbox-packets", l.MailboxPackets, "queue up to `N` packets in one repository's mailbox")
	fs.Var(&l.MailboxBytes, "mailbox-bytes", "maximum `SIZE` of the packets in one repository's mailbox")
	fs.Var(&l.IntakeBytes, "intake-bytes", "maximum `SIZE` of all packets that are received but not yet durable; 0: an eighth of the memory limit")
	fs.IntVar(&l.Actors, "max-actors", l.Actors, "keep up to `N` repository actors in memory")
	fs.DurationVar(&l.Linger, "linger", l.Linger, "under load, delay a packet by up to `DURATION` to batch it with others (a fifth of that on a single node); 0: no delay")
	fs.StringVar(&c.Compression, "compression", c.Compression, "`MODE` of compressing the packets that this node accepts as leader: always, never, or auto, which compresses fewer while the CPU is full and the disk has room")
	fs.Var(&l.DiskReserve, "disk-reserve", "a partition accepts packets only while a majority of its voters has more than `SIZE` free on disk")
	return fs
}

func (c *Config) seedFlags() *pflag.FlagSet {
	fs, s := newFlagSet(), &c.Seed
	fs.DurationVar(&s.DedupWindow, "dedup-window", s.DedupWindow, "remember a packet id for `DURATION`")
	fs.DurationVar(&s.Retention, "retention", s.Retention, "let a packet wait for `DURATION`; no limit in a stateful group")
	fs.Var(&s.RetentionBytes, "retention-bytes", "maximum `SIZE` of the stored packets of all repositories together; 0: no limit")
	fs.DurationVar(&s.DeadRetention, "dead-retention", s.DeadRetention, "keep a dead letter for `DURATION`, unless it blocks a stateful group")
	fs.DurationVar(&s.ProducerIdle, "producer-idle", s.ProducerIdle, "remember an idle producer's position for `DURATION`")
	fs.Int64Var(&s.BacklogPackets, "backlog-packets", s.BacklogPackets, "store up to `N` packets for one repository")
	fs.Var(&s.BacklogBytes, "backlog-bytes", "maximum `SIZE` of the stored packets of one repository")
	return fs
}

func (c *Config) groupFlags() *pflag.FlagSet {
	fs, s := newFlagSet(), &c.Seed
	fs.DurationVar(&s.ResultRetention, "result-retention", s.ResultRetention, "keep a worker's results for `DURATION`")
	fs.IntVar(&s.MaxAttempts, "max-attempts", s.MaxAttempts, "make a packet a dead letter after `N` failed attempts")
	fs.DurationVar(&s.BackoffBase, "backoff-base", s.BackoffBase, "wait for `DURATION` after the first failure; each further failure doubles the wait")
	fs.DurationVar(&s.BackoffMax, "backoff-max", s.BackoffMax, "wait for at most `DURATION` after a failure")
	fs.DurationVar(&s.Lease, "lease", s.Lease, "`DURATION` of a lease, unless the worker asks for another")
	fs.IntVar(&s.MaxBatch, "max-batch", s.MaxBatch, "grant up to `N` packets of one repository at a time; from 32 on, a fast worker's lease may grow beyond that")
	return fs
}

// variableName returns the environment variable of a flag.
func variableName(flag string) string {
	return option.VariablePrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// Variables returns the names of all variables that a node reads.
func Variables() (names []string) {
	c := Default()
	for _, g := range c.FlagGroups() {
		g.Flags.VisitAll(func(f *pflag.Flag) { names = append(names, variableName(f.Name)) })
	}
	return names
}
