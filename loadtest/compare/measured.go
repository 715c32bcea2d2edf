package main

import (
	"fmt"
	"time"

	"github.com/waystation/waystation/loadtest/compare/disk"
	"github.com/waystation/waystation/loadtest/compare/load"
	"github.com/waystation/waystation/loadtest/report"
)

type measured struct {
	rows []*row
	// speeds has the disk's speed in each round.
	speeds []disk.Speed
}

// disk returns the medians of the disk's speeds.
func (m *measured) disk() disk.Speed {
	return disk.Speed{
		Write: report.MedianOf(m.speeds, func(s disk.Speed) float64 { return s.Write }),
		Read:  report.MedianOf(m.speeds, func(s disk.Speed) float64 { return s.Read }),
		Sync:  time.Duration(report.MedianOf(m.speeds, func(s disk.Speed) float64 { return float64(s.Sync) })),
	}
}

// find returns a system's row under a load, or nil if it was not measured.
func (m *measured) find(s setting, system string) *row {
	for _, r := range m.rows {
		if r.setting == s && r.system == system && len(r.results) > 0 {
			return r
		}
	}
	return nil
}

// figure returns the row's median result. For a load with a fixed rate, this is the p50 receipt latency in ms. For
// other loads, it is packets per second.
func (r *row) figure() float64 { return report.MedianOf(r.results, r.figureOf) }

func (r *row) figureOf(result load.Result) float64 {
	switch {
	case r.rate > 0:
		return result.Ack.P50
	case r.workers:
		return result.SettledPerS
	}
	return result.AckedPerS
}

// latest describes the row's newest result.
func (r *row) latest() string {
	if r.own != nil {
		return r.own.describe(r.reports[len(r.reports)-1:])
	}
	return r.format(r.figureOf(r.results[len(r.results)-1]))
}

func (r *row) figureText() string { return r.format(r.figure()) }

func (r *row) format(figure float64) string {
	if r.rate > 0 {
		return fmt.Sprintf("%.2f ms", figure)
	}
	return report.Count(figure) + "/s"
}

// The CPU or the disk counts as a row's bottleneck if its utilisation reaches this fraction.
const saturated = 0.9

// busy returns the median share of all cores that were busy, or 0 if it is unknown.
func (r *row) busy() float64 {
	return report.MedianOf(r.results, func(r load.Result) float64 { return r.Machine.Busy })
}

// bound describes the row's bottleneck, with the measurements that show it.
func (r *row) bound(d disk.Speed) string {
	written := report.MedianOf(r.results, func(r load.Result) float64 { return r.Machine.Written })
	read := report.MedianOf(r.results, func(r load.Result) float64 { return r.Machine.Read })
	cores, share := r.busy(), written/d.Write+read/d.Read
	name := "waiting"
	switch {
	case cores == 0:
		return "not known"
	case cores >= saturated && share >= saturated:
		name = "CPU and disk"
	case cores >= saturated:
		name = "CPU"
	case share >= saturated:
		name = "disk"
	}
	return fmt.Sprintf("%s: cores %s, disk %s (%.0f MB/s written, %.0f read)", name, percent(cores), percent(share), written/1e6, read/1e6)
}

func percent(share float64) string { return fmt.Sprintf("%.0f %%", 100*share) }
