package drive

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/waystation/waystation/loadtest/fleet"
	"github.com/waystation/waystation/loadtest/options"
	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// sitesScenario is the part of a test that --sites adds. It measures the links' traffic.
// site_faults.go injects the faults of sites and links. site_layout.go waits for the cluster to recover from each fault.
type sitesScenario struct {
	r     *testRun
	sites *options.Sites
	links []options.Link
	fleet *fleet.Fleet

	// carried is the traffic of the measured period.
	carried linkTraffic
	// recoveries holds, by the name of a fault, the seconds from its end until the cluster was as before. missed describes the
	// recoveries that took too long. Faults run one at a time, so neither needs a lock.
	recoveries map[string][]float64
	missed     []string
}

// linkTraffic holds the bytes from one site to another.
type linkTraffic map[[2]int]int64

// prepareSites sets the preferred zones, and waits until the replicas and leaders have moved to the right sites.
func prepareSites(ctx context.Context, r *testRun) (*sitesScenario, error) {
	s := &sitesScenario{r: r, sites: &r.o.Sites, links: r.o.Sites.Links(), fleet: r.cfg.Fleet, recoveries: map[string][]float64{}}
	r.sites = s
	if len(s.sites.Prefer) > 0 {
		err := r.raw.retry(ctx, "prefer zones", func(ctx context.Context, api waystationv1.WaystationClient) error {
			_, err := api.PreferZones(ctx, &waystationv1.PreferZonesRequest{Zones: s.sites.Prefer})
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	if problem := s.awaitLayout(ctx, 2*setUpTimeout); problem != "" {
		return nil, fmt.Errorf("--sites: the cluster is not ready after %v: %s", 2*setUpTimeout, problem)
	}
	return s, nil
}

// traffic returns what the links have carried so far. s may be nil.
func (s *sitesScenario) traffic() linkTraffic {
	if s == nil {
		return nil
	}
	all := linkTraffic{}
	for _, l := range s.links {
		for _, way := range [][2]int{{l.A, l.B}, {l.B, l.A}} {
			all[way] = s.fleet.Mesh().Line(way[0], way[1]).Bytes()
		}
	}
	return all
}

// recordTraffic records what the links have carried since an earlier reading. It does nothing if s is nil.
func (s *sitesScenario) recordTraffic(before linkTraffic) {
	if s == nil {
		return
	}
	s.carried = s.traffic()
	for way, n := range before {
		s.carried[way] -= n
	}
}

// finish waits until the replicas in all sites have caught up after the load. It does nothing if s is nil.
func (s *sitesScenario) finish(ctx context.Context) {
	if s == nil {
		return
	}
	s.r.setPhase("waiting for the sites")
	if problem := s.awaitLayout(ctx, s.r.o.Drain); problem != "" {
		s.missed = append(s.missed, fmt.Sprintf("%v after the load: %s", s.r.o.Drain, problem))
	}
}

func (s *sitesScenario) evaluate(out *report.Scenario, _ *verify.Totals) {
	out.Name, out.Missed = "sites", s.missed
	perPacket := func(from, to int) string {
		n := float64(s.carried[[2]int{from, to}]) / float64(max(s.r.figures.Acked, 1))
		out.Set(s.sites.Names[from]+"_to_"+s.sites.Names[to]+"_bytes_per_packet", n)
		return report.Count(n) + " bytes to " + s.sites.Names[to]
	}
	for _, l := range s.links {
		out.Linef("link %s: for each packet %s and %s", l.Name, perPacket(l.A, l.B), perPacket(l.B, l.A))
	}
	for _, name := range slices.Sorted(maps.Keys(s.recoveries)) {
		times, prefix := s.recoveries[name], strings.ReplaceAll(name, " ", "_")
		out.Set(prefix+"_count", float64(len(times)))
		out.Set(prefix+"_recovery_s", slices.Max(times))
		out.Linef("%d × %s: replicas and leaders were back at most %.1f s after the fault's end", len(times), name, slices.Max(times))
	}
}
