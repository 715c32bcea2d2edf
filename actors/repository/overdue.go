package repository

import (
	"encoding/binary"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// RetentionPreview counts the packets and dead letters that a copy of a partition, such as a backup, will
// lose to retention as soon as a node runs on it. Retention counts from a packet's acceptance, even
// while no node runs.
type RetentionPreview struct {
	NowMs int64 // when the copy is used
	// KeepMs, if not 0, replaces the partition's retention. The dead letter retention is raised to
	// at least this value. A namespace's own retention stays.
	KeepMs uint64

	// RetentionMs is the resulting packet retention.
	RetentionMs uint64
	// Packets counts the packets past their retention. They will become dead letters, or be deleted
	// if there is no group.
	Packets int
	// Dead counts the dead letters past their retention. They will be deleted.
	Dead int
	// Timers counts the pending timers, whether they are due or not.
	Timers int

	deadRetentionMs uint64
	// ages collects the packet ages of each namespace, because the packets' records are read before the namespace's record. It is nil until
	// the settings are read.
	ages map[namespace.ID]*packetAges
}

// packetAges describes the packets of one namespace.
type packetAges struct {
	counted   int           // in RetentionPreview.Packets, by the partition's retention
	byMinutes map[int64]int // by their age in minutes, rounded up
}

// CountRecord counts one record of the copy, and returns the value to store for it. Call it in key
// order.
func (o *RetentionPreview) CountRecord(key, value []byte) ([]byte, error) {
	if len(key) < 3 {
		return value, nil
	}
	switch key[2] {
	case record.TableMeta:
		if len(key) == 4 && key[3] == record.MetaConfig {
			return o.readConfig(key, value)
		}
	case record.TableRepo: // holds the inline runs
		var r record.Repo
		err := r.Decode(value)
		if err == nil {
			err = r.Inline.Each(func(x *record.InlineRun) bool { o.countPackets(key, x.AcceptedMs, 1); return true })
		}
		if err != nil {
			return nil, state.Corrupt(key, err.Error())
		}
	case record.TableRun:
		var x record.Run
		if err := x.Decode(value); err != nil {
			return nil, state.Corrupt(key, err.Error())
		}
		o.countPackets(key, x.AcceptedMs, len(x.Packets))
	case record.TableNamespace:
		var ns state.Namespace
		if err := ns.Decode(value); err != nil {
			return nil, state.Corrupt(key, err.Error())
		}
		o.recount(&ns)
	case record.TableTimerDue:
		o.Timers++
	case record.TableDeadAge:
		if len(key) >= 11 && int64(binary.BigEndian.Uint64(key[3:])) < o.NowMs-int64(o.deadRetentionMs) {
			o.Dead++
		}
	}
	return value, nil
}

// countPackets counts packets of the repository with which key continues after its table.
func (o *RetentionPreview) countPackets(key []byte, acceptedMs int64, n int) {
	overdue := 0
	if acceptedMs < o.NowMs-int64(o.RetentionMs) {
		overdue = n
	}
	o.Packets += overdue
	if o.ages == nil {
		return
	}
	name, _, _ := record.SplitRepo(key[3:])
	x := o.ages[namespace.Of(name)]
	if x == nil {
		x = &packetAges{byMinutes: map[int64]int{}}
		o.ages[namespace.Of(name)] = x
	}
	x.counted += overdue
	x.byMinutes[(o.NowMs-acceptedMs+minute-1)/minute] += n
}

// recount counts a namespace's packets by its own retention, to the minute. Those of a dropped
// namespace do not count.
func (o *RetentionPreview) recount(ns *state.Namespace) {
	x := o.ages[ns.Cfg.ID]
	if x == nil || ns.Cfg.RetentionMs == 0 && !ns.IsDropped() {
		return
	}
	o.Packets -= x.counted
	for minutes, n := range x.byMinutes {
		if minutes*minute > int64(ns.Cfg.RetentionMs) && !ns.IsDropped() {
			o.Packets += n
		}
	}
}

func (o *RetentionPreview) readConfig(key, value []byte) ([]byte, error) {
	var c Config
	if err := c.Decode(value); err != nil {
		return nil, state.Corrupt(key, err.Error())
	}
	if o.KeepMs != 0 {
		c.RetentionMs, c.DeadRetentionMs = o.KeepMs, max(c.DeadRetentionMs, o.KeepMs)
		value = c.Append(nil)
	}
	o.ages = map[namespace.ID]*packetAges{}
	o.RetentionMs, o.deadRetentionMs = c.RetentionMs, c.DeadRetentionMs
	return value, nil
}
