package main

import (
	"fmt"
	"time"

	"github.com/waystation/waystation/loadtest/compare/disk"
	"github.com/waystation/waystation/loadtest/compare/load"
)

// saturated is the share of the cores, or of the disk's rate, from which that resource bounds a row.
const saturated = 0.9

// busy returns the median share of all cores that were busy, or 0 if it is unknown.
func (r *row) busy() float64 {
	return median(r.results, func(r load.Result) float64 { return r.Machine.Busy })
}

// bound names what limited the row, with the measurements that show it.
func (r *row) bound(d disk.Speed) string {
	written := median(r.results, func(r load.Result) float64 { return r.Machine.Written })
	read := median(r.results, func(r load.Result) float64 { return r.Machine.Read })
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

// medianSpeed returns the medians of the rounds' measurements of the disk.
func medianSpeed(all []disk.Speed) disk.Speed {
	return disk.Speed{
		Write: median(all, func(s disk.Speed) float64 { return s.Write }),
		Read:  median(all, func(s disk.Speed) float64 { return s.Read }),
		Sync:  time.Duration(median(all, func(s disk.Speed) float64 { return float64(s.Sync) })),
	}
}

func percent(share float64) string { return fmt.Sprintf("%.0f %%", 100*share) }
