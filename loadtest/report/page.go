package report

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
)

// Page is a report as a self-contained HTML page, without scripts or external fonts and images.
type Page struct {
	*Report

	// Worked is set if workers ran.
	Worked bool
	// Command repeats the test. Machine describes the machine it ran on.
	Command string
	Machine string
}

//go:embed page.html
var pageText string

// Write writes the page. It parses the template on each call; a test writes only one page.
func (p *Page) Write(w io.Writer) error {
	t, err := template.New("page").Funcs(template.FuncMap{
		"count": func(n int64) string { return Count(float64(n)) }, "seconds": seconds, "millis": Millis,
		"rate": Count, "inc": func(i int) int { return i + 1 },
	}).Parse(pageText)
	if err == nil {
		err = t.Execute(w, p)
	}
	if err != nil {
		return fmt.Errorf("write page: %w", err)
	}
	return nil
}

// Promise is a checked promise and its number of violations.
type Promise struct {
	Name   string
	Broken int64
}

// Promises returns the promises for the top of the page.
func (p *Page) Promises() []Promise {
	return []Promise{{"lost", p.Lost}, {"duplicated", p.Duplicated}, {"reordered", p.Reordered}, {"stale tokens accepted", p.StaleAccepted}}
}

// Figure is a headline figure.
type Figure struct{ Value, Unit, Name string }

// Figures returns the headline throughput and latency figures.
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

// Charts returns the charts of the timeline.
func (p *Page) Charts() []TimelineChart {
	t := &p.Timeline
	if len(t.Samples) == 0 {
		return nil
	}
	rates := []quantity{{"acknowledged", "acked", func(s *Sample) float64 { return s.Acked }}}
	if p.Worked {
		rates = append(rates, quantity{"settled", "settled", func(s *Sample) float64 { return s.Settled }})
	}
	charts := []TimelineChart{
		t.chart("Time from sending to receipt", true, latencyQuantities(func(s *Sample) *Quantiles { return &s.Ack })),
		t.chart("Packets per second", false, rates),
	}
	if p.Worked {
		charts = append(charts, t.chart("Time from sending to delivery", true, latencyQuantities(func(s *Sample) *Quantiles { return &s.Delivery })))
	}
	return charts
}

// Rows returns the text report as table rows.
func (p *Page) Rows() [][2]string { return p.rows(p.Worked) }

// ScenarioCharts returns the scenario's plots as images.
func (p *Page) ScenarioCharts() (all []template.HTML) {
	if p.Scenario == nil {
		return nil
	}
	for i := range p.Scenario.Plots {
		all = append(all, template.HTML(p.Scenario.Plots[i].SVG())) // SVG escapes all text
	}
	return all
}
