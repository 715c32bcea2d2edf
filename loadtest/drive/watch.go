package drive

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
)

// pollInterval is how often a watch looks: no moment is shorter.
const pollInterval = 200 * time.Millisecond

// maxSamples is how many a run's course is to have, unless it lasts longer than it was to.
const maxSamples = 240

// sampler looks at a run as it goes on: for the line that is shown meanwhile, and for the
// pictures of its course.
type sampler struct {
	now  func() time.Duration
	live func() verify.Live
	// ack and delivery have what came since the last look.
	ack, delivery *report.Latency

	mu sync.Mutex
	// forTimeline is the one that goes on, forProgress what the next forProgress will tell of.
	forTimeline, forProgress openSample
	timeline                 report.Timeline
}

// newSampler returns one for a run that is to last so long, with a line every so often.
func newSampler(now func() time.Duration, live func() verify.Live, length, line time.Duration) *sampler {
	return &sampler{
		now: now, live: live, ack: report.NewCoarseLatency(), delivery: report.NewCoarseLatency(),
		forTimeline: newOpenSample(sampleLength(length)), forProgress: newOpenSample(line),
	}
}

// sampleLength is how long a moment is of a run that lasts so long: a round time.
func sampleLength(length time.Duration) time.Duration {
	for _, d := range []time.Duration{
		pollInterval, 500 * time.Millisecond, time.Second, 2 * time.Second, 5 * time.Second, 10 * time.Second, 30 * time.Second, time.Minute,
	} {
		if length <= d*maxSamples {
			return d
		}
	}
	return 5 * time.Minute
}

// poll takes what has come since the last one. It is true with the figures of a line
// when it is time for one.
func (w *sampler) poll() (report.Sample, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now, live := w.now(), w.live()
	w.ack.Drain(w.forTimeline.ack, w.forProgress.ack)
	w.delivery.Drain(w.forTimeline.delivery, w.forProgress.delivery)
	if m, over := w.forTimeline.finish(now, live, 0); over {
		w.timeline.Samples = append(w.timeline.Samples, m)
	}
	return w.forProgress.finish(now, live, 0)
}

// addEvent notes what was done, and that nobody looks how long it shows.
func (w *sampler) addEvent(at time.Duration, what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timeline.Events = append(w.timeline.Events, report.Event{At: at, What: what})
}

// snapshot is the course up to now. What is left of the last moment counts if it is
// half a one or more: less would not show the speed.
func (w *sampler) snapshot() report.Timeline {
	w.poll()
	w.mu.Lock()
	defer w.mu.Unlock()
	c := w.timeline
	if m, over := w.forTimeline.finish(w.now(), w.live(), w.forTimeline.length/2); over {
		c.Samples = append(c.Samples, m)
	}
	return c
}

// openSample is a time that goes on.
type openSample struct {
	length        time.Duration
	from          time.Duration
	before        verify.Live
	ack, delivery *report.Histogram
}

func newOpenSample(length time.Duration) openSample {
	return openSample{length: length, ack: report.NewHistogram(), delivery: report.NewHistogram()}
}

// finish returns the span's figures, and begins the next one, if it has lasted long enough
// but for early, or for half a look.
func (s *openSample) finish(now time.Duration, live verify.Live, early time.Duration) (report.Sample, bool) {
	past := now - s.from
	if past < s.length-max(early, pollInterval/2) {
		return report.Sample{}, false
	}
	perSecond := func(n int64) float64 { return float64(n) / past.Seconds() }
	m := report.Sample{
		From: s.from, To: now, Acked: perSecond(live.Acked - s.before.Acked), Settled: perSecond(live.Settled - s.before.Settled),
		Open: live.Open, Failed: live.Failed - s.before.Failed, Ack: s.ack.Take(), Delivery: s.delivery.Take(),
	}
	s.from, s.before = now, live
	return m, true
}

// timeline is how the run went, with all that was done meanwhile.
func (r *testRun) timeline() report.Timeline {
	c := r.sampler.snapshot()
	c.Began, c.Begin, c.End = r.clock.begin, r.measured[0], r.measured[1]
	c.Events = append(c.Events, r.outages.events()...)
	slices.SortStableFunc(c.Events, func(a, b report.Event) int { return cmp.Compare(a.At, b.At) })
	return c
}
