package sim

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/actors/schedule"
	"github.com/waystation/waystation/storage"
)

// scheduleMs converts log time to the schedules' time, which runs faster. A run lasts for seconds, and
// the shortest period of a cron expression is a minute.
func scheduleMs(logMs int64) int64 { return startTimeMs + (logMs-startTimeMs)*60 }

// scheduleList is one revision of the schedules. It never changes.
type scheduleList struct {
	revision uint64
	list     []*scheduleSpec
	previous *scheduleList
}

// scheduleSpec is a schedule. Its times are the multiples of periodMs after sinceMs.
type scheduleSpec struct {
	id                uint64
	partition         storage.RaftGroupID
	repo, kind        string
	timetable         *schedule.Timetable
	periodMs, sinceMs int64
}

// without returns the next revision, without some schedules.
func (l *scheduleList) without(drop func(*scheduleSpec) bool) *scheduleList {
	return &scheduleList{l.revision + 1, slices.DeleteFunc(slices.Clone(l.list), drop), l}
}

func (l *scheduleList) has(id uint64) bool {
	return slices.ContainsFunc(l.list, func(s *scheduleSpec) bool { return s.id == id })
}

// changeSchedules creates a schedule, deletes one, or gives one another repository and kind.
func (c *catalog) changeSchedules(g storage.RaftGroupID, nowMs int64, r *rand.Rand) {
	const most = 3
	minutes := oneOf[int64](r, 1, 1, 2, 5)
	table, err := schedule.Parse(fmt.Sprintf("*/%d * * * *", minutes), time.FixedZone("", r.IntN(3)*1800))
	c.w.must(err)
	s := scheduleSpec{id: c.schedules.revision + 1, partition: c.w.lowestHeir(g), timetable: table, periodMs: minutes * 60_000, sinceMs: scheduleMs(nowMs)}
	var old *scheduleSpec
	if i := r.IntN(most); i < len(c.schedules.list) {
		old = c.schedules.list[i]
		s = *old
		s.partition = c.w.heir(s.partition, s.repo) // it stays in its partition
	}
	c.schedules = c.schedules.without(func(x *scheduleSpec) bool { return x == old })
	if repos := c.w.orderedRepos(int(s.partition)); len(repos) > 0 && (old == nil || r.IntN(3) > 0) {
		s.repo, s.kind = oneOf(r, repos...), oneOf(r, packetKinds...)
		c.schedules.list = append(c.schedules.list, &s)
	}
}

// runSchedules queues the packets that are due, and drops the last times of deleted schedules.
// With lagging it uses the previous revision, as a node does whose replica of meta is behind.
func (d *partitionLeader) runSchedules(lagging bool) {
	w := d.g.w
	if d.scheduling > 0 || !d.isConfigured() {
		return
	}
	view, nowMs := w.catalog.schedules, w.logNow(d.g)
	if lagging && view.previous != nil {
		view = view.previous
	}
	if w.healing { // otherwise the run would never end
		nowMs = min(nowMs, w.oracle.groups[d.g.id].managed.healedMs)
	}
	for _, s := range view.list {
		if w.heir(s.partition, s.repo) == d.g.id {
			d.publishIfDue(s, view.revision, scheduleMs(nowMs))
		}
	}
	ids, err := d.g.part.machine.ScheduleIDs()
	w.must(err)
	if ids = slices.DeleteFunc(ids, func(id uint64) bool { return view.has(id) || id > view.revision }); len(ids) > 0 {
		d.submitForSchedules(func(b *repository.EntryBuilder) { b.AddSyncSchedules(view.revision, ids) }, func(e *entryCheck) {
			e.managed.revision = max(e.managed.revision, view.revision)
		})
	}
}

func (d *partitionLeader) submitForSchedules(add func(*repository.EntryBuilder), check func(*entryCheck)) {
	d.scheduling++
	d.submit(add, check, func(*repository.Results) { d.scheduling-- })
}

// scheduledAttempt is a leader's decision to publish a schedule's time.
type scheduledAttempt struct {
	*scheduleSpec
	packet          *sentPacket
	revision        uint64
	atMs, decidedMs int64
	missed          int
}

