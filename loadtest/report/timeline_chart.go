package report

import (
	"fmt"
	"html/template"
	"math"
	"slices"
	"strings"
	"time"
)

// Chart is a picture of a run's course on the page. Lines are drawn in a square of
// chartSize that is stretched over the place there is; words and numbers lie above it as
// text of the page, so that they stay legible on a narrow screen.
type Chart struct {
	Title string
	// About says in a sentence what there is to see.
	About   string
	Lines   []chartLine
	X, Y    []tick
	Phases  []band
	Events  []band
	Moments []band // each with its values
}

const chartSize = 1000

// chartLine is one quantity; Class gives it its colour.
type chartLine struct {
	Name, Class string
	Path        string
}

// tick is a value of an axis; At is how far along, in percent.
type tick struct {
	At   float64
	Text string
}

// band is a part of the time; From and Width are percent.
type band struct {
	From, Width float64
	// Text is what it is, Number which one, where they have numbers; Row keeps neighbours' words apart.
	Text        string
	Number, Row int
}

// Late says that there is more room for words to the left of the band.
func (b band) Late() bool { return b.From > 50 }

// Last says that there is no room for words to its right.
func (b band) Last() bool { return b.From > 85 }

// quantity is what a line shows: its value of a moment, and whether it has one.
type quantity struct {
	name, class string
	of          func(m *Sample) (float64, bool)
}

// latencies are the quantities of a latency.
func latencies(of func(m *Sample) *Quantiles) []quantity {
	one := func(name string, value func(q *Quantiles) float64) quantity {
		return quantity{name: name, class: name, of: func(m *Sample) (float64, bool) {
			q := of(m)
			return value(q), q.Max > 0
		}}
	}
	return []quantity{
		one("max", func(q *Quantiles) float64 { return q.Max }),
		one("p99", func(q *Quantiles) float64 { return q.P99 }),
		one("p90", func(q *Quantiles) float64 { return q.P90 }),
		one("p50", func(q *Quantiles) float64 { return q.P50 }),
	}
}

// draw makes a chart of quantities over the run's course; log says that it is of
// milliseconds, on a logarithmic scale.
func (c *Timeline) draw(title string, log bool, all []quantity) *Chart {
	y := axis{log: log, from: chartSize, to: 0, least: math.Inf(1)}
	for i := range c.Samples {
		for _, q := range all {
			if v, ok := q.of(&c.Samples[i]); ok {
				y.least, y.most = min(y.least, v), max(y.most, v)
			}
		}
	}
	y.round()
	ch := &Chart{Title: title, X: c.times(), Phases: c.phases(), Events: c.marks()}
	for _, v := range y.ticks() {
		text := Count(v)
		if log {
			text = formatDuration(v)
		}
		ch.Y = append(ch.Y, tick{At: 100 - y.place(v)/chartSize*100, Text: text})
	}
	for _, q := range all {
		ch.Lines = append(ch.Lines, chartLine{Name: q.name, Class: q.class, Path: c.path(y, q)})
	}
	for i := range c.Samples {
		ch.Moments = append(ch.Moments, c.values(&c.Samples[i], log, all))
	}
	ch.About = c.about(title, log, all)
	return ch
}

// round widens the axis to what its ticks can name.
func (a *axis) round() {
	switch {
	case a.most <= 0:
		a.least, a.most, a.log = 0, 1, false
	case a.log:
		a.least, a.most = math.Pow(10, math.Floor(math.Log10(a.least))), math.Pow(10, math.Ceil(math.Log10(a.most)))
		a.most = max(a.most, a.least*10)
	default:
		a.least, a.most = 0, a.most*1.05
	}
}

// path is a quantity's line, broken where it has no value.
func (c *Timeline) path(y axis, q quantity) string {
	var b strings.Builder
	drawn := false
	for i := range c.Samples {
		m := &c.Samples[i]
		v, ok := q.of(m)
		if !ok {
			drawn = false
			continue
		}
		x := c.at((m.From+m.To)/2) * chartSize / 100
		if drawn {
			fmt.Fprintf(&b, "L%.1f %.1f", x, y.place(v))
		} else {
			// With round ends a line of no length is a dot: one moment alone is seen too.
			fmt.Fprintf(&b, "M%.1f %.1fh0", x, y.place(v))
		}
		drawn = true
	}
	return b.String()
}

// end of the course.
func (c *Timeline) end() time.Duration {
	if len(c.Samples) == 0 {
		return time.Second
	}
	return c.Samples[len(c.Samples)-1].To
}

// at is how far along a time is, in percent.
func (c *Timeline) at(t time.Duration) float64 {
	return min(max(float64(t)/float64(c.end())*100, 0), 100)
}

func (c *Timeline) between(from, to time.Duration, text string) band {
	return band{From: c.at(from), Width: c.at(to) - c.at(from), Text: text}
}

// times are the ticks of the time's axis.
func (c *Timeline) times() (ticks []tick) {
	x := axis{most: c.end().Seconds()}
	for _, v := range x.ticks() {
		ticks = append(ticks, tick{At: v / x.most * 100, Text: fmt.Sprintf("%g s", v)})
	}
	return ticks
}

// phases are the times that no figures are taken of.
func (c *Timeline) phases() (all []band) {
	if c.End == 0 {
		return nil
	}
	for _, b := range []band{c.between(0, c.Begin, "warm-up"), c.between(c.End, c.end(), "drain")} {
		if b.Width > 0 {
			all = append(all, b)
		}
	}
	return all
}

// eventRows is in how many rows the numbers of events stand.
const eventRows = 3

// manyEvents leave room for their numbers only.
const manyEvents = 15

// Many says that there is no room for what the events were.
func (ch *Chart) Many() bool { return len(ch.Events) > manyEvents }

// marks are the events, from each until there were receipts from everywhere again.
func (c *Timeline) marks() (all []band) {
	for i, e := range c.Events {
		b := c.between(e.At, e.At+e.Recovery, e.label())
		b.Number, b.Row = i+1, i%eventRows
		all = append(all, b)
	}
	return all
}

// values has a moment tell its values.
func (c *Timeline) values(m *Sample, log bool, all []quantity) band {
	words := []string{seconds(m.To) + " s"}
	for _, q := range all {
		v, ok := q.of(m)
		switch {
		case !ok:
		case log:
			words = append(words, q.name+" "+Millis(v)+" ms")
		default:
			words = append(words, q.name+" "+Count(v)+"/s")
		}
	}
	if len(words) == 1 {
		words = append(words, "none")
	}
	return c.between(m.From, m.To, strings.Join(words, "\n"))
}

// about tells each quantity's median and highest value.
func (c *Timeline) about(title string, log bool, all []quantity) string {
	var parts []string
	for _, q := range all {
		var values []float64
		for i := range c.Samples {
			if v, ok := q.of(&c.Samples[i]); ok {
				values = append(values, v)
			}
		}
		if len(values) == 0 {
			continue
		}
		slices.Sort(values)
		tell := Count
		if log {
			tell = formatDuration
		}
		parts = append(parts, fmt.Sprintf("%s %s in the median, %s at most", q.name, tell(values[len(values)/2]), tell(values[len(values)-1])))
	}
	return fmt.Sprintf("%s over %s seconds: %s", title, seconds(c.end()), strings.Join(parts, "; "))
}

// percent is a length in a style.
func percent(v float64) template.CSS { return template.CSS(fmt.Sprintf("%.2f%%", v)) }
