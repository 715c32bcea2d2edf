package report

import (
	"fmt"
	"html/template"
	"math"
	"slices"
	"strings"
)

// TimelineChart is a chart of the timeline on the HTML page.
type TimelineChart struct {
	Title string
	// Description replaces the chart for screen readers.
	Description string
	Legend      []chartLine
	// Area is the content of the chart's svg element.
	Area template.HTML
}

// quantity defines one line of a chart. value returns NaN for a sample without a value.
type quantity struct {
	name, class string
	value       func(*Sample) float64
}

// latencyQuantities returns the lines of a latency chart.
func latencyQuantities(latency func(*Sample) *Quantiles) []quantity {
	line := func(name string, pick func(*Quantiles) float64) quantity {
		return quantity{name: name, class: name, value: func(s *Sample) float64 {
			if q := latency(s); q.Max > 0 {
				return pick(q)
			}
			return math.NaN()
		}}
	}
	return []quantity{
		line("max", func(q *Quantiles) float64 { return q.Max }),
		line("p99", func(q *Quantiles) float64 { return q.P99 }),
		line("p90", func(q *Quantiles) float64 { return q.P90 }),
		line("p50", func(q *Quantiles) float64 { return q.P50 }),
	}
}

// chart plots quantities over time: milliseconds on a logarithmic axis if isLatency is set, and
// packets per second otherwise. The timeline must have samples.
func (t *Timeline) chart(title string, isLatency bool, quantities []quantity) TimelineChart {
	formatAxis, formatValue := Count, func(v float64) string { return Count(v) + "/s" }
	if isLatency {
		formatAxis, formatValue = formatDuration, func(v float64) string { return Millis(v) + " ms" }
	}
	end := t.Samples[len(t.Samples)-1].To
	c := chart{x: axis{high: end.Seconds(), format: func(v float64) string { return fmt.Sprintf("%.6g s", v) }}}
	for _, q := range quantities {
		c.lines = append(c.lines, chartLine{Series: t.series(q), Class: q.class})
	}
	c.y = fitAxis(c.lines, 1, isLatency, formatAxis)
	if t.End > 0 {
		c.phases = []band{{0, t.Begin.Seconds(), "warm-up"}, {t.End.Seconds(), end.Seconds(), "drain"}}
	}
	for _, e := range t.Events {
		c.events = append(c.events, band{e.At.Seconds(), (e.At + e.Recovery).Seconds(), e.label()})
	}
	for i := range t.Samples {
		c.tooltips = append(c.tooltips, tooltip(&t.Samples[i], quantities, formatValue))
	}
	return TimelineChart{
		Title: title, Legend: c.lines, Area: template.HTML(c.draw()), // draw escapes all text
		Description: fmt.Sprintf("%s over %s seconds: %s", title, seconds(end), describe(c.lines, formatAxis)),
	}
}

// series returns a quantity's value at the middle of each sample.
func (t *Timeline) series(q quantity) Series {
	series := Series{Name: q.name}
	for i := range t.Samples {
		s := &t.Samples[i]
		series.Points = append(series.Points, [2]float64{(s.From + s.To).Seconds() / 2, q.value(s)})
	}
	return series
}

// tooltip lists a sample's values.
func tooltip(s *Sample, quantities []quantity, format func(float64) string) band {
	rows := []string{seconds(s.To) + " s"}
	for _, q := range quantities {
		if v := q.value(s); !math.IsNaN(v) {
			rows = append(rows, q.name+" "+format(v))
		}
	}
	if len(rows) == 1 {
		rows = append(rows, "no packets")
	}
	return band{s.From.Seconds(), s.To.Seconds(), strings.Join(rows, "\n")}
}

// describe lists the median and the peak of each line.
func describe(lines []chartLine, format func(float64) string) string {
	var parts []string
	for _, l := range lines {
		var values []float64
		for _, p := range slices.Concat(splitAtGaps(l.Points)...) {
			values = append(values, p[1])
		}
		if len(values) == 0 {
			continue
		}
		slices.Sort(values)
		parts = append(parts, fmt.Sprintf("%s: median %s, peak %s", l.Name, format(values[len(values)/2]), format(values[len(values)-1])))
	}
	return strings.Join(parts, "; ")
}
