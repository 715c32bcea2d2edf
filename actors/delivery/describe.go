package delivery

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/waystation/waystation/actors/diagnosis"
)

// DescribeWorkers adds to each lane the workers that could lease it, and the limits that delay
// them.
func (d *Service) DescribeWorkers(ctx context.Context, lanes []diagnosis.Facts) {
	everywhere := sync.OnceValue(func() map[string][]diagnosis.Worker { return d.cfg.Workers(ctx, groupsNeedingWorkers(lanes)) })
	for i := range lanes {
		f := &lanes[i]
		if v := f.Group.Variant; v.Name != "" {
			f.InVariant = f.Lane.Matched || (&variantRoute{v, xxhash.Sum64String(v.Name)}).inShare(f.Repo)
		}
		f.Limit, _ = d.leaderOf(f.Repo).whyWaiting(f.Group.ID, f.Group.TenantOf(f.Repo, f.Lane.Tenant))
		f.NoRoom = d.leaderOf(f.Repo).lacksRoomFor(f)
		f.DisksFull = d.cfg.DisksFull != nil && d.cfg.DisksFull(d.leaderOf(f.Repo).id)
		g := d.knownGroup(f.Group.ID)
		if g != nil {
			f.SucceededMs, f.SteadyMs = g.successes.times(f.NowMs - d.mono().Milliseconds())
		}
		if !f.NeedsWorkers() {
			continue
		}
		if d.cfg.Workers != nil {
			f.Workers = slices.Clone(everywhere()[f.Group.Name])
		}
		if g != nil {
			f.VariantServes = g.variants.route.Load() != nil
			g.describeSessions(f)
		}
	}
}

// successes records when a group's packets were done on this node, on the monotonic clock. It tells an outage from a bad packet.
type successes struct{ last, steadySince atomic.Int64 }

// outageGap is the time without a success after which the next one counts as a recovery.
const outageGap = time.Minute

func (x *successes) note(now time.Duration) {
	if last := x.last.Swap(int64(max(now, 1))); last == 0 || now-time.Duration(last) >= outageGap {
		x.steadySince.Store(int64(now))
	}
}

// times returns Facts.SucceededMs and Facts.SteadyMs. zeroMs is the log time at which the monotonic clock began.
func (x *successes) times(zeroMs int64) (lastMs, steadyMs int64) {
	if last := x.last.Load(); last != 0 {
		return zeroMs + time.Duration(last).Milliseconds(), zeroMs + time.Duration(x.steadySince.Load()).Milliseconds()
	}
	return 0, 0
}

func groupsNeedingWorkers(lanes []diagnosis.Facts) (groups []string) {
	for i := range lanes {
		if lanes[i].NeedsWorkers() {
			groups = append(groups, lanes[i].Group.Name)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// describeSessions adds the workers that Config.Workers did not list, because they have no name or
// their node did not answer.
func (g *consumerGroup) describeSessions(f *diagnosis.Facts) {
	places := make(map[string]int, len(f.Workers))
	for i := range f.Workers {
		places[f.Workers[i].ID] = i
	}
	g.mu.Lock()
	sessions := slices.Collect(maps.Values(g.sessions))
	g.mu.Unlock()
	for _, s := range sessions {
		f.WorkerLimited = f.WorkerLimited || s.worker.limiter.exhausted(s)
		at, ok := places[s.name]
		if !ok {
			at, f.Workers = len(f.Workers), append(f.Workers, diagnosis.Worker{ID: s.name, Held: s.leasedPackets()})
		}
		if w := &f.Workers[at]; !w.Known {
			w.Connected = s.isConnected()
			if variant := s.variant.Load(); variant != nil {
				w.Variant = *variant
			}
		}
	}
	// Between its pulls, this time is the only trace of an anonymous worker without leases.
	active := slices.ContainsFunc(f.Workers, func(w diagnosis.Worker) bool { return !w.Known && (w.Connected || w.Held > 0) })
	if at := g.anonymousLeftAt.Load(); at != 0 && !active {
		f.Workers = append(f.Workers, diagnosis.Worker{Known: true, SilentMs: (g.service.mono() - time.Duration(at)).Milliseconds()})
	}
}

// DescribeLease adds the deadline of the lane's lease to f, which only the leader knows. It returns
// the holder's rate limit in packets a second, or 0 if there is no limit or no lease.
func (d *Service) DescribeLease(f *diagnosis.Facts) (rate float64) {
	l, _ := d.leaderOf(f.Repo).findLease(f.Group.ID, f.Repo)
	if l == nil || l.token != f.Lane.Token {
		return 0
	}
	f.LeasedUntilMs = l.wallEndMs()
	if f.Lane.LeasedMs == 0 { // the state has only the session's name
		f.Lane.Holder.Name = l.s.displayName()
	}
	return l.s.rate()
}
