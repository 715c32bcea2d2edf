package wire

import (
	"cmp"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/waystation/waystation/internal/protocol/fifoqueue"
)

// Limits of a timer.
const (
	MaxTimerName    = 128
	MaxTimerContent = 1 << 20
	MaxTimerAhead   = 366 * 24 * time.Hour
)

// MinTimerAtMs is the start of 1971. An earlier time is a mistake, such as zero, or seconds that were taken for milliseconds.
// It would fire at once.
const MinTimerAtMs = 365 * 24 * 3600 * 1000

// UnnamedTimerPrefix starts the name that the cluster gives to a timer without one.
const UnnamedTimerPrefix = "~"

// TimerNameForID returns the name that the cluster gives to a timer with a packet id.
func TimerNameForID(id string) string { return UnnamedTimerPrefix + "id:" + id }

// Timer holds the fields of a CodePacket that make it a timer.
type Timer struct {
	Name []byte
	// InMs counts from the packet's acceptance, and AtMs from the Unix epoch. Both are rounded up, so that no timer fires early.
	InMs, AtMs int64
}

// TimerOf reads the timer of an encoded CodePacket. It checks no other field. The result aliases the input.
func TimerOf(raw []byte) (x Timer) {
	var in, at protoTime
	for s := scan(raw); s.next(); {
		switch s.key {
		case timerKey:
			x.Name = s.bytes
		case timerInKey:
			in.merge(s.bytes)
		case timerAtKey:
			at.merge(s.bytes)
		}
	}
	if x.InMs, x.AtMs = in.durationMs(), at.timestampMs(); x.AtMs != malformedTime && x.AtMs < maxTimestampMs && at.nanos%1e6 != 0 {
		x.AtMs++
	}
	return x
}

// checkTimerField checks the encoding of one of a timer's fields.
func checkTimerField(key uint64, value []byte) *FieldError {
	if key == timerKey {
		return setString(new([]byte), value, "timer")
	}
	return checkNested(new(protoTime).merge(value), "timer")
}

func (p *Packet) validateTimer() *FieldError {
	x := TimerOf(p.Raw)
	if err := cmp.Or(validateDuration("timer_in", x.InMs), checkSetTimerName(x.Name)); err != nil {
		return err
	}
	switch {
	case x.InMs == 0 && x.AtMs == 0:
		return fieldErrorf("timer", "needs a time: give timer_in above 0, or timer_at")
	case x.InMs != 0 && x.AtMs != 0:
		return fieldErrorf("timer_at", "excludes timer_in: give one of them")
	case x.AtMs != 0 && x.AtMs < MinTimerAtMs || x.AtMs > maxTimestampMs:
		return fieldErrorf("timer_at", "is not a time in the years 1971 to 9999: check that it was set, and its unit")
	case len(p.Content) > MaxTimerContent:
		return fieldErrorf("content", "has %d bytes, and a timer may have %d: send a reference to the data instead", len(p.Content), MaxTimerContent)
	case p.DeliverAfterMs != 0:
		return fieldErrorf("deliver_after", "is not allowed for a timer: choose a later time instead")
	case p.Unordered && len(x.Name) > 0:
		return fieldErrorf("timer", "cannot replace an unordered packet, which has a repository of its own: leave out the name, or unordered")
	case len(p.ID) > 0 && len(x.Name) > 0:
		return fieldErrorf("timer", "cannot have both a name and an id, because a repeated id would keep it from being set again: leave out the id")
	case fifoqueue.Has(p.Repo):
		return fieldErrorf("timer", "is not allowed in a FIFO queue of SQS: use another repository")
	}
	return nil
}

func checkSetTimerName(name []byte) *FieldError {
	switch {
	case len(name) > MaxTimerName:
		return tooLong("timer", len(name), MaxTimerName)
	case strings.HasPrefix(string(name), UnnamedTimerPrefix):
		return fieldErrorf("timer", "starts with %s, which marks the timers without a name: choose another name", UnnamedTimerPrefix)
	}
	return nil
}

// CheckTimerName checks the name of a timer that is to be cancelled. It accepts the names that the cluster gives. The error is a
// *FieldError for the given field.
func CheckTimerName(field, name string) error {
	const longest = 1 << 10 // the cluster's names contain a packet's id
	if name == "" || len(name) > longest || !utf8.ValidString(name) {
		return fieldErrorf(field, "%.80q is not the name of a timer: give the name with which the timer was set, or one from `timer list`", name)
	}
	return nil
}

// CheckAhead returns a *FieldError if the timer is due more than MaxTimerAhead after the given time.
func (x *Timer) CheckAhead(nowMs int64) error {
	field, aheadMs := "timer_in", x.InMs
	if x.AtMs != 0 {
		field, aheadMs = "timer_at", x.AtMs-nowMs
	}
	if aheadMs > MaxTimerAhead.Milliseconds() {
		return fieldErrorf(field, "is %d days ahead, and a timer may be 366 days ahead: set an earlier timer, whose handler sets the next", aheadMs/(24*time.Hour).Milliseconds())
	}
	return nil
}

func (f *PacketFields) appendTimer(b []byte) []byte {
	b = appendWideDuration(appendWideBytes(b, timerKey, f.Timer), timerInKey, f.TimerIn)
	if f.TimerAt.IsZero() {
		return b
	}
	at := appendUint(appendUint(nil, 1<<3|byte(varint), uint64(f.TimerAt.Unix())), 2<<3|byte(varint), uint64(f.TimerAt.Nanosecond()))
	return protowire.AppendBytes(protowire.AppendVarint(b, timerAtKey), at)
}
