package sim

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/maintenance"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

// managedLeader is the part of a leader that only managed runs use.
type managedLeader struct {
	syncing    int                               // commands of syncCatalog without a result
	scheduling int                               // commands of runSchedules without a result
	reported   map[heirReport]bool               // see clearRetiredLoans
	schedulers map[uint32]*maintenance.Scheduler // by their limit of items
}

// markRequest is a seek or purge that the operator repeats until a leader confirms it.
type markRequest struct {
	partition   storage.RaftGroupID
	mark        repository.Mark
	sentTo      *partitionLeader // has it in its queue or in flight
	lostReplies int              // confirmations that will not arrive
}

// submit queues a command. check is the oracle's step for it. done gets nil if the outcome is
// unknown. Both may be nil.
func (d *partitionLeader) submit(add func(*repository.EntryBuilder), check func(*entryCheck), done func(*repository.Results)) {
	d.commands = append(d.commands, leaderCommand{add: add, check: check, done: func(res *repository.Results, _ bool) {
		if done != nil {
			done(res)
		}
	}})
}

// maintainManaged does all periodic work of a leader. The real Scheduler chooses the maintenance.
func (d *partitionLeader) maintainManaged(limit uint32) bool {
	before, now := len(d.commands), d.g.w.now
	d.syncCatalog()
	d.sendMarks()
	if d.isCostly() && d.core == nil {
		d.giveBack()
		d.clearRetiredLoans()
	}
	d.runSchedules(limit%3 == 0)
	if !d.maintaining {
		s := d.scheduler(limit)
		s.CheckSoon()
		_, err := s.Run(now, now)
		d.g.w.must(err)
	}
	return len(d.commands) > before
}

func (d *partitionLeader) scheduler(limit uint32) *maintenance.Scheduler {
	if d.schedulers[limit] == nil {
		d.schedulers[limit] = maintenance.NewScheduler(maintenance.Config{
			Interval: time.Second, MaxItems: limit, Limit: &maintenance.ItemLimit{},
			NowMs: func() int64 { return d.g.w.logNow(d.g) },
			Spawn: func(f func()) bool { f(); return true },
			Payload: func(ref repository.Ref) ([]byte, error) {
				d.g.w.acted[kindRead]++
				data, err := d.g.part.payload(d.g, ref)
				d.g.w.must(err)
				return data, nil
			},
		}, maintained{d}, maintained{d}, d.g.w.now)
	}
	return d.schedulers[limit]
}

// maintained implements maintenance.Partition and maintenance.Groups.
type maintained struct{ d *partitionLeader }

func (x maintained) View(f func(*repository.View) error) error { return f(&x.d.g.part.machine.View) }

func (x maintained) Command(add func(*repository.EntryBuilder), done func(*repository.Results, error)) {
	x.d.maintaining = true
	x.d.submit(add, (*entryCheck).supersedeByWalk, func(res *repository.Results) {
		if x.d.maintaining = false; res == nil {
			res = &repository.Results{}
		}
		if res.WorkDone > 0 && x.d.g.w.maintenanceRounds < maxMaintenanceRounds {
			x.d.g.w.maintenanceRounds++
			x.d.g.w.progress++
		}
		done(res, nil)
	})
}

// maxMaintenanceRounds limits how often maintenance counts as progress, so that a walk which never
// ends fails the run.
const maxMaintenanceRounds = 2000

func (maintained) RefreshWindows()                                              {}
func (maintained) UpdateSettings([]repository.GroupConfig)                      {}
func (maintained) WithoutWorkers(ids []repository.GroupID) []repository.GroupID { return ids }
func (maintained) MaintenanceDone([]repository.GroupID)                         {}

// syncCatalog queues the commands that bring the partition's namespaces and groups up to date.
// Workers create the groups: see mayCreate.
func (d *partitionLeader) syncCatalog() {
	w, m := d.g.w, d.g.part.machine
	if d.syncing > 0 || !d.isConfigured() {
		return
	}
	submit := func(add func(*repository.EntryBuilder), check func(*entryCheck)) {
		d.syncing++
		d.submit(add, check, func(*repository.Results) { d.syncing-- })
	}
	for _, c := range w.catalog.namespaces {
		have, _, ok := m.Namespace(c.ID)
		if deleted := w.catalog.isDeleted(c.ID); deleted && ok {
			submit(func(b *repository.EntryBuilder) { b.AddDropNamespace(c.ID) }, func(e *entryCheck) { e.dropNamespace(c.ID) })
		} else if !deleted && have.Version < c.Version {
			submit(func(b *repository.EntryBuilder) { b.AddSetNamespace(&c) }, func(e *entryCheck) { e.setNamespace(c) })
		}
	}
	for _, have := range otherGroups(m) {
		if c := w.consumerConfig(have.ID); have.Version < c.Version && w.deletedGroups[c.ID] == 0 {
			submit(func(b *repository.EntryBuilder) { b.AddSetGroup(&c) }, func(e *entryCheck) { e.setGroup(&c) })
		}
	}
}

// mayCreate reports whether it is time for a group, and the partition is ready for it.
func (d *partitionLeader) mayCreate(id repository.GroupID) bool {
	s := d.g.w.catalog.group(id)
	return (d.g.w.healing || d.g.w.serial >= s.notBefore) && (d.isConfigured() || s.ns == namespace.Default && !s.isFiltered() && !s.paused)
}

// sendMarks queues the partition's unconfirmed marks.
func (d *partitionLeader) sendMarks() {
	c := d.g.w.catalog
	c.followSplits()
	for _, x := range c.marks {
		if x.partition != d.g.id || x.sentTo == d {
			continue
		}
		x.sentTo = d
		d.submit(func(b *repository.EntryBuilder) { b.AddMark(&x.mark) }, func(e *entryCheck) { e.mark(x.mark) }, func(res *repository.Results) {
			x.sentTo = nil
			if res == nil || !d.g.part.machine.HasMark(x.mark.Group, x.mark.Request) && d.g.w.deletedGroups[x.mark.Group] == 0 {
				return
			}
			if x.lostReplies--; x.lostReplies < 0 {
				c.marks = slices.DeleteFunc(c.marks, func(y *markRequest) bool { return y == x })
			}
		})
	}
}

// endRevoked ends the leases that Apply has revoked. Their workers find out at their next request.
func (d *partitionLeader) endRevoked(list []repository.Revocation) {
	for _, x := range list {
		key := laneKey{x.Group, x.Repo}
		if l := d.leases[key]; l != nil && l.token == x.Token {
			d.untrackLease(key, x.Token)
			l.end()
		}
	}
}
