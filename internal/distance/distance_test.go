package distance_test

import (
	"testing"
	"time"

	"github.com/waystation/waystation/internal/distance"
)

func TestAllow(t *testing.T) {
	for roundTrip, want := range map[time.Duration]time.Duration{
		0:                     time.Second,
		2 * time.Millisecond:  time.Second,
		80 * time.Millisecond: 1320 * time.Millisecond,
		time.Minute:           3 * time.Second,
	} {
		if got := distance.Allow(time.Second, roundTrip); got != want {
			t.Errorf("round trip of %v: %v, want %v", roundTrip, got, want)
		}
	}
}
