package report

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"strings"
)

// Page is a report as a page that needs nothing else: no script, no font, no picture
// from anywhere.
type Page struct {
	*Report

	// Worked says whether workers took part.
	Worked bool
	// Command repeats the run; Machine says where it was.
	Command string
	Machine string
}

//go:embed page.html
var pageText string

// pageTemplate is parsed by each page: there is one in a run.
func pageTemplate() (*template.Template, error) {
	return template.New("page").Funcs(template.FuncMap{
		"percent": percent, "count": func(n int64) string { return Count(float64(n)) }, "seconds": seconds, "millis": Millis,
		"rate": Count, "inc": func(i int) int { return i + 1 },
	}).Parse(pageText)
}

// Write writes the page.
func (p *Page) Write(w io.Writer) error {
	t, err := pageTemplate()
	if err == nil {
		err = t.Execute(w, p)
	}
	if err != nil {
		return fmt.Errorf("write page: %w", err)
	}
	return nil
}

// Promise is one that the run checked, and how often it was broken.
type Promise struct {
	Name   string
	Broken int64
}

// Promises are told first.
func (p *Page) Promises() []Promise {
	return []Promise{{"lost", p.Lost}, {"duplicated", p.Duplicated}, {"reordered", p.Reordered}, {"stale accepted", p.StaleAccepted}}
}

// Figure is a number that says how fast it was.
type Figure struct{ Value, Unit, Name string }

// Figures are those that are asked for first.
func (p *Page) Figures() []Figure {
	all := []Figure{
		{Count(p.AckedPerS), "/s", "acknowledged"},
		{Millis(p.AckMs.P50), "ms", "receipt, p50"},
		{Millis(p.AckMs.P99), "ms", "receipt, p99"},
		{Millis(p.MaxGapMs), "ms", "longest gap"},
	}
	if !p.Worked {
		return all
	}
	return append(all,
		Figure{Count(p.SettledPerS), "/s", "settled"},
		Figure{Millis(p.DeliveryMs.P50), "ms", "delivery, p50"},
		Figure{Millis(p.DeliveryMs.P99), "ms", "delivery, p99"})
}

// Charts are the pictures of the run's course.
func (p *Page) Charts() []*Chart {
	if len(p.Timeline.Samples) == 0 {
		return nil
	}
	speeds := []quantity{{"acknowledged", "acked", func(m *Sample) (float64, bool) { return m.Acked, true }}}
	if p.Worked {
		speeds = append(speeds, quantity{"settled", "settled", func(m *Sample) (float64, bool) { return m.Settled, true }})
	}
	charts := []*Chart{
		p.Timeline.draw("Time from sending to receipt", true, latencies(func(m *Sample) *Quantiles { return &m.Ack })),
		p.Timeline.draw("Packets a second", false, speeds),
	}
	if p.Worked {
		charts = append(charts, p.Timeline.draw("Time from sending to delivery", true, latencies(func(m *Sample) *Quantiles { return &m.Delivery })))
	}
	return charts
}

// Rows are the summary as a table.
func (p *Page) Rows() (rows [][2]string) {
	var text strings.Builder
	if err := p.WriteText(&text, p.Worked); err != nil {
		return nil // a builder takes everything
	}
	for line := range strings.Lines(text.String()) {
		name, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		rows = append(rows, [2]string{name, strings.TrimSpace(rest)})
	}
	return rows
}

// Pictures are those of the scenario.
func (p *Page) Pictures() (all []template.HTML) {
	if p.Scenario == nil {
		return nil
	}
	for i := range p.Scenario.Plots {
		all = append(all, template.HTML(p.Scenario.Plots[i].SVG())) // it escapes its words itself
	}
	return all
}
