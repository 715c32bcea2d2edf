// Package report turns a load test's observations into figures and a verdict, and writes them as
// text or JSON. Start with report.go.
package report

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/waystation/waystation/loadtest/verify"
)

// Report is a test's result. Its fields are those of the JSON report.
type Report struct {
	verify.Totals

	AckedPerS   float64   `json:"acked_per_s"`
	SettledPerS float64   `json:"settled_per_s"`
	AckMs       Quantiles `json:"ack_ms"`
	DeliveryMs  Quantiles `json:"delivery_ms"`
	MaxGapMs    float64   `json:"max_gap_ms"`

	// These are null with --target, whose nodes may have other work, and on systems that do not
	// report them.
	RSSMb              *float64 `json:"rss_mb"` // MiB
	CPUSPerMillion     *float64 `json:"cpu_s_per_million"`
	DiskBytesPerPacket *float64 `json:"disk_bytes_per_packet"`
	// Busiest is nil if the nodes were not profiled, or were almost idle.
	Busiest *Busiest `json:"busiest,omitempty"`

	Nodes      int    `json:"nodes"`
	Partitions int    `json:"partitions"`
	Seed       uint64 `json:"seed"`
	Verdict    string `json:"verdict"`

	// Scenario is nil without --scenario.
	Scenario *Scenario `json:"scenario,omitempty"`

	// Notes go to standard error.
	Notes []string `json:"-"`
}

// Figures holds a test's measurements.
type Figures struct {
	// Measured is the length of the measured period. Acked and Settled count the packets in it.
	Measured       time.Duration
	Acked, Settled int64
	Ack, Delivery  Quantiles
	Gap            time.Duration
	Nodes          int
	Partitions     int
	Seed           uint64
	// Usage covers the measured period, except for the memory peak. It is nil with --target.
	Usage   *Usage
	Busiest *Busiest
}

// Usage is the local nodes' resource use. A negative value means unknown.
type Usage struct {
	// RSSBytes is the peak, summed over the nodes.
	RSSBytes int64
	// CPU of all nodes in user and system mode.
	CPU time.Duration
	// DiskBytes is the number of bytes written.
	DiskBytes int64
}

// Since returns the use since an earlier reading. The memory peak stays that of the whole test. A
// figure is unknown if it is unknown in either reading, or if it decreased.
func (u Usage) Since(earlier Usage) Usage {
	u.CPU = since(u.CPU, earlier.CPU)
	u.DiskBytes = since(u.DiskBytes, earlier.DiskBytes)
	return u
}

func since[T ~int64](now, earlier T) T {
	if earlier < 0 || now < earlier {
		return -1
	}
	return now - earlier
}

// New builds a report from the totals and the measurements.
func New(t verify.Totals, f Figures) Report {
	r := Report{
		Totals: t, AckMs: f.Ack, DeliveryMs: f.Delivery, MaxGapMs: round(float64(f.Gap.Microseconds()) / 1000),
		Nodes: f.Nodes, Partitions: f.Partitions, Seed: f.Seed,
		Verdict: Verdict(t), Busiest: f.Busiest,
	}
	if s := f.Measured.Seconds(); s > 0 {
		r.AckedPerS, r.SettledPerS = round(float64(f.Acked)/s), round(float64(f.Settled)/s)
	}
	if u := f.Usage; u != nil {
		acked := float64(max(f.Acked, 1))
		r.RSSMb = optional(u.RSSBytes >= 0, float64(u.RSSBytes)/(1<<20))
		r.CPUSPerMillion = optional(u.CPU >= 0, u.CPU.Seconds()/acked*1e6)
		r.DiskBytesPerPacket = optional(u.DiskBytes >= 0, float64(u.DiskBytes)/acked)
	}
	return r
}

func optional(is bool, value float64) *float64 {
	if !is {
		return nil
	}
	value = round(value)
	return &value
}

