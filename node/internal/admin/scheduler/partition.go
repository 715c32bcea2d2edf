package scheduler

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/actors/schedule"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

const (
	// A refused packet is retried after a delay. The delay starts at minRetry, and doubles up to maxRetry.
	minRetry = 250 * time.Millisecond
	maxRetry = 8 * time.Second
	// maxBatchPackets and maxBatchBytes limit the scheduled packets of one entry.
	maxBatchPackets = 256
	maxBatchBytes   = 256 << 10
	// handOverTimeout limits how long meta can delay a partition's other schedules.
	handOverTimeout = 2 * time.Second
)

// partitionRunner is the state of the schedules of one partition, for one term and one revision.
type partitionRunner struct {
	*Runner
	partition Partition

	term, revision uint64
	entries        []*entry         // the schedules that publish here
	leaving        []*meta.Schedule // their last times must be handed over
	clean          bool             // the partition stores no time of any other schedule
	wakeMs         int64            // when the next pass is due
	zones          zones
}

// entry is a schedule that publishes in the partition.
type entry struct {
	record    *meta.Schedule
	timetable *schedule.Timetable // nil until it is needed
	wakeMs    int64               // nothing is due before this time
	retries   int                 // the number of consecutive attempts that were refused
	warned    bool                // the refusal is in the log
}

// attempt is one packet of a batch.
type attempt struct {
	entry   *entry
	command repository.Scheduled
	missed  int
}

// forget frees the state of a partition that this node does not lead.
func (p *partitionRunner) forget() { *p = partitionRunner{Runner: p.Runner, partition: p.partition} }

// pass publishes one batch of due packets, and catches up with a change of the schedules.
func (p *partitionRunner) pass(ctx context.Context, term uint64, schedules *meta.Schedules) {
	if term != p.term || schedules.Revision != p.revision {
		p.load(term, schedules)
	}
	p.publish(ctx, p.dueBatch())
	p.wakeMs = never
	for _, e := range p.entries {
		p.wakeMs = min(p.wakeMs, e.wakeMs)
	}
	if err := errors.Join(p.dropOtherTimes(ctx), p.handOver(ctx)); err != nil {
		p.cfg.Logger.Debug("a partition's schedules are not up to date yet", slog.Any("partition", p.partition.ID()), slog.Any("error", err))
		p.wakeMs = min(p.wakeMs, p.cfg.NowMs()+minRetry.Milliseconds())
	}
}

// load selects the partition's schedules. It keeps the entries of those that have not changed.
func (p *partitionRunner) load(term uint64, schedules *meta.Schedules) {
	known := make(map[*meta.Schedule]*entry, len(p.entries))
	for _, e := range p.entries {
		known[e.record] = e
	}
	p.term, p.revision, p.entries, p.leaving, p.clean = term, schedules.Revision, nil, nil, false
	if p.zones == nil {
		p.zones = zones{}
	}
	layout := p.cfg.Layout()
	for _, s := range schedules.List {
		switch {
		case s.Moving && layout.Descends(p.partition.ID(), repository.PartitionID(s.From)):
			p.leaving = append(p.leaving, s)
		case s.Moving || !p.publishes(layout, s):
		case known[s] != nil:
			p.entries = append(p.entries, known[s])
		default:
			p.entries = append(p.entries, &entry{record: s})
		}
	}
}

// dueBatch returns the packets for the next entry. It sets the next time of schedules that turn
// out not to be due.
func (p *partitionRunner) dueBatch() (batch []*attempt) {
	nowMs, size := p.cfg.NowMs(), 0
	for _, e := range p.entries {
		if e.wakeMs > nowMs {
			continue
		}
		a, err := p.due(e, nowMs)
		if err != nil {
			p.retryLater(e, err)
		}
		if a == nil {
			continue
		}
		batch, size = append(batch, a), size+len(a.command.Packet.Raw)
		if len(batch) == maxBatchPackets || size >= maxBatchBytes {
			break
		}
	}
	return batch
}

// due returns the packet that a schedule must publish now, or nil.
func (p *partitionRunner) due(e *entry, nowMs int64) (*attempt, error) {
	s := e.record
	d, err := decode(s)
	if err == nil && e.timetable == nil {
		e.timetable, err = p.zones.timetable(d)
	}
	if err != nil {
		return nil, err
	}
	last, err := p.lastTime(s)
	if err != nil {
		return nil, err
	}
	at, missed, ok := e.timetable.Due(last, s.SinceMs, nowMs)
	if !ok {
		if e.wakeMs = e.timetable.Next(last, s.SinceMs).AtMs; e.wakeMs == 0 {
			e.wakeMs = never
		}
		e.retries, e.warned = 0, false
		return nil, nil
	}
	if refusal := p.partition.PacketRefusal(); refusal != nil {
		return nil, refusal
	}
	ns, name := namespace.Split(s.Name)
	packet, err := buildPacket(name, d.GetPacket(), at, missed, new(wire.DefaultLimits()))
	if err != nil {
		return nil, err
	}
	return &attempt{entry: e, missed: missed, command: repository.Scheduled{
		ID: s.ID, Revision: p.revision, Time: repository.ScheduleTime(at), Repo: []byte(ns.Qualify(d.GetPacket().GetRepoId())), Packet: packet,
	}}, nil
}

