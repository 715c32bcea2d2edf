package flow

import (
	"cmp"
	"math"
	"slices"

	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/node/internal/admin/flow/forecast"
)

const (
	hourMinutes = 60
	// workDecay fades out old measurements, so that the mean time per packet reflects about the last ten minutes that had work.
	workDecay = 0.9
)

// minute holds a group's average values during one minute.
type minute struct {
	at                               forecast.Minute
	arrived, done, failed, unsettled float32
}

func minuteOf(at forecast.Minute, r Rates) minute {
	return minute{at, float32(r.Arrived), float32(r.Done()), float32(r.Failed()), float32(r.meanUnsettled)}
}

// history holds a node's past measurements of one group.
type history struct {
	name  string   // the group's stored name
	hour  []minute // the measured minutes, oldest first
	work  Work     // the sum of past work, in which older minutes weigh less
	owed  float64  // the number of packets that are carried over to the next minute; see history.demand
	model *forecast.Model
}

// dropOutside keeps only the hour that precedes the given minute.
func (h *history) dropOutside(end forecast.Minute) {
	h.hour = slices.DeleteFunc(h.hour, func(m minute) bool { return m.at >= end || m.at < end-hourMinutes })
}

// endMinute records a measured minute.
func (h *history) endMinute(at forecast.Minute, r Rates, paused bool) {
	h.dropOutside(at)
	h.hour = append(h.hour, minuteOf(at, r))
	if r.Done() > 0 {
		h.work = r.Work().plus(h.work, workDecay)
	}
	if paused { // demand during a pause does not predict future demand
		h.owed = 0
	} else if h.model != nil {
		h.model.Observe(at, h.demand(r))
	}
}

// demand returns how many repositories would have been processed concurrently during a minute if the group had had
// enough workers. By Little's law this is the arrival rate times the time per packet. The result is capped at the
// number of repositories that had work. Packets above the cap are carried over to the next minutes in h.owed.
func (h *history) demand(r Rates) float64 {
	seconds := h.work.PacketSeconds()
	if seconds == 0 {
		return 0
	}
	repositories := r.meanRepositories
	if seconds < sampleInterval.Seconds() { // a lease shorter than the sample interval may be missing from the samples
		repositories = max(repositories, r.Work().Busy)
	}
	packets := h.owed + r.Arrived*60
	demand := min(packets*seconds/60, repositories)
	h.owed = min(max(packets-demand*60/seconds, 0), float64(r.Unsettled))
	return demand
}

// skipTo sets the current minute. Earlier minutes that were not measured become gaps.
func (h *history) skipTo(current forecast.Minute) {
	h.dropOutside(current)
	if h.model != nil && h.model.Newest() != current-1 {
		h.model.Observe(current-1, math.NaN())
	}
}

// isIdle reports whether the history has only zeros and gaps.
func (h *history) isIdle() bool {
	return !slices.ContainsFunc(h.hour, func(m minute) bool { return m != minute{at: m.at} }) && (h.model == nil || h.model.IsIdle())
}

func (h *history) toProto(id uint32) *peerv1.FlowHistory {
	x := &peerv1.FlowHistory{Group: id, Namespace: uint32(namespace.Of(h.name)), Name: namespace.Plain(h.name), Busy: h.work.Busy, Done: h.work.Done}
	for _, m := range h.hour {
		x.Hour = append(x.Hour, &peerv1.FlowMinute{Minute: int64(m.at), Arrived: m.arrived, Done: m.done, Failed: m.failed, Unsettled: m.unsettled})
	}
	if h.model != nil {
		x.Model = h.model.Append(nil)
	}
	return x
}

// merge fills the gaps in h from x, which comes from another node or from the file. The second argument is x's decoded model, or nil.
func (h *history) merge(x *peerv1.FlowHistory, model *forecast.Model) {
	for _, m := range x.GetHour() {
		h.hour = append(h.hour, minute{forecast.Minute(m.GetMinute()), m.GetArrived(), m.GetDone(), m.GetFailed(), m.GetUnsettled()})
	}
	slices.SortStableFunc(h.hour, func(a, b minute) int { return cmp.Compare(a.at, b.at) })
	h.hour = slices.Clone(slices.CompactFunc(h.hour, func(a, b minute) bool { return a.at == b.at }))
	if x.GetDone() > h.work.Done {
		h.work = Work{Done: x.GetDone(), Busy: x.GetBusy()}
	}
	if h.model == nil {
		h.model = model
	} else if model != nil {
		h.model.Merge(model)
	}
}

// belongsTo reports whether the history can be g's. Ids are not enough: after `recover`, a new group may get the id of a lost group.
func (h *history) belongsTo(g Group) bool { return !g.Deleted && (g.Name == "" || g.Name == h.name) }