func (d *partitionLeader) publishIfDue(s *scheduleSpec, revision uint64, nowMs int64) {
	w := d.g.w
	last, err := d.g.part.machine.ScheduleTime(s.id)
	w.must(err)
	at, missed, ok := s.timetable.Due(schedule.Time(last), s.sinceMs, nowMs)
	if !ok {
		return
	}
	w.serial++
	p := &sentPacket{serial: w.serial, repo: s.repo, group: s.partition, priority: repository.PriorityNormal, kind: s.kind, producer: "schedule"}
	p.content = withKind(p.kind, p.label())
	p.crc = crc32.Checksum(p.content, castagnoli)
	if s.id%2 == 0 { // the others show that the rule also holds once the id is forgotten
		p.id = fmt.Appendf(nil, "s%d@%s", s.id, at.Format())
	}
	x := &repository.Scheduled{ID: s.id, Revision: revision, Time: repository.ScheduleTime(at), Repo: []byte(s.repo), Packet: p.command()}
	a := &scheduledAttempt{s, p, revision, at.AtMs, nowMs, missed}
	d.submitForSchedules(func(b *repository.EntryBuilder) { b.AddScheduled(x) }, func(e *entryCheck) { e.scheduled(a) })
}

// scheduled checks that a time is published once, by a current definition, and that the times before
// it are counted as missed.
func (e *entryCheck) scheduled(a *scheduledAttempt) {
	w, t := e.w, e.managed
	out := e.res.Scheduled[e.scheduledSeen]
	e.scheduledSeen++
	last, stale := max(t.lastTimes[a.id], a.sinceMs), a.revision < t.revision
	t.revision = max(t.revision, a.revision)
	switch {
	case out.ID != a.id || stale != (out.Code == repository.Stale):
		w.violate("schedule %d of revision %d: %+v, the partition has seen revision %d", a.id, a.revision, out, t.revision)
	case stale:
		w.acted[scheduleOutdated]++
		return
	case a.atMs <= last && out.Code != repository.Duplicate:
		w.violate("schedule %d publishes the time %d again: %+v", a.id, a.atMs, out)
	case a.atMs <= last:
		return
	case out.Code == repository.Duplicate:
		w.violate("schedule %d skips the time %d as a duplicate", a.id, a.atMs)
	}
	if e.publish(a.packet, &repository.PublishResult{Seq: out.Seq, Code: out.Code}); out.Code != repository.OK {
		w.acted[scheduleRefused]++
		return
	}
	if a.atMs != a.decidedMs-a.decidedMs%a.periodMs || a.atMs > scheduleMs(e.timeMs) {
		w.violate("schedule %d publishes the time %d at %d, every %d ms", a.id, a.atMs, a.decidedMs, a.periodMs)
	}
	if between := int(a.atMs/a.periodMs - last/a.periodMs - 1); a.missed != min(between, schedule.MaxMissed) {
		w.violate("schedule %d has skipped %d times, and counted %d", a.id, between, a.missed)
	}
	t.lastTimes[a.id] = a.atMs
	w.acted[schedulePublished]++
	w.acted[scheduleMissed] += min(a.missed, 1)
}

// unfinishedSchedule describes a schedule that is overdue, or a deleted one that still has a record.
func (t *groupModel) unfinishedSchedule(w *world, g storage.RaftGroupID) string {
	records := 0
	for _, s := range w.catalog.schedules.list {
		now, last := scheduleMs(t.managed.healedMs), t.managed.lastTimes[s.id]
		if due := now - now%s.periodMs; due > max(last, s.sinceMs) && w.heir(s.partition, s.repo) == g {
			return fmt.Sprintf("schedule %d has not published the time %d", s.id, due)
		}
		if last != 0 {
			records++
		}
	}
	if n := t.countKeys(func(key string) bool { return key[2] == tableScheduleTime }); n != records {
		return fmt.Sprintf("partition %d has the last times of %d schedules instead of %d", g, n, records)
	}
	return ""
}
