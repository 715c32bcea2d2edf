package report

import (
	"fmt"
	"html"
	"math"
	"slices"
	"strings"
)

// The size of a standalone chart and the margins of its plot area, in pixels.
const (
	imageWidth, imageHeight                          = 760, 360
	marginLeft, marginRight, marginTop, marginBottom = 70, 20, 44, 64

	areaWidth  = imageWidth - marginLeft - marginRight
	areaHeight = imageHeight - marginTop - marginBottom
)

const (
	maxTicks = 6
	// maxMarkers is the most points of a series that are drawn as dots.
	maxMarkers = 60
	// Event labels rotate through eventRows rows, so that neighbours do not overlap.
	eventRows, eventRowHeight = 3, 19
	// maxLabelledEvents is the most events that are shown with a label beside their number.
	maxLabelledEvents = 15
)

// seriesColours are distinguishable with colour blindness.
var seriesColours = []string{"#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#555555"}

// chart draws the plot area of every chart as SVG. Positions are percentages and only the lines are
// stretched, so the area can have any size and its text stays legible on a narrow screen.
type chart struct {
	x, y    axis
	lines   []chartLine
	markers bool
	// phases are shaded, events are numbered, and tooltips appear under the pointer.
	phases, events, tooltips []band
}

// chartLine is one series. A point whose y is NaN interrupts the line. Class is its CSS class.
type chartLine struct {
	Series
	Class string
}

// band is a labelled range of the x axis.
type band struct {
	from, to float64
	text     string
}

// SVG returns the plot as a self-contained image.
func (p *Plot) SVG() string {
	c := chart{markers: true}
	for _, s := range p.Series {
		c.lines = append(c.lines, chartLine{Series: s})
	}
	c.x, c.y = fitAxis(c.lines, 0, false, formatTick), fitAxis(c.lines, 1, p.LogY, formatTick)

	var b strings.Builder
	writeLine(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %[1]d %[2]d" width="%[1]d" height="%[2]d" font-family="system-ui,sans-serif" font-size="12" fill="#222">`,
		imageWidth, imageHeight)
	b.WriteString(`<rect width="100%" height="100%" fill="#fff"/>` + "\n")
	writeLine(&b, `<text x="%d" y="18" font-size="14" font-weight="600">%s</text>`, marginLeft, html.EscapeString(p.Title))
	for i, s := range p.Series {
		left := marginLeft + i*areaWidth/len(p.Series)
		writeLine(&b, `<rect x="%d" y="27" width="12" height="4" fill="%s"/><text x="%d" y="34">%s</text>`, left, colourOf(i), left+17, html.EscapeString(s.Name))
	}
	writeLine(&b, `<svg x="%d" y="%d" width="%d" height="%d" overflow="visible">%s</svg>`, marginLeft, marginTop, areaWidth, areaHeight, c.draw())
	writeLine(&b, `<text x="%d" y="%d" text-anchor="middle">%s</text>`, marginLeft+areaWidth/2, marginTop+areaHeight+38, html.EscapeString(p.X))
	writeLine(&b, `<text x="14" y="%[1]d" text-anchor="middle" transform="rotate(-90 14 %[1]d)">%[2]s</text>`, marginTop+areaHeight/2, html.EscapeString(p.Y))
	b.WriteString("</svg>\n")
	return b.String()
}

// draw returns the content of an svg element that covers the plot area. Labels lie outside that
// element, so its overflow must be visible. All text is escaped.
func (c *chart) draw() string {
	var b strings.Builder
	for _, p := range c.phases {
		writeLine(&b, `<svg class="phase" %s><rect width="100%%" height="100%%"/><text x="5" y="100%%" dy="-7">%s</text></svg>`, c.bounds(p), html.EscapeString(p.text))
	}
	c.drawGrid(&b)
	c.drawEvents(&b)
	for i, l := range c.lines {
		c.drawLine(&b, l, colourOf(i))
	}
	for _, t := range c.tooltips {
		writeLine(&b, `<rect class="sample" %s><title>%s</title></rect>`, c.bounds(t), html.EscapeString(t.text))
	}
	return b.String()
}

func (c *chart) drawGrid(b *strings.Builder) {
	for _, v := range c.y.ticks() {
		writeLine(b, `<line class="grid" x2="100%%" y1="%.2[1]f%%" y2="%.2[1]f%%" stroke="#ddd"/><text x="-6" y="%.2[1]f%%" dy="4" text-anchor="end">%[2]s</text>`,
			100-c.y.percent(v), c.y.format(v))
	}
	for _, v := range c.x.ticks() {
		writeLine(b, `<line class="grid" x1="%.2[1]f%%" x2="%.2[1]f%%" y2="100%%" stroke="#eee"/><text x="%.2[1]f%%" y="100%%" dy="16" text-anchor="middle">%[2]s</text>`,
			c.x.percent(v), c.x.format(v))
	}
}

