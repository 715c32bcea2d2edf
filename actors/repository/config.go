package repository

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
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

const (
	second = 1000
	minute = 60 * second
	hour   = 60 * minute
	day    = 24 * hour
)

// DefaultConfig returns the documented default settings.
func DefaultConfig() Config {
	return Config{
		Version: 1, FeatureLevel: Level7,
		DedupWindowMs: hour, RetentionMs: 7 * day, DeadRetentionMs: 30 * day, ProducerIdleMs: 7 * day,
		BacklogPackets: 1_000_000, BacklogBytes: 1 << 30, ResultTTLMs: hour, ProducerWindowItems: 1024,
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
	d := decoder{b: b}
	for _, v := range c.fields() {
		if !d.more() {
			break
		}
		*v = d.uvarint()
	}
	if d.err != nil {
		return fmt.Errorf("decode partition settings: %w", d.err)
	}
	return nil
}

func (c *Config) fields() []*uint64 {
	return []*uint64{
		&c.Version, &c.FeatureLevel, &c.DedupWindowMs, &c.RetentionMs, &c.DeadRetentionMs, &c.ProducerIdleMs,
		&c.BacklogPackets, &c.BacklogBytes, &c.ResultTTLMs, &c.IndexFloor, &c.ProducerWindowItems, &c.RetentionBytes,
	}
}

// Validate returns all errors in c, joined.
func (c *Config) Validate() error {
	var errs []error
	if c.DedupWindowMs < minute || c.DedupWindowMs > 7*day {
		errs = append(errs, errors.New("dedup window: must be between 1 minute and 7 days"))
	}
	if c.RetentionMs < minute {
		errs = append(errs, errors.New("retention: must be at least 1 minute"))
	}
	if c.BacklogPackets == 0 || c.BacklogBytes == 0 {
		errs = append(errs, errors.New("backlog limits: must be at least 1"))
	}
	return errors.Join(errs...)
}

// GroupConfig is a consumer group's settings. Times are milliseconds.
type GroupConfig struct {
	ID            GroupID
	Name          string
	Version       uint64
	MaxAttempts   uint64
	BackoffBaseMs uint64
	BackoffMaxMs  uint64
	BackoffFactor uint64 // in hundredths: 200 doubles
	JitterPercent uint64 // ± of the delay
	LeaseMs       uint64
	MaxBatch      uint64
	Start         Start
	StartMs       int64 // for StartTime, in log time
	OrderPolicy   OrderPolicy
	ResultTTLMs   uint64    // how long results are kept; 0: use Config.ResultTTLMs
	KindTTLs      []KindTTL // overrides of ResultTTLMs by packet kind; sorted, without duplicates
	Variant       Variant
	Dispatch
}

// OrderPolicy says what happens to a lane when one of its packets fails permanently. A packet that
// ends by its time to live or by retention is always skipped.
type OrderPolicy uint8

// The policies. They are stored: never renumber.
const (
	OrderSkip  OrderPolicy = 0 // the lane continues with the next packet
	OrderBlock OrderPolicy = 1 // the lane waits until the dead letter is redriven or discarded
	OrderPark  OrderPolicy = 2 // the waiting packets become dead letters too; later packets are delivered
)

// String returns the policy's name in the API.
func (p OrderPolicy) String() string {
	switch p {
	case OrderSkip:
		return "skip"
	case OrderBlock:
		return "block"
	case OrderPark:
		return "park"
	}
	return fmt.Sprintf("policy(%d)", uint8(p))
}

// DefaultGroupConfig returns the documented default settings of a group.
func DefaultGroupConfig(name string) GroupConfig {
	return GroupConfig{
		Name: name, Version: 1, MaxAttempts: 5,
		BackoffBaseMs: second, BackoffMaxMs: 5 * minute, BackoffFactor: 200, JitterPercent: 20,
		LeaseMs: 30 * second, MaxBatch: 32,
	}
}

// Append encodes c.
func (c *GroupConfig) Append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(c.ID))
	b = appendBytes(b, c.Name)
	for _, v := range c.fields() {
		b = binary.AppendUvarint(b, *v)
	}
	b = append(b, byte(c.Start), byte(c.OrderPolicy))
	return c.appendVariant(c.appendStart(c.appendDispatch(c.appendTTLs(b))))
}

// Decode reads what Append wrote.
func (c *GroupConfig) Decode(b []byte) error {
	d := decoder{b: b}
	*c = GroupConfig{ID: GroupID(d.uvarint()), Name: string(d.bytes())}
	for _, v := range c.fields() {
		*v = d.uvarint()
	}
	c.Start, c.OrderPolicy = Start(d.byte()), OrderPolicy(d.byte())
	c.decodeTTLs(&d)
	c.decodeDispatch(&d)
	c.decodeStart(&d)
	if err := cmp.Or(c.decodeVariant(&d), d.err); err != nil {
		return fmt.Errorf("decode group settings: %w", err)
	}
	return nil
}

func (c *GroupConfig) fields() []*uint64 {
	return []*uint64{
		&c.Version, &c.MaxAttempts, &c.BackoffBaseMs, &c.BackoffMaxMs, &c.BackoffFactor, &c.JitterPercent,
		&c.LeaseMs, &c.MaxBatch,
	}
}

// backoff returns the delay before attempt failed+1, in milliseconds: base·factorⁿ, capped, with
// jitter. The seed is the lease token, so that every replica computes the same jitter.
func (c *GroupConfig) backoff(failed uint32, seed uint64) int64 {
	delay := float64(c.BackoffBaseMs)
	limit := float64(c.BackoffMaxMs)
	for i := uint32(1); i < failed && delay < limit; i++ {
		delay *= float64(c.BackoffFactor) / 100
	}
	delay = min(delay, limit)
	seed ^= seed >> 33
	seed *= 0xff51afd7ed558ccd // the finalizer of MurmurHash3, to spread neighbouring tokens
	seed ^= seed >> 33
	spread := float64(seed%2001)/1000 - 1
	return int64(delay * (1 + spread*float64(c.JitterPercent)/100))
}
