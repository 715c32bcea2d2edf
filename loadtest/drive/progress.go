package drive

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/loadtest/report"
)

// progressDisplay shows a progress line, which a terminal (live) overwrites in place, and permanent
// lines above it.
type progressDisplay struct {
	w    io.Writer
	live bool

	mu   sync.Mutex
	line string
}

// setLine replaces the progress line.
func (s *progressDisplay) setLine(line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.line = line
	if s.live {
		fmt.Fprint(s.w, overwriteLine(line))
	} else {
		fmt.Fprintln(s.w, line)
	}
}

// overwriteLine returns the text that replaces the terminal's last line. It turns line wrapping
// off, because a wrapped line could not be overwritten.
func overwriteLine(line string) string { return "\r\033[?7l" + line + "\033[K\033[?7h" }

// printAbove writes a permanent line.
func (s *progressDisplay) printAbove(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.live {
		fmt.Fprintf(s.w, "\r%s\033[K\n%s", text, overwriteLine(s.line))
	} else {
		fmt.Fprintln(s.w, text)
	}
}

// Write prints the output of another process above the progress line, where it is not overwritten.
func (s *progressDisplay) Write(text []byte) (int, error) {
	s.printAbove(strings.TrimSuffix(string(text), "\n"))
	return len(text), nil
}

// clear removes the progress line.
func (s *progressDisplay) clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.line = ""; s.live {
		fmt.Fprint(s.w, "\r\033[K")
	}
}

// announce prints an event with its time.
func (r *testRun) announce(at time.Duration, what string) {
	r.display.printAbove(fmt.Sprintf("%6.2fs ! %s", at.Seconds(), what))
}

// progressInterval returns the time between progress lines: a second on a terminal, otherwise long
// enough for about thirty lines in total.
func progressInterval(live bool, length time.Duration) time.Duration {
	if live {
		return time.Second
	}
	return max(time.Second, (length / 30).Truncate(time.Second))
}

// showProgress polls the sampler and shows progress lines until ctx ends.
func (r *testRun) showProgress(ctx context.Context) {
	defer r.display.clear()
	var speeds sparkline
	for cadence.Next(ctx, pollInterval, nil) {
		if m, ok := r.sampler.poll(); ok {
			speeds.add(m.Acked)
			r.display.setLine(r.progressLine(m, speeds.String()))
		}
	}
}

// progressLine formats a sample. A narrow terminal may cut off the end of the line.
func (r *testRun) progressLine(m report.Sample, speeds string) string {
	parts := []string{fmt.Sprintf("%4.0fs %s", m.To.Seconds(), *r.phase.Load())}
	add := func(format string, args ...any) { parts = append(parts, fmt.Sprintf(format, args...)) }
	if found := r.readBack.packetsFound.Load(); found > 0 {
		add("%s packets of %d repositories read", report.Count(float64(found)), r.readBack.reposRead.Load())
		return strings.Join(parts, "  ")
	}
	if r.display.live {
		add("%s", speeds)
	}
	add("%s acked/s", report.Count(m.Acked))
	if r.o.Work {
		add("%s settled/s", report.Count(m.Settled))
	}
	if m.Ack.Max > 0 {
		add("ack p50 %s p99 %s ms", report.Millis(m.Ack.P50), report.Millis(m.Ack.P99))
	}
	if r.o.Work {
		add("%s unsettled", report.Count(float64(m.Open)))
	}
	if done := r.outages.countsByKind(); done != "" {
		add("faults: %s", done)
	}
	add("%s failed", report.Count(float64(r.verifier.Live().Failed)))
	return strings.Join(parts, "  ")
}

// sparkline draws the throughput of the latest progress lines.
type sparkline struct{ rates []float64 }

const sparklineLength = 16

func (t *sparkline) add(speed float64) {
	t.rates = append(t.rates, speed)
	t.rates = t.rates[max(0, len(t.rates)-sparklineLength):]
}

// String returns one bar per rate, scaled to the highest rate.
func (t *sparkline) String() string {
	bars := []rune("▁▂▃▄▅▆▇█")
	most := slices.Max(append([]float64{1}, t.rates...))
	picture := make([]rune, len(t.rates))
	for i, speed := range t.rates {
		picture[i] = bars[int(speed/most*float64(len(bars)-1)+0.5)]
	}
	return string(picture)
}