func (p *partitionRunner) lastTime(s *meta.Schedule) (schedule.Time, error) {
	var stored repository.ScheduleTime
	err := p.partition.View(func(m *repository.View) (err error) {
		stored, err = m.ScheduleTime(s.ID)
		return err
	})
	return lastTime(s, stored), err
}

// publish proposes a batch. A published schedule stays due, so the next pass finds its next time.
func (p *partitionRunner) publish(ctx context.Context, batch []*attempt) {
	if len(batch) == 0 {
		return
	}
	results, err := p.apply(ctx, func(b *repository.EntryBuilder) {
		for _, a := range batch {
			b.AddScheduled(&a.command)
		}
	})
	for i, a := range batch {
		switch {
		case err != nil || len(results) != len(batch) || results[i].Code == repository.Stale:
			p.retryLater(a.entry, nil) // a change of leader or of the schedules is under way
		case results[i].Code == repository.OK:
			p.published.Inc()
			p.partition.CountPacket(a.command.Repo, wire.KindOf(a.command.Packet.Raw))
			p.missed.Add(float64(a.missed))
		case results[i].Code != repository.Duplicate:
			p.retryLater(a.entry, refusalOf(results[i].Code))
		}
	}
}

func refusalOf(code repository.Code) error {
	switch code {
	case repository.BacklogFull:
		return errors.New("the repository's backlog is full")
	case repository.NamespaceFull:
		return errors.New("the namespace has reached its limit of bytes on disk")
	case repository.UnknownNamespace:
		return nil // it is being created or deleted
	}
	return fmt.Errorf("the partition refused the packet with code %d", code)
}

// retryLater delays a schedule's next attempt. It counts and logs the refusal, if there is one.
func (p *partitionRunner) retryLater(e *entry, refusal error) {
	e.wakeMs = p.cfg.NowMs() + cadence.Backoff{Min: minRetry, Max: maxRetry}.Doubled(e.retries).Milliseconds()
	e.retries++
	if refusal == nil {
		return
	}
	if p.refused.Inc(); !e.warned {
		e.warned = true
		ns, name := namespace.Split(e.record.Name)
		p.cfg.Logger.Warn("a schedule cannot publish its packet, and keeps trying",
			slog.String("namespace", p.cfg.NamespaceName(ns)), slog.String("schedule", name), slog.Any("error", refusal))
	}
}

// apply proposes commands once, and returns the results of the entry's scheduled packets.
func (p *partitionRunner) apply(ctx context.Context, add func(*repository.EntryBuilder)) ([]repository.ScheduledResult, error) {
	var results []repository.ScheduledResult
	done := make(chan error, 1)
	p.partition.Command(add, func(r *repository.Results, err error) {
		if err == nil {
			results = slices.Clone(r.Scheduled)
		}
		done <- err
	})
	select {
	case err := <-done:
		return results, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// dropOtherTimes deletes the last times of schedules that were deleted, or have moved away.
func (p *partitionRunner) dropOtherTimes(ctx context.Context) error {
	if p.clean {
		return nil
	}
	var ids []uint64
	if err := p.partition.View(func(m *repository.View) (err error) { ids, err = m.ScheduleIDs(); return err }); err != nil {
		return err
	}
	here := make(map[uint64]bool, len(p.entries))
	for _, e := range p.entries {
		here[e.record.ID] = true
	}
	for _, s := range p.leaving {
		here[s.ID] = true
	}
	ids = slices.DeleteFunc(ids, func(id uint64) bool { return here[id] || id > p.revision })
	for dropped := range slices.Chunk(ids, repository.MaxDroppedSchedules) {
		if err := p.sync(ctx, dropped); err != nil {
			return err
		}
	}
	p.clean = true
	return nil
}

func (p *partitionRunner) sync(ctx context.Context, dropped []uint64) error {
	revision := p.revision
	_, err := p.apply(ctx, func(b *repository.EntryBuilder) { b.AddSyncSchedules(revision, dropped) })
	return err
}

// handOver passes the last times of the leaving schedules to meta. It first raises the partition's
// revision: from then on no leader can publish them here, so the times are final.
func (p *partitionRunner) handOver(ctx context.Context) error {
	if len(p.leaving) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	if err := p.sync(ctx, nil); err != nil {
		return err
	}
	var inherited []*meta.Schedule
	for _, s := range p.leaving {
		if s.From != uint16(p.partition.ID()) {
			inherited = append(inherited, s)
			continue
		}
		last, err := p.lastTime(s)
		if err == nil {
			err = p.handOverTime(ctx, s, last)
		}
		if err != nil {
			return err
		}
	}
	return p.handOverForHeirs(ctx, inherited)
}

func (p *partitionRunner) handOverTime(ctx context.Context, s *meta.Schedule, last schedule.Time) error {
	return p.cfg.HandOver(ctx, meta.HandOverSchedule{Name: s.Name, ID: s.ID, Version: s.Version, LastMs: last.AtMs, LastLocal: last.Local})
}
