package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waystation/waystation/loadtest/compare/load"
	"github.com/waystation/waystation/loadtest/report"
)

// writeSummary writes a table with a line for each load, and the sizes side by side.
func writeSummary(b *strings.Builder, sizes []packetSize, all []*row) {
	b.WriteString("\nPackets per second (settled, if there are workers), with each system's fastest measured variant:\n\n| load |")
	for _, size := range sizes {
		fmt.Fprintf(b, " %v: Waystation, fsync | JetStream, no fsync | ratio |", size)
	}
	b.WriteString("\n|---|" + strings.Repeat("---|---|---|", len(sizes)) + "\n")
	for _, workers := range []bool{false, true} {
		for _, nodes := range nodeCounts {
			some := slices.DeleteFunc(slices.Clone(all), func(r *row) bool { return r.workers != workers || r.nodes != nodes || len(r.results) == 0 })
			if len(some) > 0 {
				writeSummaryLine(b, sizes, some)
			}
		}
	}
}

// writeSummaryLine writes the line for the rows of one load.
func writeSummaryLine(b *strings.Builder, sizes []packetSize, rows []*row) {
	name := "publish"
	if rows[0].workers {
		name = "publish and work"
	}
	fmt.Fprintf(b, "| %s, %s |", name, plural(rows[0].nodes, "node"))
	for _, size := range sizes {
		ours, theirs := fastest(rows, size, systemWaystation, fsyncAlways), fastest(rows, size, systemNATS, fsyncPeriodic)
		cells := []string{"–", "–", "–"}
		if ours > 0 {
			cells[0] = report.Count(ours)
		}
		if theirs > 0 {
			cells[1] = report.Count(theirs)
		}
		if ours > 0 && theirs > 0 {
			cells[2] = fmt.Sprintf("%.2f", ours/theirs)
		}
		fmt.Fprintf(b, " %s |", strings.Join(cells, " | "))
	}
	b.WriteString("\n")
}

// fastest returns the highest median speed among the matching rows, or 0 if there is none.
func fastest(rows []*row, size packetSize, system, fsync string) (best float64) {
	for _, r := range rows {
		if r.size == size && r.system == system && r.fsync == fsync {
			best = max(best, report.MedianOf(r.results, r.speed))
		}
	}
	return best
}

// speed returns the packets per second that completed the row's load.
func (r *row) speed(result load.Result) float64 {
	if r.workers {
		return result.SettledPerS
	}
	return result.AckedPerS
}
