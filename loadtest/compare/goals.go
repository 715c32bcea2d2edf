package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/waystation/waystation/loadtest/report"
)

// goal is one line of the table that --goals prints. Each goal compares two results of the same run, so it can be
// checked on any machine.
type goal struct {
	setting
	title string
	// target is the minimum ratio of our result to the baseline. For a latency goal, it is the milliseconds allowed on top of a synced write.
	target float64
	judge  func(g goal, ours *row, m *measured) verdict
	// rival is set if JetStream runs the load too.
	rival bool
}

// verdict holds the table cells that say whether a goal is met. The ratio is empty if the baseline was not measured.
type verdict struct {
	beside, ratio, goal string
	met                 bool
}

// manyRepos is a load with many repositories. The single-repository load is compared with it.
var manyRepos = setting{workers: true, nodes: 1, size: kib}

var goals = []goal{
	{setting{nodes: 1, size: sourceFiles}, "source tree, publish", 1.2, againstJetStream, true},
	{setting{workers: true, nodes: 1, size: sourceFiles}, "source tree, publish and work", 1.3, againstJetStream, true},
	{setting{workers: true, nodes: 3, size: sourceFiles}, "the same, three nodes", 2.5, againstJetStream, true},
	{setting{workers: true, nodes: 1, size: 10 * kib}, "incompressible 10 KiB, publish and work", 0.9, againstDisk, false},
	{setting{workers: true, nodes: 1, size: kib, oneRepo: true}, "one repository, 1 KiB, publish and work", 0.75, againstManyRepos, false},
	{manyRepos, "1 KiB, publish and work", 2.5, againstJetStream, true},
	{setting{nodes: 1, size: kib, rate: 8000}, "8,000/s, receipt p50", 0.4, againstSyncedWrite, true},
}

func againstJetStream(g goal, ours *row, m *measured) verdict {
	v := verdict{goal: fmt.Sprintf("%v ×", g.target)}
	if theirs := m.best(g.setting, systemNATS); theirs != nil {
		ratio := ours.figure() / theirs.figure()
		v.beside, v.ratio, v.met = "JetStream: "+theirs.figureText(), fmt.Sprintf("%.2f ×", ratio), ratio >= g.target
		for _, other := range m.of(g.setting, systemNATS) {
			if other != theirs {
				v.beside += fmt.Sprintf(" (other settings: %s, %.2f ×)", other.figureText(), ours.figure()/other.figure())
			}
		}
	}
	return v
}

// At the CPU utilisation coresFull, the CPU is the bottleneck. A disk-speed goal then counts as met, whatever the measured speed.
const coresFull = 0.95

func againstDisk(g goal, ours *row, m *measured) verdict {
	ratio := ours.figure() * float64(g.size) / m.disk().Write
	return verdict{
		beside: fmt.Sprintf("the disk: %s MB/s", report.Count(m.disk().Write/1e6)), ratio: percent(ratio),
		goal: fmt.Sprintf("%s, or cores %s", percent(g.target), percent(coresFull)), met: ratio >= g.target || ours.busy() >= coresFull,
	}
}

func againstManyRepos(g goal, ours *row, m *measured) verdict {
	v := verdict{goal: percent(g.target)}
	if many := m.best(manyRepos, ours.system); many != nil {
		ratio := ours.figure() / many.figure()
		v.beside, v.ratio, v.met = report.Count(repos)+" repositories: "+many.figureText(), percent(ratio), ratio >= g.target
	}
	return v
}

func againstSyncedWrite(g goal, ours *row, m *measured) verdict {
	sync := m.disk().Sync.Seconds() * 1000
	v := verdict{
		beside: fmt.Sprintf("a synced write: %.2f ms", sync), ratio: fmt.Sprintf("%+.2f ms", ours.figure()-sync),
		goal: fmt.Sprintf("%+.2f ms", g.target), met: ours.figure() <= sync+g.target,
	}
	if theirs := m.best(g.setting, systemNATS); theirs != nil {
		v.beside += "; JetStream: " + theirs.figureText()
	}
	return v
}

// writeGoals writes a line for each goal whose load was measured.
func writeGoals(b *strings.Builder, m *measured) {
	line := func(cells ...string) {
		if !slices.ContainsFunc(m.rows, func(r *row) bool { return r.system == systemBefore }) {
			cells = slices.Delete(cells, 1, 2)
		}
		for i := range cells {
			cells[i] = cmp.Or(cells[i], "–")
		}
		fmt.Fprintf(b, "| %s |\n", strings.Join(cells, " | "))
	}
	b.WriteString("\nThe goals. JetStream does not sync, and a rate with workers counts settled packets:\n\n")
	line("one node, unless stated", "before", "Waystation", "beside", "ratio", "goal", "result", "bounded by")
	line(slices.Repeat([]string{"---"}, 8)...)
	for _, g := range goals {
		if ours := m.best(g.setting, systemWaystation); ours != nil {
			v := g.judge(g, ours, m)
			line(g.title, change(m.best(g.setting, systemBefore), ours), ours.figureText(), v.beside, v.ratio, v.goal, v.result(), ours.bound(m.disk()))
		}
	}
}

func (v verdict) result() string {
	switch {
	case v.ratio == "":
		return ""
	case v.met:
		return "met"
	}
	return "**missed**"
}

// change formats the earlier build's result, and the percentage by which this build is better or worse.
func change(before, now *row) string {
	if before == nil {
		return ""
	}
	gain := now.gainOver(before)
	if gain < 0 {
		return fmt.Sprintf("%s; now %s worse", before.figureText(), percent(-gain))
	}
	return fmt.Sprintf("%s; now %s better", before.figureText(), percent(gain))
}
