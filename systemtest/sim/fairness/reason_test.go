package fairness

import (
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/repository"
)

// A leader learns of other partitions with a delay, so a statement may be outdated for a second. A probe therefore asks about one
// waiting packet several times within a second, and fails only if all answers are false.
const (
	outdatedFor = time.Second
	probeAsks   = 5
)

type probe struct {
	job
	answers []answer
}

// answer is what the leader says about a packet that is the first of its repository.
type answer struct {
	diagnosis.Limit
	at   time.Duration
	idle int // the group's handlers without a packet
}

// truth is what happened in a run.
type truth struct {
	w       *workload
	ledger  ledger
	history []delivery
}

func checkReasons(t truth, probes []*probe) finding {
	f := finding{check: "reasons"}
	for _, p := range probes {
		wrong := 0
		for wrong < len(p.answers) && t.refute(p.job, p.answers[wrong]) != "" {
			wrong++
		}
		if wrong > 0 && p.answers[0].at+t.w.period+2*outdatedFor < t.w.end {
			f.note(float64(wrong)/(probeAsks-0.5), "at %v, %s in group %d: %s", p.answers[0].at, p.repo, p.group, t.refute(p.job, p.answers[0]))
		}
	}
	return f
}

// refute returns what is false about an answer, or "".
func (t truth) refute(j job, x answer) string {
	until := timeOf(x.UntilMs)
	switch start := t.startOf(j, x.at); {
	case x.UntilMs != 0 && (x.OfTenant || x.Resource == repository.ResourceTrials) && start < until-outdatedFor:
		return fmt.Sprintf("it is said to wait for %s until %v, but starts at %v", x.Name(), until, start)
	case x.Unanswered:
		return "a partition is said not to answer"
	case x.Paused != t.w.isPaused(j.tenant, x.at):
		return fmt.Sprintf("its tenant is said to be paused: %t", x.Paused)
	case x.Paused:
		return ""
	case !x.Waits && x.idle > t.w.handlers/2 && start > x.at+outdatedFor:
		return fmt.Sprintf("nothing is said to hold it back, but it waits until %v while %d handlers are idle", min(start, t.w.end), x.idle)
	case !x.Waits:
		return ""
	case x.Resource == repository.ResourceTrials:
		return t.refuteHold(j, x)
	}
	return t.refuteLimit(j, x)
}

// startOf returns when the tenant next gets a packet in the job's partition. An answer is about all of these.
func (t truth) startOf(j job, after time.Duration) time.Duration {
	for _, d := range t.history[sort.Search(len(t.history), func(i int) bool { return t.history[i].from >= after }):] {
		if d.group == j.group && d.tenant == j.tenant && t.w.partitionOf[d.repo] == t.w.partitionOf[j.repo] {
			return d.from
		}
	}
	return never
}

func (t truth) refuteHold(j job, x answer) string {
	if !slices.ContainsFunc(t.history, func(d delivery) bool {
		return d.fails && d.group == j.group && d.to <= x.at && d.holdsGroup != x.OfTenant && (d.holdsGroup || d.tenant == j.tenant)
	}) {
		return "it is said to be held, but nothing has failed"
	}
	return ""
}

// refuteLimit requires that the limit is nine tenths full. A group's window may also be kept for other tenants, who must then fill it
// within its period, or be saved for a packet that does not fit, which must then start within its period. At the stated time
// a tenant's limit must have room, and a part of a group's must have become free.
func (t truth) refuteLimit(j job, x answer) string {
	tenant, within := "", t.w.period
	if x.OfTenant {
		tenant, within = j.tenant, 0
	}
	m := t.ledger.meters[scopeOf(j.group, tenant, x.Resource)]
	if m == nil {
		return fmt.Sprintf("it is said to wait for %s, which nothing has used", x.Name())
	}
	need := max(m.need(j.packet), m.resource.Need(x.Cost))
	if used, _ := m.used(x.at, max(x.at, timeOf(x.UntilMs))+outdatedFor); x.OfTenant && x.UntilMs != 0 && used+need > m.most {
		return fmt.Sprintf("%v is said to have room at %v, but %d are used then", m, timeOf(x.UntilMs), used)
	}
	late := m.period / 16 // the product counts a charge for a little longer than its period
	if _, frees := m.used(x.at, timeOf(x.UntilMs)-late); !x.OfTenant && x.UntilMs != 0 && frees > timeOf(x.UntilMs) {
		return fmt.Sprintf("a part of %v is said to free at %v, but none does", m, timeOf(x.UntilMs))
	}
	if used, _ := m.used(x.at, x.at); used+t.largestNeed(m, x.at, within) > m.most {
		return ""
	}
	fullest := uint64(0)
	for at := x.at - late; at <= x.at+within; at += 5 * tick {
		used, _ := m.used(at, at)
		if fullest = max(fullest, used); 10*(fullest+need) > 9*m.most {
			return ""
		}
	}
	return fmt.Sprintf("it is said to wait for %v, of which at most %d are used", m, fullest)
}

// largestNeed returns the highest need among the packets that wait at a time, and start within the given time after it.
func (t truth) largestNeed(m *meter, at, within time.Duration) (need uint64) {
	for _, d := range t.history {
		if d.at <= at && at < d.from && d.from <= at+within && scopeOf(d.group, "", m.resource) == m.scope {
			need = max(need, m.need(d.packet))
		}
	}
	return need
}
