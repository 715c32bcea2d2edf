package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/waystation/waystation/loadtest/compare/load"
	"github.com/waystation/waystation/loadtest/report"
)

// setting is a load that both systems get.
type setting struct {
	workers bool
	nodes   int
	size    packetSize
	// oneRepo sends all packets to one repository.
	oneRepo bool
	// rate is in packets per second; 0 means as fast as possible.
	rate int
}

func (s setting) repos() int {
	if s.oneRepo {
		return 1
	}
	return repos
}

// packets describes the load's packets for the report.
func (s setting) packets() string {
	switch {
	case s.oneRepo:
		return fmt.Sprintf("%v, one repository", s.size)
	case s.rate > 0:
		return fmt.Sprintf("%v, %d a second", s.size, s.rate)
	}
	return s.size.String()
}

// nodeCounts lists the cluster sizes.
var nodeCounts = []int{1, 3}

// row is one line of a table: one system under one load in one configuration.
type row struct {
	setting

	system  string
	method  string
	fsync   string
	measure func(context.Context) (load.Result, error)
	results []load.Result

	// own is set for a load that only Waystation runs. Such a row has no setting, and its figures are in reports.
	own     *ownLoad
	reports []*report.Report
}

// name returns the text that --only matches.
func (r *row) name() string {
	if r.own != nil {
		return r.own.title
	}
	phase := "publish"
	if r.workers {
		phase = "work"
	}
	return fmt.Sprintf("%s/%d/%s/%s/%s/%v", phase, r.nodes, r.system, r.method, r.fsync, r.packets())
}

const (
	systemWaystation = "Waystation"
	systemBefore     = "Waystation before"
	systemNATS       = "NATS JetStream"
	fsyncAlways      = "before each receipt"
	fsyncPeriodic    = "every 2 min"
)

// rows returns the selected rows in table order.
func rows(o *options) []*row {
	all := sizeRows
	switch {
	case o.page:
		all = pageRows
	case o.goals:
		all = goalRows
	}
	return slices.DeleteFunc(all(o), func(r *row) bool { return o.only != nil && !o.only.MatchString(r.name()) })
}

func sizeRows(o *options) (all []*row) {
	for _, workers := range []bool{false, true} {
		for _, nodes := range nodeCounts {
			for _, size := range o.sizes {
				s := setting{workers: workers, nodes: nodes, size: size}
				all = slices.Concat(all, waystationRows(o, s), jetStreamRows(o, s))
			}
		}
	}
	return all
}

func goalRows(o *options) (all []*row) {
	for _, g := range goals {
		if all = append(all, waystationRows(o, g.setting)...); g.rival {
			all = append(all, jetStreamRows(o, g.setting)...)
		}
	}
	return all
}

func waystationRows(o *options, s setting) (all []*row) {
	for _, way := range []struct{ ids, how string }{{"position", "producer positions"}, {"id", "packet ids"}} {
		for _, build := range []struct{ system, program string }{{systemBefore, o.before}, {systemWaystation, o.loadtest}} {
			if build.program == "" || (s.workers || o.fastest) && way.ids == "id" {
				continue
			}
			all = append(all, &row{
				setting: s, system: build.system, method: way.how, fsync: fsyncAlways,
				measure: func(ctx context.Context) (load.Result, error) {
					return measureWaystation(ctx, o, build.program, s, way.ids)
				},
			})
		}
	}
	return all
}

func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
