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
	"github.com/waystation/waystation/loadtest/compare/disk"
	"github.com/waystation/waystation/loadtest/compare/load"
	"github.com/waystation/waystation/loadtest/report"
)

// writeReport writes the test conditions, the tables and the notes.
func writeReport(w io.Writer, o *options, m *measured) error {
	var b strings.Builder
	writeConditions(&b, o, m)
	switch {
	case o.page:
		writePage(&b, m)
	case o.goals:
		writeGoals(&b, m)
	default:
		writeSummary(&b, o.sizes, m.rows)
	}
	for _, workers := range []bool{false, true} {
		some := slices.DeleteFunc(slices.Clone(m.rows), func(r *row) bool { return r.workers != workers || len(r.results) == 0 || r.own != nil })
		if len(some) > 0 {
			writeTable(&b, some, workers, m.disk())
		}
	}
	b.WriteString(notes)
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
	fmt.Fprintf(b, "%d connections, at most %d packets in flight, or %v of one size; load and nodes share the machine.\n", connections, maxWindow, maxWindowBytes)
	fmt.Fprintf(b, "Medians of %s of %v, in turn, each after %v of warm-up. JetStream with file storage and a replica on each node.\n",
		plural(o.rounds, "round"), o.duration, o.warmup)
}

// notes lists the differences that the figures do not show.
const notes = `
Differences between the systems:
- JetStream has no lease for a subject: a stream's packets keep their order only with one worker per stream, as here, and a packet
  that fails is redelivered after later packets of its repository. Waystation's workers share all repositories.
- A JetStream worker is not told whether its acknowledgement arrived, and one acknowledgement may cover many messages.
  Waystation's settlements are replicated and answered.
- JetStream keeps consumed messages and remembers their ids for 2 minutes; Waystation deletes them and remembers ids for an hour.
- Without fsync, JetStream writes to the page cache. A short run can end before its data reaches the disk.
- With async persist, JetStream acknowledges before it writes to its file, so a crash of the server alone can lose messages.
- Sender compression is not part of JetStream: the application compresses each packet, and every worker must know of it.
- An atomic batch is refused entirely if one of its messages was sent before.
- Waystation's load test also verifies each packet, on the same cores.
`

func writeTable(b *strings.Builder, rows []*row, workers bool, d disk.Speed) {
	if workers {
		b.WriteString("\nPublish and work:\n\n| size | system | published | nodes | fsync | acked/s | settled/s | published to delivered p50, ms | p99, ms | node CPU, µs per packet | bounded by |\n|---|---|---|---|---|---|---|---|---|---|---|\n")
	} else {
		b.WriteString("\nPublish:\n\n| size | system | published | nodes | fsync | acked/s | ack p50, ms | p99, ms | node CPU, µs per packet | bounded by |\n|---|---|---|---|---|---|---|---|---|---|\n")
	}
	for _, r := range rows {
		of := func(figure func(load.Result) float64) float64 { return report.MedianOf(r.results, figure) }
		fmt.Fprintf(b, "| %v | %s | %s | %d | %s | %s ", r.packets(), r.system, r.method, r.nodes, r.fsync, report.Count(of(func(r load.Result) float64 { return r.AckedPerS })))
		latency := func(r load.Result) report.Quantiles { return r.Ack }
		if workers {
			fmt.Fprintf(b, "| %s ", report.Count(of(func(r load.Result) float64 { return r.SettledPerS })))
			latency = func(r load.Result) report.Quantiles { return r.Delivery }
		}
		fmt.Fprintf(b, "| %.1f | %.1f | ", of(func(r load.Result) float64 { return latency(r).P50 }), of(func(r load.Result) float64 { return latency(r).P99 }))
		if cpu := of(func(r load.Result) float64 { return r.CPUMicros }); cpu > 0 {
			fmt.Fprintf(b, "%.1f |", cpu)
		} else {
			b.WriteString("not known |")
		}
		fmt.Fprintf(b, " %s |\n", r.bound(d))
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
