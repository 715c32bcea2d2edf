// Chart plots the load test's JSON reports of several batch sizes and lane depths, and writes the SVG
// image to standard output. `make batches` runs it.
//
// The reports are named BATCH-DEPTH.json and lie in one folder. Reports of
// --scenario backlog:depth=DEPTH --batch BATCH give a chart of throughput. Reports of
// --together DEPTH --batch BATCH give a chart of the median delivery latency.
package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/waystation/waystation/loadtest/report"
)

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "chart:", err)
		os.Exit(2)
	}
}

// run plots the reports in the folder args[0].
func run(args []string, out io.Writer) error {
	if len(args) != 1 {
		return errors.New("usage: go run ./loadtest/chart FOLDER")
	}
	files, err := filepath.Glob(filepath.Join(args[0], "*-*.json"))
	if err != nil || len(files) == 0 {
		return fmt.Errorf("read %s: the folder has no report named BATCH-DEPTH.json", args[0])
	}
	plot := report.Plot{Title: "Throughput by lane depth and batch size", X: "packets waiting in each lane", Y: "settled/s", LogX: true}
	lines := map[int][][2]float64{}
	for _, file := range files {
		var batch, depth int
		if _, err := fmt.Sscanf(filepath.Base(file), "%d-%d.json", &batch, &depth); err != nil {
			return fmt.Errorf("read %s: not named BATCH-DEPTH.json", file)
		}
		r, err := read(file)
		if err != nil {
			return err
		}
		value := r.DeliveryMs.P50
		if r.Scenario != nil {
			value = r.Scenario.Figures["large_settled_per_s"]
		} else {
			plot.Title, plot.X, plot.Y, plot.LogY = "Median delivery latency by lane depth and batch size", "packets sent at once to a lane", "ms", true
		}
		lines[batch] = append(lines[batch], [2]float64{float64(depth), value})
	}
	for batch, points := range lines {
		slices.SortFunc(points, func(a, b [2]float64) int { return cmp.Compare(a[0], b[0]) })
		name := fmt.Sprintf("fixed, %3d at most", batch)
		if batch == 0 {
			name = "adaptive" // sorts first
		}
		plot.Series = append(plot.Series, report.Series{Name: name, Points: points})
	}
	slices.SortFunc(plot.Series, func(a, b report.Series) int { return cmp.Compare(a.Name, b.Name) })
	_, err = io.WriteString(out, plot.SVG())
	return err
}

func read(file string) (r report.Report, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return r, fmt.Errorf("read report: %w", err)
	}
	if err := json.Unmarshal(text, &r); err != nil {
		return r, fmt.Errorf("read %s: %w", file, err)
	}
	return r, nil
}
