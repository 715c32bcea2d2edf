package record

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// Config holds the cluster settings that Apply uses. It reaches the partition as a command in the
// partition's own log. Otherwise two nodes with different flags would delete different packets.
// Times are milliseconds.
type Config struct {
	Version             uint64
	FeatureLevel        uint64
	DedupWindowMs       uint64
	RetentionMs         uint64 // of packets
	DeadRetentionMs     uint64 // of dead letters
	ProducerIdleMs      uint64 // of producer positions
	BacklogPackets      uint64 // of one repository
	BacklogBytes        uint64 // of one repository
	ResultTTLMs         uint64
	IndexFloor          uint64 // reserved for restore: sequences and tokens stay above it
	ProducerWindowItems uint64 // how many positions of a producer keep their receipts
	RetentionBytes      uint64 // of the partition; 0: no limit
}

// DefaultConfig returns the documented default settings, at the level of a new cluster.
func DefaultConfig() Config {
	return Config{
		Version: 1, FeatureLevel: feature.Newest,
		DedupWindowMs: Hour, RetentionMs: 7 * Day, DeadRetentionMs: 30 * Day, ProducerIdleMs: 7 * Day,
		BacklogPackets: 1_000_000, BacklogBytes: 1 << 30, ResultTTLMs: Hour, ProducerWindowItems: 1024,
	}
}

// Append encodes c.
func (c *Config) Append(b []byte) []byte {
	for _, v := range c.fields() {
		b = binary.AppendUvarint(b, *v)
	}
	return b
}

// Decode reads what Append wrote. Fields that an older build did not write keep their defaults.
func (c *Config) Decode(b []byte) error {
	*c = DefaultConfig()
	c.FeatureLevel = 7 // the same in every build, unlike the default
	d := decode.New(b)
	for _, v := range c.fields() {
		if !d.More() {
			break
		}
		*v = d.Uvarint()
	}
	if d.Err() != nil {
		return fmt.Errorf("decode partition settings: %w", d.Err())
	}
	return nil
}

func (c *Config) fields() []*uint64 {
	return []*uint64{
		&c.Version, &c.FeatureLevel, &c.DedupWindowMs, &c.RetentionMs, &c.DeadRetentionMs, &c.ProducerIdleMs,
		&c.BacklogPackets, &c.BacklogBytes, &c.ResultTTLMs, &c.IndexFloor, &c.ProducerWindowItems, &c.RetentionBytes,
	}
}

// NamespaceConfig is a namespace's settings. Times are milliseconds.
type NamespaceConfig struct {
	ID      namespace.ID
	Version uint64
	Limits  // a field of 0 stands for the cluster's value
}

// Limits are the settings that can differ between namespaces.
type Limits struct {
	RetentionMs    uint64
	DedupWindowMs  uint64
	PacketBytes    uint64 // of a packet's content; 0: the node's limit. The leader checks it, not Apply
	BacklogPackets uint64 // of one repository
	BacklogBytes   uint64 // of one repository
	DiskBytes      uint64 // of the whole namespace, in all partitions; 0: no limit
	KeepMs         uint64 // of settled packets; 0: they are deleted at once
	AllowUntaken   bool   // packets that no group takes are sent on purpose; requires feature.UntakenStays
}

// Append encodes c.
func (c *NamespaceConfig) Append(b []byte) []byte {
	if b = c.appendNumbers(b); c.AllowUntaken {
		b = append(b, allowUntakenSection)
	}
	return b
}

// appendNumbers encodes the part with which a namespace's record begins.
func (c *NamespaceConfig) appendNumbers(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(c.ID))
	for _, v := range c.fields() {
		b = binary.AppendUvarint(b, *v)
	}
	return b
}

// Decode reads what Append wrote.
func (c *NamespaceConfig) Decode(b []byte) error {
	d := decode.New(b)
	if c.decode(&d); d.Err() != nil {
		return fmt.Errorf("decode namespace settings: %w", d.Err())
	}
	c.AllowUntaken = d.Tag(allowUntakenSection)
	return nil
}

func (c *NamespaceConfig) decode(d *decode.Decoder) {
	*c = NamespaceConfig{ID: namespace.ID(d.Uvarint())}
	for _, v := range c.fields() {
		*v = d.Uvarint()
	}
}

func (c *NamespaceConfig) fields() []*uint64 {
	return []*uint64{
		&c.Version, &c.RetentionMs, &c.DedupWindowMs, &c.PacketBytes, &c.BacklogPackets, &c.BacklogBytes, &c.DiskBytes, &c.KeepMs,
	}
}

// Or returns l with the cluster's values in place of those that are not set.
func (l Limits) Or(cluster *Config) Limits {
	l.RetentionMs, l.DedupWindowMs = cmp.Or(l.RetentionMs, cluster.RetentionMs), cmp.Or(l.DedupWindowMs, cluster.DedupWindowMs)
	l.BacklogPackets, l.BacklogBytes = cmp.Or(l.BacklogPackets, cluster.BacklogPackets), cmp.Or(l.BacklogBytes, cluster.BacklogBytes)
	return l
}
