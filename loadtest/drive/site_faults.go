package drive

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/loadtest/fleet"
	"github.com/waystation/waystation/loadtest/options"
	"github.com/waystation/waystation/loadtest/report"
)

// siteFault is one kind of fault at one site or link.
type siteFault struct {
	// name describes the fault, for example "kill a" or "cut a-b".
	name string
	// inject starts the fault, runs the callback, and returns after the fault has been undone.
	inject func(ctx context.Context, began func()) error
}

// episode is one fault and the recovery from it. An episode lasts until the next fault begins.
type episode struct {
	name        string
	begin       time.Duration
	longestWait time.Duration
	// These are the nodes' counters before the fault and after the recovery.
	before, after siteCounts
	// The recovery times are measured from the end of the fault.
	recovery
}

// repeat injects the fault at each site or link in turn, until ctx ends or fault.Times is reached. A fault that
// has begun is completed even if ctx ends; only the context `life` aborts it.
func (s *sitesScenario) repeat(ctx, life context.Context, fault options.Fault) error {
	turns := s.siteFaults(fault)
	if fault.Kind == options.LinkCut {
		turns = s.linkFaults(fault)
	}
	ticker := time.NewTicker(fault.Every)
	defer ticker.Stop()
	for i := 0; fault.Times == 0 || i < fault.Times*len(turns); i++ {
		if !cadence.Receive(ctx, ticker.C) || ctx.Err() != nil {
			break
		}
		turn, e := turns[i%len(turns)], &episode{}
		if err := s.fleet.Alone(life, func() error { return s.runEpisode(life, turn, e) }); err != nil {
			return fmt.Errorf("fault %s: %s: %w", fault.Kind, turn.name, err)
		}
		if e.problem != "" {
			break // another fault could leave the cluster without a majority
		}
	}
	return nil
}

func (s *sitesScenario) siteFaults(f options.Fault) (turns []siteFault) {
	for _, by := range []string{"kill", "cut"} {
		lose := s.fleet.KillSite
		if by == "cut" {
			lose = s.fleet.CutSite
		}
		for site, name := range s.sites.Names {
			if (f.By == "" || f.By == by) && (f.Only == "" || f.Only == name) {
				turns = append(turns, siteFault{by + " " + name, func(ctx context.Context, began func()) error { return lose(ctx, site, f.For, began) }})
			}
		}
	}
	return turns
}

func (s *sitesScenario) linkFaults(f options.Fault) (turns []siteFault) {
	verb := "cut "
	if f.Flap > 0 {
		verb = "flap "
	}
	add := func(name string, from, to int, way fleet.CutDirection) {
		turns = append(turns, siteFault{verb + name, func(ctx context.Context, began func()) error { return s.cutLink(ctx, &f, from, to, way, began) }})
	}
	for _, l := range s.links {
		switch a, b := s.sites.Names[l.A], s.sites.Names[l.B]; {
		case f.Only != "" && f.Only != l.Name:
		case f.OneWay:
			add(a+" to "+b, l.A, l.B, fleet.Outbound)
			add(b+" to "+a, l.B, l.A, fleet.Outbound)
		default:
			add(l.Name, l.A, l.B, fleet.BothWays)
		}
	}
	return turns
}

// cutLink cuts a link for the fault's duration. If Flap is set, it cuts and restores the link repeatedly during that time.
func (s *sitesScenario) cutLink(ctx context.Context, f *options.Fault, from, to int, way fleet.CutDirection, began func()) error {
	if f.Flap == 0 {
		return s.fleet.CutLink(ctx, from, to, way, f.For, began)
	}
	for end := time.Now().Add(f.For); ; began = func() {} {
		err := s.fleet.CutLink(ctx, from, to, way, f.Flap, began)
		if err != nil || time.Until(end) <= f.Flap || !sleep(ctx, f.Flap) {
			return err
		}
	}
}

// runEpisode injects a fault, waits until the cluster has recovered, and records the results in e.
func (s *sitesScenario) runEpisode(ctx context.Context, fault siteFault, e *episode) error {
	r := s.r
	e.name, e.before = fault.name, s.count()
	err := r.faults.track(fault.name, func(began func(string)) error {
		return fault.inject(ctx, func() {
			began(fault.name)
			s.mu.Lock()
			defer s.mu.Unlock()
			e.begin, s.episodes = r.clock.now(), append(s.episodes, e)
		})
	})
	if err != nil {
		return err
	}
	e.recovery = s.awaitLayout(ctx, max(r.o.Drain, describeTimeout))
	e.after = s.count()
	var events siteCounts
	events.addSince(e.before, e.after)
	outcome := "the cluster is as before"
	if e.problem != "" {
		outcome = "no further faults, because " + e.problem
	}
	r.announce(r.clock.now(), fmt.Sprintf("after %s: %s; %v", e.name, outcome, &events))
	return nil
}

const episodeRow = "%-12s %5s %14s %15s %9s %12s %9s %9s %7s %11s"

// reportEpisodes adds a row for each kind of fault at each site or link. The caller holds mu.
func (s *sitesScenario) reportEpisodes(result *report.Scenario) {
	var names []string
	for _, e := range s.episodes {
		if !slices.Contains(names, e.name) {
			names = append(names, e.name)
		}
		result.Goalf(e.problem == "", "%v after %s: %s", s.r.o.Drain, e.name, e.problem)
	}
	if len(names) > 0 {
		result.Linef("the longest times in seconds; receipts again count from a fault's start, caught up and leaders back from its end")
		result.Linef(episodeRow, "fault", "count", "receipts again", "longest receipt", "caught up", "leaders back", "elections", "transfers", "charged", "redelivered")
	}
	for _, name := range names {
		s.reportRow(result, name)
	}
}

func (s *sitesScenario) reportRow(result *report.Scenario, name string) {
	var sum siteCounts
	var count int
	var longestWait, caughtUp, leadersBack time.Duration
	allCaughtUp, allBack := true, true
	for _, e := range s.episodes {
		if e.name == name {
			count++
			sum.addSince(e.before, e.after)
			longestWait, caughtUp, leadersBack = max(longestWait, e.longestWait), max(caughtUp, e.caughtUp), max(leadersBack, e.leadersBack)
			allCaughtUp, allBack = allCaughtUp && e.current, allBack && e.led
		}
	}
	prefix := strings.ReplaceAll(name, " ", "_") + "_"
	seconds := func(figure string, d time.Duration, known bool) string {
		if !known {
			return "-"
		}
		result.Set(prefix+figure+"_s", d.Seconds())
		return fmt.Sprintf("%.2f", d.Seconds())
	}
	again, recovered := s.r.outages.longest(name)
	result.Set(prefix+"count", float64(count))
	sum.setFigures(result, prefix)
	result.Linef(episodeRow, name, fmt.Sprint(count), seconds("receipts_again", again, recovered), seconds("longest_receipt", longestWait, true),
		seconds("caught_up", caughtUp, allCaughtUp), seconds("leaders_back", leadersBack, allBack && len(s.sites.Prefer) > 0),
		fmt.Sprint(sum.elections), fmt.Sprint(sum.transfers), fmt.Sprint(sum.charged), fmt.Sprint(sum.redelivered))
}
