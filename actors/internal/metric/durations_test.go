package metric

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Durations fall into the bucket whose upper bound is the next power of two.
func TestDurations(t *testing.T) {
	d := NewDurations("x_seconds", "Some.")
	var counted Tally
	for _, v := range []time.Duration{
		-time.Second, 0, 64 * time.Microsecond, 65 * time.Microsecond, 128 * time.Microsecond, time.Second, time.Hour,
	} {
		counted.Add(v)
	}
	d.Add(&counted)
	reg := prometheus.NewPedanticRegistry()
	if err := reg.Register(d); err != nil {
		t.Fatal(err)
	}
	got, err := reg.Gather()
	if err != nil || len(got) != 1 {
		t.Fatalf("gather: %v %v", got, err)
	}
	hist := got[0].GetMetric()[0].GetHistogram()
	if hist.GetSampleCount() != 7 || hist.GetBucket()[0].GetCumulativeCount() != 3 ||
		hist.GetBucket()[1].GetCumulativeCount() != 5 || hist.GetBucket()[durationBuckets-1].GetCumulativeCount() != 6 {
		t.Errorf("histogram %v", hist)
	}
	if b := hist.GetBucket()[0].GetUpperBound(); b != 64e-6 {
		t.Errorf("the first bucket ends at %v", b)
	}
}
