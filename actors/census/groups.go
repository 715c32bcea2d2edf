package census

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// Add adds a group's counts from one partition (x) to the group's total (sum).
func Add(sum, x *peerv1.CountedGroup) {
	sum.Unsettled, sum.InFlight, sum.Delayed, sum.Dead = sum.Unsettled+x.Unsettled, sum.InFlight+x.InFlight, sum.Delayed+x.Delayed, sum.Dead+x.Dead
	sum.OldestMs, sum.Counting = earlier(sum.OldestMs, x.OldestMs), sum.Counting || x.Counting
	sum.Debounced, sum.HeldUntilMs = sum.Debounced+x.Debounced, max(sum.HeldUntilMs, x.HeldUntilMs)
	sum.BackingOff += x.BackingOff
	// Prefer a group hold, because it explains the other limits. Otherwise prefer the limit that lasts longest.
	if held := repository.ResourceTrials.String(); sum.LimitedBy == "" || x.LimitedBy == held || sum.LimitedBy != held && x.LimitPeriodMs > sum.LimitPeriodMs {
		sum.LimitedBy, sum.LimitPeriodMs = x.LimitedBy, x.LimitPeriodMs
	}
}

// earlier returns the earlier of two times, where 0 stands for none.
func earlier(a, b int64) int64 { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// Groups counts the work of one group, or of a namespace's groups, in each partition that this node leads and can
// read. It waits for a survey until ctx ends, and otherwise uses the previous one.
func (c *Census) Groups(ctx context.Context, scope repository.Scope) (list []*peerv1.CountedPartition) {
	led := c.led()
	for i, lanes := range c.surveyAll(ctx, led, scope) {
		var leased map[repository.GroupID]uint64
		var totals []repository.GroupTotal
		err := c.viewSnapshot(led[i], scope, func(m *repository.View) (err error) {
			totals = m.GroupTotals(scope)
			leased, err = m.LeasedPackets(totals)
			return err
		})
		if err == nil {
			list = append(list, &peerv1.CountedPartition{Id: uint32(led[i].ID()), Groups: c.combine(led[i].ID(), totals, leased, lanes)})
		}
	}
	return list
}

// Waits returns the counts of each group that has work, by its stored name. It waits for a scan of the partitions that this node leads;
// if ctx ends first, it uses the previous scan. Unlike Groups, it takes the packets in flight from that scan, so it reads little itself.
func (c *Census) Waits(ctx context.Context) map[string]*peerv1.CountedGroup {
	led, scope, sums := c.led(), repository.Scope{All: true}, map[string]*peerv1.CountedGroup{}
	for i, lanes := range c.surveyAll(ctx, led, scope) {
		for _, t := range totalsOf(led[i], scope) {
			if !hasWork(t) {
				continue
			}
			if sums[t.Name] == nil {
				sums[t.Name] = &peerv1.CountedGroup{}
			}
			x := lanes.groups[t.ID]
			leased := min(x.leased, t.Unsettled)
			Add(sums[t.Name], &peerv1.CountedGroup{
				Unsettled: t.Unsettled, InFlight: leased, Delayed: min(x.delayed, t.Unsettled-leased), Debounced: min(x.debounced, t.Unsettled), OldestMs: x.oldestMs,
			})
		}
	}
	return sums
}

// combine merges the exact totals with the counts from the last scan of the lanes. It returns only groups with work or dead letters.
func (c *Census) combine(p repository.PartitionID, totals []repository.GroupTotal, leased map[repository.GroupID]uint64, lanes surveyed) (out []*peerv1.CountedGroup) {
	for _, t := range totals {
		g := &peerv1.CountedGroup{Name: namespace.Plain(t.Name), Unsettled: t.Unsettled, InFlight: min(leased[t.ID], t.Unsettled), Dead: t.Dead, Counting: t.Counting}
		if hasWork(t) {
			x := lanes.groups[t.ID]
			g.Delayed, g.OldestMs, g.Counting = min(x.delayed, g.Unsettled-g.InFlight), x.oldestMs, t.Counting || lanes.outdated
			if t.Counting && !lanes.outdated {
				g.Unsettled, g.Delayed = max(x.unsettled, g.InFlight+x.delayed), x.delayed // Apply's own count is not complete yet
			}
			if g.Debounced, g.BackingOff = min(x.debounced, g.Delayed), min(x.backingOff, g.Delayed); c.LimitedBy != nil {
				g.LimitedBy, g.LimitPeriodMs, g.HeldUntilMs = c.LimitedBy(p, t.ID)
			}
		}
		if hasWork(t) || t.Dead > 0 {
			out = append(out, g)
		}
	}
	return out
}

func totalsOf(p Partition, scope repository.Scope) []repository.GroupTotal {
	return repository.Read(p, func(m *repository.View) []repository.GroupTotal { return m.GroupTotals(scope) })
}

// A survey reads every lane that has packets, so its time grows with the backlog. One that takes longer
// than quickSurvey is repeated only after restFactor times its duration.
const (
	quickSurvey = 100 * time.Millisecond
	restFactor  = 20
	keepSurvey  = time.Hour // after its rest, as the answer while the next one runs
)

type surveyKey struct {
	partition repository.PartitionID
	scope     repository.Scope
}

// survey is one pass over a partition's lanes. groups is that of the previous pass until done is closed.
type survey struct {
	done   chan struct{}
	groups map[repository.GroupID]laneTotals // guarded by Census.mu, like restUntil and failed
	// restUntil is when the next pass may start. It is zero while this one runs.
	restUntil time.Time
	failed    bool
}

type laneTotals struct {
	unsettled, delayed, debounced, backingOff uint64
	leased                                    uint64 // only in a survey of all namespaces
	oldestMs                                  int64
}

// surveyed is what a caller gets of a survey.
type surveyed struct {
	groups   map[repository.GroupID]laneTotals
	outdated bool
}

// surveyAll returns a survey for each partition, in order.
func (c *Census) surveyAll(ctx context.Context, partitions []Partition, scope repository.Scope) []surveyed {
	surveys, out := make([]*survey, len(partitions)), make([]surveyed, len(partitions))
	for i, p := range partitions {
		if slices.ContainsFunc(totalsOf(p, scope), hasWork) {
			surveys[i], out[i].outdated = c.startSurvey(p, scope)
		}
	}
	for i, s := range surveys {
		if s == nil {
			continue
		}
		cadence.Receive(ctx, s.done)
		c.mu.Lock()
		out[i] = surveyed{s.groups, out[i].outdated || s.restUntil.IsZero() || s.failed}
		c.mu.Unlock()
	}
	return out
}

func hasWork(t repository.GroupTotal) bool { return t.Unsettled > 0 || t.Counting }

// startSurvey returns a new survey, or an earlier one that still runs or rests. It returns nil after Stop.
func (c *Census) startSurvey(p Partition, scope repository.Scope) (s *survey, earlier bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return nil, true
	}
	now, key := time.Now(), surveyKey{p.ID(), scope}
	maps.DeleteFunc(c.surveys, func(_ surveyKey, s *survey) bool { return !s.restUntil.IsZero() && now.Sub(s.restUntil) > keepSurvey })
	s = &survey{done: make(chan struct{})}
	if last := c.surveys[key]; last != nil {
		if last.restUntil.IsZero() || now.Before(last.restUntil) {
			return last, true
		}
		s.groups = last.groups
	}
	c.surveys[key] = s
	c.scans.Go(func() { c.runSurvey(p, key, s) })
	return s, false
}

