package member

import (
	"testing"
	"time"

	"github.com/waystation/waystation/cluster/identity"
)

// TestEachSilenceCountsByItself: a node that is not heard of for a moment now and then is there, however long ago the first time was.
func TestEachSilenceCountsByItself(t *testing.T) {
	s, n, other := silenceTracker{}, identity.NodeID{1}, identity.NodeID{2}
	begin := time.Now()
	for hour := range 3 {
		at := begin.Add(time.Duration(hour) * time.Hour)
		for _, x := range []struct {
			after, ago time.Duration // the look, and how long before it the last message came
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
