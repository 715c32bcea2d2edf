package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/loadtest/compare/broker"
	"github.com/waystation/waystation/loadtest/compare/load"
	"github.com/waystation/waystation/loadtest/report"
)

// writeReport writes the test conditions and the tables.
func writeReport(w io.Writer, o *options, m *measured) error {
	var b strings.Builder
	writeConditions(&b, o, m)
	writeSummary(&b, m)
	writeDetails(&b, m)
	if o.page {
		writeOwnLoads(&b, m)
	}
	if _, err := io.WriteString(w, b.String()); err != nil {
		return fmt.Errorf("write tables: %w", err)
	}
	return nil
}

func writeConditions(b *strings.Builder, o *options, m *measured) {
	fmt.Fprintf(b, "Waystation %s and NATS JetStream (nats-server %s, nats.go %s) on %s: %d cores, %s/%s, %s.\n",
		cmp.Or(o.build, "(unnamed build)"), broker.Version, moduleVersion("github.com/nats-io/nats.go"), time.Now().UTC().Format(time.DateOnly),
		runtime.NumCPU(), runtime.GOOS, runtime.GOARCH, runtime.Version())
	var rates []string
	for _, speed := range m.speeds {
		rates = append(rates, report.Count(speed.Write/1e6))
	}
	d := m.disk()
	fmt.Fprintf(b, "The disk of %s writes %s MB/s (by round: %s) and reads %s MB/s; a synced write of 4 KiB takes %.2f ms.\n",
		os.TempDir(), report.Count(d.Write/1e6), strings.Join(rates, "; "), report.Count(d.Read/1e6), d.Sync.Seconds()*1000)
	if s := o.source; s != nil {
		fmt.Fprintf(b, "Source files: %s in %d repositories, %.1f KB on average. ", report.Count(float64(s.Files)), len(s.Repos()), float64(s.Bytes)/float64(s.Files)/1000)
	}
	fmt.Fprintf(b, "Packets of one size are incompressible, in %d repositories.\n", repos)
	fmt.Fprintf(b, "%d connections, at most %d packets in flight; load and nodes share the machine.\n", connections, window)
	fmt.Fprintf(b, "Medians of %d rounds of %v, in turn, each after %v of warm-up. JetStream with file storage and a replica on each node.\n",
		o.rounds, o.duration, o.warmup)
}

// writeSummary writes the first table of docs/reference/performance.md, with a column for an earlier build if there is one.
func writeSummary(b *strings.Builder, m *measured) {
	others := []string{systemSynced, systemUnsynced}
	if slices.ContainsFunc(m.rows, func(r *row) bool { return r.system == systemBefore }) {
		others = slices.Insert(others, 0, systemBefore)
	}
	fmt.Fprintf(b, "\n| one node, unless stated | Waystation | %s | what bounds Waystation |\n|%s\n", strings.Join(others, " | "), strings.Repeat("---|", len(others)+3))
	for _, s := range settings {
		ours := m.find(s, systemWaystation)
		if ours == nil {
			continue
		}
		fmt.Fprintf(b, "| %s | %s ", s.title, ours.figureText())
		for _, system := range others {
			fmt.Fprintf(b, "| %s ", beside(ours, m.find(s, system)))
		}
		fmt.Fprintf(b, "| %s |\n", ours.bound(m.disk()))
	}
}

// beside returns another system's figure, and how many times as fast Waystation is.
func beside(ours, theirs *row) string {
	if theirs == nil {
		return "–"
	}
	ratio := ours.figure() / theirs.figure()
	if ours.rate > 0 { // the figures are latencies
		ratio = 1 / ratio
	}
	return fmt.Sprintf("%s (%.2f ×)", theirs.figureText(), ratio)
}

// writeDetails writes the medians of each row. A figure that is not known is 0.
func writeDetails(b *strings.Builder, m *measured) {
	b.WriteString("\n| load | system | acked/s | settled/s | receipt p50, ms | p99 | delivery p50, ms | p99 | node CPU, µs per packet | bounded by |\n|---|---|---|---|---|---|---|---|---|---|\n")
	for _, r := range m.rows {
		if r.own != nil || len(r.results) == 0 {
			continue
		}
		fmt.Fprintf(b, "| %s | %s ", r.title, r.system)
		for _, figure := range []func(load.Result) float64{
			func(x load.Result) float64 { return x.AckedPerS },
			func(x load.Result) float64 { return x.SettledPerS },
			func(x load.Result) float64 { return x.Ack.P50 },
			func(x load.Result) float64 { return x.Ack.P99 },
			func(x load.Result) float64 { return x.Delivery.P50 },
			func(x load.Result) float64 { return x.Delivery.P99 },
		} {
			fmt.Fprintf(b, "| %s ", report.Millis(report.MedianOf(r.results, figure)))
		}
		fmt.Fprintf(b, "| %.1f | %s |\n", report.MedianOf(r.results, func(x load.Result) float64 { return x.CPUMicros }), r.bound(m.disk()))
	}
}

func writeOwnLoads(b *strings.Builder, m *measured) {
	b.WriteString("\n| load | figures | flags of `go run ./loadtest` |\n|---|---|---|\n")
	for _, r := range m.rows {
		if len(r.reports) > 0 {
			fmt.Fprintf(b, "| %s | %s | `%s` |\n", r.own.title, r.own.describe(r.reports), r.own.flags)
		}
	}
}

// moduleVersion returns the version of a library in this binary.
func moduleVersion(path string) string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, d := range info.Deps {
			if d.Path == path {
				return strings.TrimPrefix(d.Version, "v")
			}
		}
	}
	return "of unknown version"
}
