package sim

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/fair"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/systemtest/sim/shell"
)

// scheduler runs the real scheduler for one leader: it chooses the lanes, borrows, lends, and asks the other leaders about tenants.
// A worker pulls from one partition, so each leader is a shell.Node of its own. Package fairness has nodes with several partitions.
type scheduler struct {
	d      *partitionLeader
	leader *shell.Leader
	timers []schedulerTimer
}

type schedulerTimer struct {
	at   time.Duration
	fire func()
}

func (d *partitionLeader) startScheduler() {
	s := &scheduler{d: d}
	d.core, s.leader = s, shell.NewNode(s, d.g.w.hash).Lead(partitionOf(d.g.id), d.term, s)
}

// serve asks for a lease for a worker. The grant may be proposed later, or never.
func (s *scheduler) serve(id repository.GroupID, q asker) {
	d := s.d
	d.countAsk(q, 1)
	chosen := s.leader.Node().Serve(id, 1, 4, func(g *shell.Grant) {
		if g == nil {
			d.endAsk(q, true)
			return
		}
		d.g.w.acted[grantScheduled]++
		d.proposeGrant(g.Command, g.Tenant, q, g.End)
	})
	if chosen == 0 {
		d.countAsk(q, -1)
	}
}

// tick fires the timers that are due. A round without faults lasts far longer than the jitter that separates two leaders whose claims have
// refused each other. So the timers are sometimes a round late instead.
func (s *scheduler) tick() {
	if w := s.d.g.w; w.healing && newRand(w.hash).IntN(4) == 0 {
		return
	}
	var due []schedulerTimer
	s.timers = slices.DeleteFunc(s.timers, func(t schedulerTimer) bool {
		if t.at <= s.d.g.w.now {
			due = append(due, t)
		}
		return t.at <= s.d.g.w.now
	})
	for _, t := range due {
		t.fire()
	}
}

// The methods from here on implement shell.World and shell.Partition.

func (s *scheduler) Now() fair.Time { return fair.Time{Mono: s.d.g.w.now, Ms: s.d.g.w.logNow(s.d.g)} }

func (s *scheduler) Layout() partition.Layout { return s.d.g.proc.layout() }

func (s *scheduler) Wake(repository.GroupID) {} // the workers keep pulling

func (s *scheduler) After(d time.Duration, f func()) {
	s.timers = append(s.timers, schedulerTimer{s.d.g.w.now + d, f})
}

func (s *scheduler) Send(to repository.PartitionID, receive func(*shell.Leader)) {
	s.d.noteReport()
	s.d.g.w.sendLoan(loanMessage{to: storage.RaftGroupID(to) + 1, request: receive})
}

func (s *scheduler) Reply(_ *shell.Leader, receive func()) {
	g := s.d.g
	g.w.sendLoan(loanMessage{reply: func() {
		if g.leader == s.d && g.w.nodes[g.proc.id].proc == g.proc {
			receive()
		}
	}})
}

func (s *scheduler) View(f func(*repository.View) error) error {
	s.d.g.w.must(f(&s.d.g.part.machine.View))
	return nil
}

func (s *scheduler) Cost(ref repository.Ref) uint32 {
	data, err := s.d.g.part.payload(s.d.g, ref)
	s.d.g.w.must(err)
	return wire.CostOf(data)
}

func (s *scheduler) Surveyed() bool { return s.d.g.noteSurvey() }

func (s *scheduler) Lend(list []repository.Lend, done func(bool)) {
	s.d.submit(func(b *repository.EntryBuilder) {
		for i := range list {
			b.AddLend(&list[i])
		}
	}, func(e *entryCheck) {
		for _, x := range list {
			e.learnHold(x.Group, x.Loan.Hold)
			e.w.count(loanCleared, s.Layout().IsRetired(x.Partition))
			e.w.count(loanScheduled, x.Partition != partitionOf(e.partition))
		}
	}, func(res *repository.Results) { done(res != nil) })
}

func (s *scheduler) Borrow(x *repository.Borrow, done func(bool)) {
	s.d.borrow(x, func(res *repository.Results) { done(res != nil) })
}

func (s *scheduler) ChangeTenant(*repository.TenantChange, func(bool)) {
	s.d.g.w.violate("a tenant is held, but no worker has asked for that")
}
