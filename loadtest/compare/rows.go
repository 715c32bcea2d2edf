package main

import (
	"context"
	"slices"

	"github.com/waystation/waystation/internal/size"
	"github.com/waystation/waystation/loadtest/compare/load"
	"github.com/waystation/waystation/loadtest/report"
)

// setting is a load that both systems get.
type setting struct {
	title   string
	workers bool
	nodes   int
	// size is the bytes of a packet's content, or sourceFiles.
	size int
	// oneRepo sends all packets to one repository.
	oneRepo bool
	// rate is in packets per second; 0 means as fast as possible.
	rate int
}

// sourceFiles is a size that selects the files of a source tree.
const sourceFiles = -1

// settings lists the loads in the order of docs/reference/performance.md.
var settings = []setting{
	{title: "source tree, publish", nodes: 1, size: sourceFiles},
	{title: "source tree, publish and work", workers: true, nodes: 1, size: sourceFiles},
	{title: "the same, three nodes", workers: true, nodes: 3, size: sourceFiles},
	{title: "10 KiB, publish and work", workers: true, nodes: 1, size: 10 * size.KiB},
	{title: "1 KiB, publish and work", workers: true, nodes: 1, size: size.KiB},
	{title: "the same, one repository", workers: true, nodes: 1, size: size.KiB, oneRepo: true},
	{title: "8,000/s, receipt p50", nodes: 1, size: size.KiB, rate: 8000},
}

func (s setting) repos() int {
	if s.oneRepo {
		return 1
	}
	return repos
}

// The systems.
const (
	systemWaystation = "Waystation"
	systemBefore     = "Waystation before"
	systemSynced     = "JetStream with fsync"
	systemUnsynced   = "JetStream without fsync"
)

// row is one system under one load.
type row struct {
	setting

	system  string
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
	return r.title + "/" + r.system
}

// rows returns the selected rows in table order.
func rows(o *options) (all []*row) {
	for _, s := range settings {
		if o.before != "" {
			all = append(all, waystationRow(o, s, systemBefore, o.before))
		}
		all = append(all, waystationRow(o, s, systemWaystation, o.loadtest), jetStreamRow(o, s, systemSynced), jetStreamRow(o, s, systemUnsynced))
	}
	if o.page {
		all = append(all, ownRows(o)...)
	}
	return slices.DeleteFunc(all, func(r *row) bool { return o.only != nil && !o.only.MatchString(r.name()) })
}
