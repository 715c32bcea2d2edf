package drive

import (
	"testing"
	"time"
)

func TestBurstIsMoreForAWhile(t *testing.T) {
	b := burst{factor: 10, start: 2 * time.Second, duration: time.Second}
	for _, c := range []struct {
		n    int
		want time.Duration
	}{
		{0, 0},
		{100, time.Second},
		{200, 2 * time.Second},
		{700, 2500 * time.Millisecond},
		{1200, 3 * time.Second},
		{1300, 4 * time.Second},
	} {
		if got := b.due(c.n, 100); got != c.want {
			t.Errorf("packet %d is due at %v, want %v", c.n, got, c.want)
		}
		if got, want := (burst{}).due(c.n, 100), time.Duration(c.n)*10*time.Millisecond; got != want {
			t.Errorf("without a burst packet %d is due at %v, want %v", c.n, got, want)
		}
	}
}

func TestCourseTellsQuantilesOfItsTime(t *testing.T) {
	c := newLatencyHistory(2 * time.Second)
	for i := range 100 {
		c.record(100*time.Millisecond, time.Duration(i+1)*time.Millisecond)
		c.record(time.Second, time.Microsecond)
	}
	c.record(time.Minute, time.Hour) // beyond its end
	for _, q := range []struct {
		q        float64
		from, to time.Duration
		want     time.Duration
	}{
		{0.5, 0, time.Second, 50 * time.Millisecond},
		{0.99, 0, time.Second, 99 * time.Millisecond},
		{0.99, time.Second, 2 * time.Second, time.Microsecond},
		{0.5, 0, 2 * time.Second, time.Microsecond},
		{1, 0, time.Minute, 100 * time.Millisecond},
		{0.5, 500 * time.Millisecond, time.Second, 0},
	} {
		if got := c.quantile(q.q, q.from, q.to); got < q.want || got > q.want*11/10 {
			t.Errorf("quantile %v from %v to %v: %v, want %v and a tenth more at most", q.q, q.from, q.to, got, q.want)
		}
	}
}
