package repository

import "encoding/binary"

// Overdue counts what a copy of a partition, such as a backup, removes once it is used: retention counts from when packets were
// accepted, also while nothing runs.
type Overdue struct {
	NowMs int64 // when the copy is used
	// KeepMs is how long packets are to be kept from now on; 0: as long as the partition's settings say. Dead letters are
	// kept for at least as long.
	KeepMs uint64

	// RetentionMs is how long the settings keep packets, with KeepMs.
	RetentionMs uint64
	// Packets counts the packets that are older. They become dead letters, or are removed where there is no group.
	Packets int
	// Dead counts the dead letters that are older than the settings keep dead letters. They are removed.
	Dead int

	deadRetentionMs uint64
}

// Record counts one record of the copy, in the order of the keys, and returns the value to go on with.
func (o *Overdue) Record(key, value []byte) ([]byte, error) {
	if len(key) < 3 {
		return value, nil
	}
	switch key[2] {
	case tableMeta:
		if len(key) == 4 && key[3] == metaConfig {
			return o.readConfig(key, value)
		}
	case tableRepo: // has the packets that came alone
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

func (o *Overdue) countPackets(acceptedMs int64, n int) {
	if acceptedMs < o.NowMs-int64(o.RetentionMs) {
		o.Packets += n
	}
}

func (o *Overdue) readConfig(key, value []byte) ([]byte, error) {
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
