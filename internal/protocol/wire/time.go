package wire

import (
	"math"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"
)

// malformedTime marks an invalid Duration or Timestamp: its nanos are out of range, or their sign
// differs from that of the seconds. It is negative, so validation always refuses it.
const malformedTime = math.MinInt64

// protoTime is a google.protobuf.Duration or Timestamp.
type protoTime struct {
	seconds int64
	nanos   int32
}

func (t *protoTime) merge(message []byte) (ok bool) {
	s := scan(message)
	for s.next() {
		switch s.key {
		case 1<<3 | varint:
			t.seconds = int64(s.value)
		case 2<<3 | varint:
			t.nanos = int32(s.value)
		}
	}
	return !s.malformed
}

// durationMs rounds away from zero, so that a tiny time to live does not become "none", and a tiny
// negative duration stays negative.
func (t protoTime) durationMs() int64 {
	const second = int32(1e9)
	if t.nanos <= -second || t.nanos >= second || t.seconds > 0 && t.nanos < 0 || t.seconds < 0 && t.nanos > 0 {
		return malformedTime
	}
	ms := int64(t.nanos) / 1e6
	switch rest := t.nanos % 1e6; {
	case rest > 0:
		ms++
	case rest < 0:
		ms--
	}
	return addSeconds(t.seconds, ms)
}

// timestampMs rounds down.
func (t protoTime) timestampMs() int64 {
	if t.nanos < 0 || t.nanos >= 1e9 {
		return malformedTime
	}
	return addSeconds(t.seconds, int64(t.nanos)/1e6)
}

// time converts a Timestamp to UTC. An absent Timestamp becomes the zero time.
func (t protoTime) time() time.Time {
	if t == (protoTime{}) {
		return time.Time{}
	}
	return time.Unix(t.seconds, int64(t.nanos)).UTC()
}

// addSeconds returns s*1000 + ms. It saturates on overflow, and never returns malformedTime.
func addSeconds(s, ms int64) int64 {
	const most = math.MaxInt64/1000 - 1
	switch {
	case s > most:
		return math.MaxInt64
	case s < -most:
		return math.MinInt64 + 1
	}
	return s*1000 + ms
}

// TimestampOf converts Unix milliseconds to a timestamp. It returns nil for 0.
func TimestampOf(ms int64) *timestamppb.Timestamp {
	if ms == 0 {
		return nil
	}
	return timestamppb.New(time.UnixMilli(ms))
}

// UnixMs converts a timestamp to Unix milliseconds. It returns 0 for nil.
func UnixMs(t *timestamppb.Timestamp) int64 {
	if t == nil {
		return 0
	}
	return t.AsTime().UnixMilli()
}
