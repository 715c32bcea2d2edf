package drive

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/waystation/waystation/loadtest/fleet"
	"github.com/waystation/waystation/loadtest/options"
	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// sitesScenario is the part of a test that --sites adds. It measures the links and each repository's receipt latency.
// site_faults.go injects the faults of sites and links. site_layout.go waits for the cluster to recover from each fault.
type sitesScenario struct {
	r     *testRun
	sites *options.Sites
	links []options.Link
	fleet *fleet.Fleet

	// The fields `before` and `after` hold the counters at the start and at the end of the measured period.
	before, after siteCounts
	// last records how the cluster recovered after the load had ended.
	last recovery

	mu sync.Mutex
	// receipts holds the receipt latencies by repository, and roundTrips holds the ping times by link. Both are in milliseconds.
	receipts   [][]float32
	roundTrips [][]float64
	episodes   []*episode
}

// siteCounts holds totals that are counted from the start of the nodes.
type siteCounts struct {
	elections, transfers int
	charged, redelivered int64
	// bytes holds each link's traffic in both directions: from site A to B, and from B to A.
	bytes [][2]int64
}

// prepareSites sets the preferred zones, and waits until the replicas and leaders have moved to the right sites.
func prepareSites(ctx context.Context, r *testRun) (*sitesScenario, error) {
	s := &sitesScenario{r: r, sites: &r.o.Sites, links: r.o.Sites.Links(), fleet: r.cfg.Fleet, receipts: make([][]float32, len(r.names.repos))}
	s.roundTrips = make([][]float64, len(s.links))
	r.sites, r.publisher.sites = s, s
	if len(s.sites.Prefer) > 0 {
		err := r.admin.retry(ctx, "prefer zones", func(ctx context.Context, api waystationv1.WaystationClient) error {
			_, err := api.PreferZones(ctx, &waystationv1.PreferZonesRequest{Zones: s.sites.Prefer})
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	if rest := s.awaitLayout(ctx, 2*setUpTimeout); rest.problem != "" {
		return nil, fmt.Errorf("--sites: the cluster is not ready after %v: %s", 2*setUpTimeout, rest.problem)
	}
	return s, nil
}

// count returns the current counters. It fails the test if it cannot read the nodes' logs.
func (s *sitesScenario) count() (c siteCounts) {
	var err error
	if c.elections, c.transfers, err = s.fleet.Elections(); err != nil {
		s.r.fail(err)
	}
	c.charged, c.redelivered = s.r.handler.charged.Load(), s.r.handler.redelivered.Load()
	for _, l := range s.links {
		c.bytes = append(c.bytes, [2]int64{s.fleet.Mesh().Line(l.A, l.B).Bytes(), s.fleet.Mesh().Line(l.B, l.A).Bytes()})
	}
	return c
}

// addSince adds the difference between two readings to c.
func (c *siteCounts) addSince(before, after siteCounts) {
	c.elections += after.elections - before.elections
	c.transfers += after.transfers - before.transfers
	c.charged += after.charged - before.charged
	c.redelivered += after.redelivered - before.redelivered
}

func (c *siteCounts) String() string {
	return fmt.Sprintf("%d elections, %d transfers of leadership, %d deliveries after a charged attempt, %d redeliveries", c.elections, c.transfers, c.charged, c.redelivered)
}

const pingInterval = 100 * time.Millisecond

// measure pings the links until stop is called, and reads the counters at the start and the end. s may be nil.
func (s *sitesScenario) measure(ctx context.Context) (stop func()) {
	if s == nil {
		return func() {}
	}
	s.before = s.count()
	stopPings := s.r.start(ctx, func(ctx context.Context) error {
		for ok := true; ok; ok = sleep(ctx, pingInterval) {
			for i, l := range s.links {
				s.fleet.Mesh().Ping(l.A, l.B, func(d time.Duration) {
					s.mu.Lock()
					defer s.mu.Unlock()
					s.roundTrips[i] = append(s.roundTrips[i], inMs(d))
				})
			}
		}
		return nil
	})
	return func() {
		stopPings()
		s.after = s.count()
	}
}

// recordReceipt records how long a packet waited for its receipt. It does nothing if s is nil.
func (s *sitesScenario) recordReceipt(repo int, due, wait time.Duration) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if measured := s.r.publisher.ackLatency; due >= measured.begin && due < measured.end {
		s.receipts[repo] = append(s.receipts[repo], float32(inMs(wait)))
	}
	for _, e := range slices.Backward(s.episodes) {
		if e.begin <= due+wait {
			e.longestWait = max(e.longestWait, wait)
			return
		}
	}
}

// finish waits until the replicas in all sites have caught up after the load. It does nothing if s is nil.
func (s *sitesScenario) finish(ctx context.Context) {
	if s != nil {
		s.r.setPhase("waiting for the sites")
		s.last = s.awaitLayout(ctx, max(s.r.o.Drain, describeTimeout))
	}
}

func (s *sitesScenario) evaluate(result *report.Scenario, _ *verify.Totals) {
	s.mu.Lock()
	defer s.mu.Unlock()
	result.Name = "sites"
	s.reportLinks(result)
	s.reportReceipts(result)
	s.reportMemory(result)
	var all siteCounts
	all.addSince(s.before, s.after)
	all.setFigures(result, "")
	result.Linef("%v", &all)
	result.Goalf(all.elections == 0 || len(s.r.o.Faults) > 0 || s.r.o.RollingRestart, "%d elections without a fault", all.elections)
	s.reportEpisodes(result)
	if s.last.problem == "" {
		result.Set("caught_up_s", s.last.caughtUp.Seconds())
		result.Linef("all sites had caught up %.1f s after the load", s.last.caughtUp.Seconds())
	} else {
		result.Linef("%v after the load: %s", s.r.o.Drain, s.last.problem)
	}
	result.Goalf(s.last.led, "the leaders were not in their places after the load")
}

func (c *siteCounts) setFigures(result *report.Scenario, prefix string) {
	result.Set(prefix+"elections", float64(c.elections))
	result.Set(prefix+"transfers", float64(c.transfers))
	result.Set(prefix+"charged", float64(c.charged))
	result.Set(prefix+"redelivered", float64(c.redelivered))
}

// If a round trip exceeds its configured time by more than maxLinkLateness, the report warns of a busy machine. An idle machine adds about 0.4 ms.
const maxLinkLateness = 4 * time.Millisecond

func (s *sitesScenario) reportLinks(result *report.Scenario) {
	for i, l := range s.links {
		var perPacket [2]float64
		for way := range perPacket {
			perPacket[way] = float64(s.after.bytes[i][way]-s.before.bytes[i][way]) / float64(max(s.r.figures.Acked, 1))
		}
		rtt, a, b := report.Median(s.roundTrips[i]), s.sites.Names[l.A], s.sites.Names[l.B]
		result.Set(l.Name+"_round_trip_ms", rtt)
		result.Set(a+"_to_"+b+"_bytes_per_packet", perPacket[0])
		result.Set(b+"_to_"+a+"_bytes_per_packet", perPacket[1])
		result.Linef("link %s: median round trip %.1f ms; for each packet %s bytes to %s and %s to %s", l.Name, rtt, report.Count(perPacket[0]), b, report.Count(perPacket[1]), a)
		if late := rtt - inMs(l.RTT); l.Bandwidth == 0 && late > inMs(maxLinkLateness) {
			result.Linef("link %s was %.0f ms slower than asked for: the machine was too busy, which also lengthens the other times", l.Name, late)
		}
	}
}

// A repository's median latency is reported only if the repository has at least minReceipts receipts.
const minReceipts = 5

func (s *sitesScenario) reportReceipts(result *report.Scenario) {
	var medians []float64
	for _, waits := range s.receipts {
		if len(waits) >= minReceipts {
			slices.Sort(waits)
			medians = append(medians, float64(waits[len(waits)/2]))
		}
	}
	if len(medians) == 0 {
		result.Linef("no repository had the %d receipts that a median needs", minReceipts)
		return
	}
	result.Set("fastest_repository_ms", slices.Min(medians))
	result.Set("slowest_repository_ms", slices.Max(medians))
	result.Linef("median receipt in %s: %.1f ms for the fastest repository and %.1f ms for the slowest, of the %d with %d receipts or more",
		s.sites.Names[s.sites.OfSenders()], slices.Min(medians), slices.Max(medians), len(medians), minReceipts)
}

func (s *sitesScenario) reportMemory(result *report.Scenario) {
	var parts []string
	for site, name := range s.sites.Names {
		if peak := inMiB(s.fleet.PeakMemory(site)); peak > 0 {
			result.Set(name+"_peak_memory_mib", peak)
			parts = append(parts, fmt.Sprintf("%.0f MiB in %s", peak, name))
		}
	}
	if len(parts) > 0 {
		result.Linef("peak memory of a node: %s", strings.Join(parts, ", "))
	}
}
