package drive

import (
	"context"
	"fmt"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/loadtest/fleet"
	"github.com/waystation/waystation/loadtest/options"
)

// siteFault is one kind of fault at one site or link.
type siteFault struct {
	// name describes the fault, for example "kill a" or "cut a-b".
	name string
	// inject starts the fault, runs the callback, and returns after the fault has been undone.
	inject func(ctx context.Context, began func()) error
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
		turn, recovered := turns[i%len(turns)], false
		err := s.fleet.Alone(life, func() (err error) {
			recovered, err = s.runEpisode(life, turn)
			return err
		})
		if err != nil {
			return fmt.Errorf("fault %s: %s: %w", fault.Kind, turn.name, err)
		}
		if !recovered {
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
	add := func(name string, from, to int, way fleet.CutDirection) {
		turns = append(turns, siteFault{"cut " + name, func(ctx context.Context, began func()) error {
			return s.fleet.CutLink(ctx, from, to, way, f.For, began)
		}})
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

// runEpisode injects a fault, and waits until the cluster has recovered. It reports whether that has happened in time.
func (s *sitesScenario) runEpisode(ctx context.Context, fault siteFault) (recovered bool, err error) {
	r := s.r
	if err := fault.inject(ctx, func() { r.faults.recorder(fault.name)(fault.name) }); err != nil {
		return false, err
	}
	ended := r.clock.now()
	if problem := s.awaitLayout(ctx, r.o.Drain); problem != "" {
		s.missed = append(s.missed, fmt.Sprintf("%v after %s: %s", r.o.Drain, fault.name, problem))
		r.announce(r.clock.now(), "no further faults, because "+problem)
		return false, nil
	}
	s.recoveries[fault.name] = append(s.recoveries[fault.name], (r.clock.now() - ended).Seconds())
	r.announce(r.clock.now(), fmt.Sprintf("after %s: the cluster is as before", fault.name))
	return true, nil
}
