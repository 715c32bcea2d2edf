package server

import (
	"log/slog"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/node/config"
)

// logIgnoredFlags logs each given flag that differs from what the cluster was made with. It returns false as long as
// no partition on this node has the cluster's settings.
func (n *node) logIgnoredFlags() bool {
	partitions := n.relay.Partitions()
	for _, p := range partitions {
		var have repository.Config
		if err := p.View(func(m *repository.Machine) error { have = m.Config(); return nil }); err != nil || have.Version == 0 {
			continue
		}
		for _, f := range fixedFlags(&n.cfg.Seed, &have, len(partitions)) {
			n.logIfIgnored(f)
		}
		n.logIfIgnored(fixedFlag{"partitions", n.cfg.Partitions, len(partitions)})
		return true
	}
	return false
}

func (n *node) logIfIgnored(f fixedFlag) {
	if n.cfg.Given(f.name) && f.given != f.inForce {
		n.logger.Warn("a flag has no effect: the cluster keeps the value that it was created with; see Settings in docs/operations.md",
			slog.String("flag", "--"+f.name), slog.Any("given", f.given), slog.Any("in_force", f.inForce))
	}
}

// fixedFlag is a setting that is fixed when a cluster is made. Both values have the same type.
type fixedFlag struct {
	name           string
	given, inForce any
}

func fixedFlags(seed *config.Seed, have *repository.Config, partitions int) []fixedFlag {
	want := partitionSettings(seed, partitions, 0)
	duration := func(ms uint64) string { return (time.Duration(ms) * time.Millisecond).String() }
	// The partitions' shares were rounded down.
	total := func(share uint64) string {
		return ((config.Bytes(share)*config.Bytes(partitions) + config.KiB - 1) / config.KiB * config.KiB).String()
	}
	return []fixedFlag{
		{"dedup-window", duration(want.DedupWindowMs), duration(have.DedupWindowMs)},
		{"retention", duration(want.RetentionMs), duration(have.RetentionMs)},
		{"retention-bytes", total(want.RetentionBytes), total(have.RetentionBytes)},
		{"dead-retention", duration(want.DeadRetentionMs), duration(have.DeadRetentionMs)},
		{"producer-idle", duration(want.ProducerIdleMs), duration(have.ProducerIdleMs)},
		{"backlog-packets", want.BacklogPackets, have.BacklogPackets},
		{"backlog-bytes", seed.BacklogBytes.String(), config.Bytes(have.BacklogBytes).String()},
	}
}
