// Package config holds a node's settings: their defaults, their sources and their validation. A
// flag overrides a WAYSTATION_… variable, which overrides the settings file, which overrides the
// default. The package also reads and writes the endpoints file, by which local tools find a node.
//
// Start with Config in config.go, then read flags.go, load.go and validate.go.
package config

import (
	"strings"
	"time"

	"github.com/waystation/waystation/internal/local"
)

// Config is a node's settings. Each field has a flag of the same name.
type Config struct {
	Listen string // gRPC address, host:port; port 0 picks a free port
	HTTP   string // HTTP address
	Gossip string // gossip address, TCP and UDP
	Peer   string // address for replication and calls from other nodes

	DataDir     string // holds all durable data; created if missing
	Name        string // this node's name; the host name by default
	ClusterName string
	Join        string // auto, none, or comma-separated gossip addresses
	Advertise   string // host at which other nodes reach this one; "": the host it listens on
	GossipIP    string // IP address at which other nodes reach gossip; "": that of Advertise
	Zone        string // failure domain; replicas are spread over zones
	File        string // the settings file, if any
	Insecure    bool   // allows addresses beyond loopback without keys and TLS
	Console     bool   // if true, the node serves the console on the HTTP port
	// WebhookSecrets are comma-separated names of webhook headers and URL parameters that are never
	// stored, in addition to the built-in ones.
	WebhookSecrets string

	Partitions      int           // of a new cluster
	Replication     int           // voters of a partition: 1, 3 or 5
	BootstrapExpect int           // nodes that create a cluster together
	Replace         bool          // a new or damaged data folder replaces the member that has this node's name
	ReplaceAfter    time.Duration // downtime after which a node's replicas move to other nodes
	UnusedGroups    time.Duration // time without workers after which a group is deleted; 0: never
	GossipKeyFile   string        // base64 keys, one per line; the first encrypts
	PeerCert        string        // PEM file: this node's certificate for TLS between nodes
	PeerKey         string        // PEM file: the key of PeerCert
	PeerCA          string        // PEM file: the CA that signs the nodes' certificates
	PeerTLS         string        // one of the PeerTLS constants

	LogLevel     string        // debug, info, warn or error
	LogFormat    string        // text or json
	OTLPEndpoint string        // URL of the trace collector; if empty, the OTEL_ environment variables apply
	TraceURL     string        // the address of a trace's page for the console, with {trace_id}; empty: no links
	DrainTimeout time.Duration // how long a shutdown waits for requests in flight
	DrainDelay   time.Duration // how long a stopping node serves after it has reported that it is not ready
	StopWait     time.Duration // how long a stop may wait while it would take a majority away

	Compression string // auto, always or never; "" is auto
	MemoryLimit Bytes  // 0: derived from GOMEMLIMIT, the cgroup or the machine
	Security    Security
	Limits      Limits
	Seed        Seed

	sources map[string]string // by flag, for each given setting: see SettingError.Source
}

// Limits bound what one node accepts and holds in memory.
type Limits struct {
	ContentBytes  Bytes // of one packet
	RepoIDBytes   int
	PacketIDBytes int
	MetadataPairs int
	MetadataBytes Bytes // keys and values together
	FrameBytes    Bytes // of a frame with more than one packet
	FramePackets  int

	MailboxPackets int           // of one repository
	MailboxBytes   Bytes         // of one repository
	IntakeBytes    Bytes         // of the node; 0: an eighth of the memory limit
	Actors         int           // live repository actors
	Linger         time.Duration // longest delay of a packet for batching, under load
	DiskReserve    Bytes         // publishing stops when less is free
}

// Seed holds the initial settings of a new cluster; an existing cluster keeps its settings in its
// own log. ResultRetention and the fields from MaxAttempts on are the defaults of each group that
// is created through this node.
type Seed struct {
	DedupWindow     time.Duration
	Retention       time.Duration
	RetentionBytes  Bytes // of all partitions together; 0: no limit
	DeadRetention   time.Duration
	ProducerIdle    time.Duration
	ResultRetention time.Duration
	BacklogPackets  int64
	BacklogBytes    Bytes

	MaxAttempts int
	BackoffBase time.Duration
	BackoffMax  time.Duration
	Lease       time.Duration
	MaxBatch    int
}

// Default returns the default settings. Name is left empty: Load fills it in.
func Default() Config {
	return Config{
		Listen: local.DefaultAddr, HTTP: "127.0.0.1:7401", Gossip: "127.0.0.1:7402", Peer: "127.0.0.1:7403",
		DataDir: "./waystation-data", ClusterName: "waystation", Join: "auto", Console: true,
		Partitions: 6, Replication: 3, BootstrapExpect: 1, ReplaceAfter: 10 * time.Minute, PeerTLS: PeerTLSRequire,
		LogLevel: "info", LogFormat: "text", Compression: "auto", DrainTimeout: 10 * time.Second,
		Limits: Limits{
			ContentBytes: 8 * MiB, RepoIDBytes: 512, PacketIDBytes: 256, MetadataPairs: 64, MetadataBytes: 16 * KiB,
			FrameBytes: 4 * MiB, FramePackets: 1024,
			MailboxPackets: 1024, MailboxBytes: 8 * MiB, Actors: 50_000, Linger: 5 * time.Millisecond,
			DiskReserve: 256 * MiB,
		},
		Seed: Seed{
			DedupWindow: time.Hour, Retention: 7 * day, DeadRetention: 30 * day, ProducerIdle: 7 * day,
			ResultRetention: time.Hour, BacklogPackets: 1_000_000, BacklogBytes: GiB,
			MaxAttempts: defaultAttempts, BackoffBase: time.Second, BackoffMax: 5 * time.Minute, Lease: 30 * time.Second, MaxBatch: 32,
		},
	}
}

const day = 24 * time.Hour

// defaultAttempts lets the default back-offs add up to more than an hour, whatever their jitter.
const defaultAttempts = 25

// HasDefaultAttempts reports whether nobody has chosen the attempts of new groups.
func (c *Config) HasDefaultAttempts() bool {
	return c.Seed.MaxAttempts == defaultAttempts && !c.Given("max-attempts")
}

// JoinAddresses returns the gossip addresses in Join, or nil for auto and none.
func (c *Config) JoinAddresses() []string {
	if c.Join == "auto" || c.Join == "none" {
		return nil
	}
	var out []string
	for part := range strings.SplitSeq(c.Join, ",") {
		if part = strings.TrimSpace(part); part != "" {
			out = append(out, local.StripLoopbackZone(part))
		}
	}
	return out
}

// WebhookSecretNames returns the names in WebhookSecrets.
func (c *Config) WebhookSecretNames() []string {
	return strings.FieldsFunc(c.WebhookSecrets, func(r rune) bool { return r == ',' || r == ' ' })
}

// Given reports whether a flag was set on the command line, in the environment or in the settings
// file.
func (c *Config) Given(flag string) bool {
	_, given := c.sources[flag]
	return given
}