// round keeps three decimals, the most that any figure here is accurate to.
func round(x float64) float64 { return math.Round(x*1000) / 1000 }

// Verdict returns "ok", or what was violated and how often.
func Verdict(t verify.Totals) string {
	var violated []string
	for _, v := range []struct {
		count int64
		what  string
	}{
		{t.Lost, "lost"},
		{t.Duplicated, "duplicated"},
		{t.Reordered, "reordered"},
		{t.StaleAccepted, "stale_accepted"},
		{t.Corrupt, "with corrupt content"},
		{t.Unmarked, "resent and not marked duplicate"},
		{t.Unnumbered, "without a valid sequence"},
		{t.NotLinear, "with a history that is not linearizable"},
		{t.TwoHolders, "leased to two workers at once"},
	} {
		if v.count > 0 {
			violated = append(violated, fmt.Sprintf("%d %s", v.count, v.what))
		}
	}
	if len(violated) == 0 {
		return "ok"
	}
	return strings.Join(violated, ", ")
}

// OK reports whether every promise held and every goal was met.
func (r *Report) OK() bool { return r.Verdict == "ok" }

// WriteJSON writes the report as one indented object and a newline.
func (r *Report) WriteJSON(w io.Writer) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	if err := e.Encode(r); err != nil {
		return fmt.Errorf("write report: %w", err)
	}
	return nil
}

// WriteText writes the text report. worked is true if workers ran.
func (r *Report) WriteText(w io.Writer, worked bool) error {
	var b strings.Builder
	line := func(name, format string, args ...any) {
		fmt.Fprintf(&b, "%-10s %s\n", name, fmt.Sprintf(format, args...))
	}
	line("sent", "%d: %d acknowledged, %d rejected, %d unknown; %d receipts marked duplicate",
		r.Sent, r.Acked, r.Rejected, r.Unknown, r.Deduplicated)
	line("speed", "%.0f acknowledged/s, %.0f settled/s; longest gap between receipts %.0f ms", r.AckedPerS, r.SettledPerS, r.MaxGapMs)
	line("ack", "%v", r.AckMs)
	if worked {
		line("worked", "%d delivered, %d settled, %d dead, %d redelivered", r.Delivered, r.Settled, r.Dead, r.Redelivered)
		line("delivery", "%v", r.DeliveryMs)
	}
	if usage := r.usage(); usage != "" {
		line("nodes", "%d with %d partitions: %s", r.Nodes, r.Partitions, usage)
	} else {
		line("nodes", "%d with %d partitions", r.Nodes, r.Partitions)
	}
	if r.Busiest != nil {
		line("goroutines", "%v", r.Busiest)
	}
	if r.Scenario != nil {
		for _, text := range r.Scenario.Lines {
			line(r.Scenario.Name, "%s", text)
		}
	}
	line("promises", "%d lost, %d duplicated, %d reordered, %d stale lease tokens accepted", r.Lost, r.Duplicated, r.Reordered, r.StaleAccepted)
	line("verdict", "%s (seed %d)", r.Verdict, r.Seed)
	if _, err := io.WriteString(w, b.String()); err != nil {
		return fmt.Errorf("write report: %w", err)
	}
	return nil
}

func (r *Report) usage() string {
	var parts []string
	for _, p := range []struct {
		value  *float64
		format string
	}{
		{r.RSSMb, "%.0f MiB peak memory"},
		{r.CPUSPerMillion, "%.2f CPU s per million packets"},
		{r.DiskBytesPerPacket, "%.0f bytes written per packet"},
	} {
		if p.value != nil {
			parts = append(parts, fmt.Sprintf(p.format, *p.value))
		}
	}
	return strings.Join(parts, ", ")
}

// String formats the quantiles on one line.
func (q Quantiles) String() string {
	return fmt.Sprintf("p50 %.2f ms, p90 %.2f, p99 %.2f, p99.9 %.2f, max %.2f", q.P50, q.P90, q.P99, q.P999, q.Max)
}
