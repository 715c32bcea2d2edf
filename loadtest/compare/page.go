package main

import (
	"fmt"
	"slices"
	"strings"
)

// pageRows returns the rows of docs/reference/performance.md. JetStream runs each load with and without fsync.
func pageRows(o *options) (all []*row) {
	for _, g := range goals {
		all = slices.Concat(all, waystationRows(o, g.setting), jetStreamRows(o, g.setting))
	}
	return append(all, ownRows(o)...)
}

// writePage writes the tables of docs/reference/performance.md.
func writePage(b *strings.Builder, m *measured) {
	b.WriteString("\n| one node, unless stated | Waystation | JetStream with fsync | JetStream without fsync | what bounds Waystation |\n|---|---|---|---|---|\n")
	for _, g := range goals {
		if ours := m.best(g.setting, systemWaystation); ours != nil {
			fmt.Fprintf(b, "| %s | %s | %s | %s | %s |\n", g.title, ours.figureText(), m.beside(ours, fsyncAlways), m.beside(ours, fsyncPeriodic), ours.bound(m.disk()))
		}
	}
	b.WriteString("\n| load | figures | flags of `go run ./loadtest` |\n|---|---|---|\n")
	for _, r := range m.rows {
		if len(r.reports) > 0 {
			fmt.Fprintf(b, "| %s | %s | `%s` |\n", r.own.title, r.own.describe(r.reports), r.own.flags)
		}
	}
}

// beside returns JetStream's best figure for the same load, and how many times as fast Waystation is.
func (m *measured) beside(ours *row, fsync string) string {
	same := measured{rows: slices.DeleteFunc(slices.Clone(m.rows), func(r *row) bool { return r.fsync != fsync })}
	theirs := same.best(ours.setting, systemNATS)
	if theirs == nil {
		return "–"
	}
	ratio := ours.figure() / theirs.figure()
	if ours.rate > 0 { // the figures are latencies
		ratio = 1 / ratio
	}
	return fmt.Sprintf("%s (%.2f ×)", theirs.figureText(), ratio)
}
