package fairness

import (
	"cmp"
	"fmt"
	"time"
)

// finding is the worst value of one comparison in a run. It must not exceed 1.
type finding struct {
	check string
	ratio float64 // of what was measured to what is allowed
	text  string
}

func (f *finding) note(ratio float64, format string, args ...any) {
	if ratio > f.ratio {
		f.ratio, f.text = ratio, fmt.Sprintf(format, args...)
	}
}

// checkLimits checks every window of every limit, also during the faults.
func checkLimits(w *workload, history []delivery) (ledger, finding) {
	l, f := newLedger(w), finding{check: "limits"}
	for _, d := range history {
		for _, m := range l.add(d) {
			used, _ := m.used(d.from, d.from)
			f.note(float64(used)/float64(m.most), "at %v, %d are used of %v", d.from, used, m)
		}
	}
	return l, f
}

// service is what a tenant got of one priority in one group, from the start of the comparison.
type service struct {
	queueKey
	real, ideal []delivery
	earlier     int // deliveries before the comparison
}

func serviceOf(w *workload, real, ideal []delivery) (list []*service) {
	byKey := map[queueKey]*service{}
	for i, history := range [][]delivery{real, ideal} {
		for _, d := range history {
			key := queueKey{d.group, d.priority, d.tenant}
			if d.from >= w.end || d.fails {
				continue
			}
			if byKey[key] == nil {
				byKey[key] = &service{queueKey: key}
				list = append(list, byKey[key])
			}
			switch s := byKey[key]; {
			case d.from < compareFrom:
				s.earlier += i
			case i == 0:
				s.real = append(s.real, d)
			default:
				s.ideal = append(s.ideal, d)
			}
		}
	}
	return list
}

func costOf(list []delivery) (sum float64) {
	for _, d := range list {
		sum += float64(d.cost)
	}
	return sum
}

func totals(list []*service) (real, ideal float64) {
	for _, s := range list {
		real, ideal = real+costOf(s.real), ideal+costOf(s.ideal)
	}
	return real, ideal
}

// checkThroughput requires 90 % of what the ideal delivers.
func checkThroughput(real, ideal float64) finding {
	f := finding{check: "throughput"}
	f.note((1-real/ideal)/0.1, "%.1f %% of the ideal is delivered", 100*real/ideal)
	return f
}

// checkShares requires that each tenant with much work gets 90 % of its share under the ideal. checkWaits covers the others.
func checkShares(list []*service) finding {
	const enough = 30 // packets; with fewer, the end of the run decides
	f := finding{check: "shares"}
	real, ideal := totals(list)
	for _, s := range list {
		if got, due := costOf(s.real)/real, costOf(s.ideal)/ideal; len(s.ideal) >= enough {
			f.note((1-got/due)/0.1, "%+v gets %.1f %% of all, and %.1f %% under the ideal", s.queueKey, 100*got, 100*due)
		}
	}
	return f
}

// extraWait is the bound that docs/guides/tenants.md states: how much longer a packet may wait than under the ideal. The eighth
// is what 90 % of a share costs a backlog.
func (w *workload) extraWait(ideal time.Duration) time.Duration {
	return ideal/8 + w.period + w.takes*3/2 + time.Second
}

// checkWaits applies that bound, not counting the tenant's own pause. A tenant's repositories may be served in another order than under the ideal. So each packet is
// compared with the first time at which the ideal has no backlog of the tenant left. Within a backlog the tenant may be one turn behind.
func checkWaits(w *workload, list []*service) finding {
	f, waiting := finding{check: "waits"}, map[queueKey][]time.Duration{}
	for _, p := range w.packets {
		for g := range w.groups {
			key := queueKey{g, p.priority, p.tenant}
			waiting[key] = append(waiting[key], p.at)
		}
	}
	for _, s := range list {
		compare := func(d delivery, ideal, real time.Duration, what string) {
			since := max(d.at, compareFrom)
			f.note(float64(real-ideal-w.pausedFor(d.tenant, ideal, real))/float64(w.extraWait(ideal-since)), "%s of %+v waits from %v to %v, and to %v under the ideal", what, s.queueKey, since, real, ideal)
		}
		started := map[*packet]time.Duration{}
		for _, d := range s.real {
			started[d.packet] = d.from
		}
		arrivals, first := waiting[s.queueKey], 0
		for n, d := range s.ideal {
			real := w.end
			if n < len(s.real) {
				real = s.real[n].from
			}
			if n+1 < len(s.ideal) {
				compare(d, s.ideal[n+1].from, real, fmt.Sprint("delivery ", n))
			}
			if next := s.earlier + n + 1; next == len(arrivals) || arrivals[next] > d.from {
				for _, x := range s.ideal[first : n+1] {
					compare(x, d.from, cmp.Or(started[x.packet], w.end), x.repo)
				}
				first = n + 1
			}
		}
	}
	return f
}