func (c *Census) runSurvey(p Partition, key surveyKey, s *survey) {
	defer close(s.done)
	began := time.Now()
	groups, err := c.readLanes(p, key.scope)
	took := time.Since(began)
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.failed = err != nil; !s.failed { // not logged here: the operation that needs the damaged record reports it
		s.groups = groups
	}
	if s.restUntil = time.Now().Add(restFactor * took); took <= quickSurvey {
		delete(c.surveys, key)
	}
}

func (c *Census) readLanes(p Partition, scope repository.Scope) (map[repository.GroupID]laneTotals, error) {
	groups, now := map[repository.GroupID]laneTotals{}, c.nowMs()
	return groups, p.ViewSnapshotOf(scope, func(m *repository.View) error {
		if scope.All {
			leased, err := m.LeasedPackets(slices.DeleteFunc(m.GroupTotals(scope), func(t repository.GroupTotal) bool { return !hasWork(t) }))
			if err != nil {
				return err
			}
			for id, n := range leased {
				groups[id] = laneTotals{leased: n}
			}
		}
		return c.eachRepo(c.ctx, m, &repository.RepoScan{Scope: scope}, func(r *repository.RepoLoad) error {
			return m.EachLaneLoad(r.Name, scope.Group, now, func(l repository.LaneLoad) {
				t := groups[l.Group]
				t.unsettled, t.oldestMs = t.unsettled+l.Unsettled, earlier(t.oldestMs, l.OldestMs)
				if l.Delayed {
					t.delayed += l.Unsettled
				}
				if l.Debounced {
					t.debounced += l.Unsettled
				}
				if l.BackingOff {
					t.backingOff += l.Unsettled
				}
				groups[l.Group] = t
			})
		})
	})
}
