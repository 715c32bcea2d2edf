package maintenance

import (
	"testing"
	"time"
)

// The limit adapts to machines on which an item takes from a microsecond to a millisecond.
func TestUpkeepSlice(t *testing.T) {
	for each, want := range map[time.Duration]uint32{
		time.Microsecond: 1000, 10 * time.Microsecond: 128, 100 * time.Microsecond: 32, time.Millisecond: minItems,
	} {
		var s ItemLimit
		for range 20 {
			limit := s.Current(1000)
			s.Observe(limit, int64(time.Duration(limit)*each), 1000)
		}
		if got := s.Current(1000); got != want {
			t.Errorf("%v each: %d items, want %d", each, got, want)
		}
	}
	var s ItemLimit
	if got := s.Current(3); got != 3 {
		t.Errorf("%d items at first, at most 3 are allowed", got)
	}
}