func (c *chart) drawEvents(b *strings.Builder) {
	// Last event first, so that a label covers the lines of later events.
	for i, e := range slices.Backward(c.events) {
		x, top := c.x.percent(e.from), -(i%eventRows+1)*eventRowHeight
		anchor, dx, label := "start", 4, ""
		if x > 85 { // no room to the right
			anchor, dx = "end", -4
		}
		if len(c.events) <= maxLabelledEvents {
			label = "<tspan> " + html.EscapeString(e.text) + "</tspan>"
		}
		writeLine(b, `<g class="event"><rect %s/><line x1="%.2f%%" x2="%.2f%%" y1="%d" y2="100%%"/><text x="%.2f%%" dx="%d" y="%d" text-anchor="%s">%d%s</text></g>`,
			c.bounds(e), x, x, top, x, dx, top+11, anchor, i+1, label)
	}
}

func (c *chart) drawLine(b *strings.Builder, l chartLine, colour string) {
	// A polyline cannot use percentages, so it gets a coordinate system that stretches.
	writeLine(b, `<svg viewBox="0 0 %d %d" preserveAspectRatio="none" overflow="visible">`, areaWidth, areaHeight)
	for _, piece := range splitAtGaps(l.Points) {
		points := make([]string, len(piece))
		for i, p := range piece {
			points[i] = fmt.Sprintf("%.1f,%.1f", c.x.percent(p[0])*areaWidth/100, (100-c.y.percent(p[1]))*areaHeight/100)
		}
		if len(points) == 1 { // with round caps, a line of length zero is a dot
			points = append(points, points[0])
		}
		writeLine(b, `<polyline class="line %s" points="%s" fill="none" stroke="%s" stroke-width="2"/>`, l.Class, strings.Join(points, " "), colour)
	}
	b.WriteString("</svg>\n")
	if c.markers && len(l.Points) <= maxMarkers {
		for _, p := range l.Points {
			writeLine(b, `<circle cx="%.2f%%" cy="%.2f%%" r="3" fill="%s"/>`, c.x.percent(p[0]), 100-c.y.percent(p[1]), colour)
		}
	}
}

// bounds returns the SVG attributes of a band's rectangle.
func (c *chart) bounds(r band) string {
	from := c.x.percent(r.from)
	return fmt.Sprintf(`x="%.2f%%" width="%.2f%%" height="100%%"`, from, c.x.percent(r.to)-from)
}

// splitAtGaps returns the non-empty stretches of points between those whose y is NaN.
func splitAtGaps(points [][2]float64) (pieces [][][2]float64) {
	start := 0
	for i := range len(points) + 1 {
		if i < len(points) && !math.IsNaN(points[i][1]) {
			continue
		}
		if i > start {
			pieces = append(pieces, points[start:i])
		}
		start = i + 1
	}
	return pieces
}

func colourOf(series int) string { return seriesColours[series%len(seriesColours)] }

func writeLine(b *strings.Builder, format string, args ...any) { fmt.Fprintf(b, format+"\n", args...) }

// axis maps values to positions and labels.
type axis struct {
	low, high float64
	log       bool
	format    func(float64) string
}

// fitAxis returns an axis that holds coordinate k (0 for x, 1 for y) of all points. A linear axis
// starts at 0, and a logarithmic one spans whole powers of ten.
func fitAxis(lines []chartLine, k int, log bool, format func(float64) string) axis {
	a := axis{low: math.Inf(1), log: log, format: format}
	for _, l := range lines {
		for _, p := range l.Points {
			if v := p[k]; v > 0 {
				a.low, a.high = min(a.low, v), max(a.high, v)
			}
		}
	}
	switch {
	case a.high == 0:
		a.low, a.high, a.log = 0, 1, false
	case log:
		a.low = math.Pow(10, math.Floor(math.Log10(a.low)))
		a.high = max(math.Pow(10, math.Ceil(math.Log10(a.high))), a.low*10)
	default:
		a.low, a.high = 0, a.high*1.05
	}
	return a
}

// percent returns a value's position along the axis, from 0 to 100.
func (a axis) percent(v float64) float64 {
	v = min(max(v, a.low), a.high)
	if a.log {
		return 100 * math.Log(v/a.low) / math.Log(a.high/a.low)
	}
	return 100 * v / a.high
}

// ticks returns round values along the axis.
func (a axis) ticks() (values []float64) {
	if a.log {
		for v := a.low; v <= a.high*1.001; v *= 10 {
			values = append(values, v)
		}
		return values
	}
	step := math.Pow(10, math.Floor(math.Log10(a.high/maxTicks)))
	for _, k := range []float64{1, 2, 5, 10} {
		if a.high/(step*k) <= maxTicks {
			step *= k
			break
		}
	}
	for v := 0.0; v <= a.high*1.001; v += step {
		values = append(values, v)
	}
	return values
}

func formatTick(v float64) string {
	switch {
	case v >= 1e6:
		return fmt.Sprintf("%.3g M", v/1e6)
	case v >= 1e4:
		return fmt.Sprintf("%.3g k", v/1e3)
	}
	return fmt.Sprintf("%.4g", v)
}
