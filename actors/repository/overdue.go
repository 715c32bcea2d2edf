package repository

import "encoding/binary"

// RetentionPreview counts the packets and dead letters that a copy of a partition, such as a backup, will
// lose to retention as soon as a node runs on it. Retention counts from a packet's acceptance, even
// while no node runs.
type RetentionPreview struct {
	NowMs int64 // when the copy is used
	// KeepMs, if not 0, replaces the partition's retention. The dead letter retention is raised to
	// at least this value.
	KeepMs uint64

	// RetentionMs is the resulting packet retention.
	RetentionMs uint64
	// Packets counts the packets past their retention. They will become dead letters, or be deleted
	// if there is no group.
	Packets int
	// Dead counts the dead letters past their retention. They will be deleted.
	Dead int

	deadRetentionMs uint64
}

// CountRecord counts one record of the copy, and returns the value to store for it. Call it in key
// order.
func (o *RetentionPreview) CountRecord(key, value []byte) ([]byte, error) {
	if len(key) < 3 {
		return value, nil
	}
	switch key[2] {
	case tableMeta:
		if len(key) == 4 && key[3] == metaConfig {
			return o.readConfig(key, value)
		}
	case tableRepo: // holds the inline runs
		var r repo
		err := r.decode(value)
		if err == nil {
			err = r.inline.each(func(x *inlineRun) bool { o.countPackets(x.acceptedMs, 1); return true })
		}
		if err != nil {
			return nil, &CorruptError{key, err.Error()}
		}
	case tableRun:
		var x run
		if err := x.decode(value); err != nil {
			return nil, &CorruptError{key, err.Error()}
		}
		o.countPackets(x.acceptedMs, len(x.packets))
	case tableDeadAge:
		if len(key) >= 11 && int64(binary.BigEndian.Uint64(key[3:])) < o.NowMs-int64(o.deadRetentionMs) {
			o.Dead++
		}
	}
	return value, nil
}

func (o *RetentionPreview) countPackets(acceptedMs int64, n int) {
	if acceptedMs < o.NowMs-int64(o.RetentionMs) {
		o.Packets += n
	}
}

func (o *RetentionPreview) readConfig(key, value []byte) ([]byte, error) {
	var c Config
	if err := c.Decode(value); err != nil {
		return nil, &CorruptError{key, err.Error()}
	}
	if o.KeepMs != 0 {
		c.RetentionMs, c.DeadRetentionMs = o.KeepMs, max(c.DeadRetentionMs, o.KeepMs)
		value = c.Append(nil)
	}
	o.RetentionMs, o.deadRetentionMs = c.RetentionMs, c.DeadRetentionMs
	return value, nil
}
