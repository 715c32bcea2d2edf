package member

import (
	"testing"
	"time"

	"github.com/waystation/waystation/cluster/identity"
)

// Short, separate silences do not add up, however long ago the first one was.
func TestEachSilenceCountsByItself(t *testing.T) {
	s, n, other := silenceTracker{}, identity.NodeID{1}, identity.NodeID{2}
	begin := time.Now()
	for hour := range 3 {
		at := begin.Add(time.Duration(hour) * time.Hour)
		for _, x := range []struct {
			after, ago time.Duration // the time of the observation, and the age of the last message
			known      bool
			quiet      time.Duration
			gone       bool
		}{
			{0, time.Second, true, 0, false},
			{2 * time.Second, downAfter, true, 0, true}, // from here on it counts
			{3 * time.Second, downAfter + time.Second, true, time.Second, true},
			{9 * time.Second, 0, false, 7 * time.Second, true}, // the connection is forgotten
			{10 * time.Second, 0, true, 0, false},
		} {
			if quiet, gone := s.observe(n, x.ago, x.known, at.Add(x.after)); quiet != x.quiet || gone != x.gone {
				t.Errorf("hour %d, after %v: silent for %v, %t, want %v, %t", hour, x.after, quiet, gone, x.quiet, x.gone)
			}
		}
		if quiet, _ := s.observe(other, 0, false, at); quiet != time.Duration(hour)*time.Hour {
			t.Errorf("hour %d: a node that was never heard of is silent for %v", hour, quiet)
		}
	}
}
