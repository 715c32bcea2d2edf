package drive

import (
	"sync"
	"time"

	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
)

// pollInterval is how often a sampler is polled, and so the shortest sample.
const pollInterval = 200 * time.Millisecond

// maxSamples is the most samples that a timeline has, unless the test lasts longer than planned.
const maxSamples = 240

// sampler turns the running test's counters and latencies into samples, for the progress line and
// for the timeline on the HTML page.
type sampler struct {
	now  func() time.Duration
	live func() verify.Live
	// ack and delivery hold the latencies recorded since the last poll.
	ack, delivery *report.Latency

	mu sync.Mutex
	// forTimeline and forProgress are the two samples being collected.
	forTimeline, forProgress openSample
	timeline                 report.Timeline
}

// newSampler returns a sampler for a test of the given length, with the given time between progress
// lines.
func newSampler(now func() time.Duration, live func() verify.Live, length, line time.Duration) *sampler {
	return &sampler{
		now: now, live: live, ack: report.NewCoarseLatency(), delivery: report.NewCoarseLatency(),
		forTimeline: newOpenSample(sampleLength(length)), forProgress: newOpenSample(line),
	}
}

// sampleLength returns a round sample length for a test of the given length.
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

// poll collects the data recorded since the last poll. When a progress line is due, it returns that
// line's sample and true.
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

// addEvent adds an event without a recovery time to the timeline.
func (w *sampler) addEvent(at time.Duration, what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timeline.Events = append(w.timeline.Events, report.Event{At: at, What: what})
}

// snapshot returns the timeline so far. It includes the unfinished sample if that is at least half
// complete; a shorter one would not show the true rate.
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

// openSample is a sample that is still being collected.
type openSample struct {
	length        time.Duration
	from          time.Duration
	before        verify.Live
	ack, delivery *report.Histogram
}

func newOpenSample(length time.Duration) openSample {
	return openSample{length: length, ack: report.NewHistogram(), delivery: report.NewHistogram()}
}

// finish returns the sample and starts the next one, if the sample is long enough. It may be short
// by early or by half a poll interval, whichever is more.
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
