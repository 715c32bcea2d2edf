package shell

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/fair"
	"github.com/waystation/waystation/actors/repository"
)

// Partition is a partition's state and log during one term. A proposal calls done later, with whether it was applied.
type Partition interface {
	fair.Replica
	Lend(list []repository.Lend, done func(applied bool))
	Borrow(x *repository.Borrow, done func(applied bool))
	ChangeTenant(x *repository.TenantChange, done func(applied bool))
	// Surveyed is called before the partition tells another what tenants have used. If it returns false, there is no answer.
	Surveyed() bool
}

// Leader is a Node's part in one partition, during one term.
type Leader struct {
	node     *Node
	id       repository.PartitionID
	term     uint64
	replica  Partition
	parts    []*part
	lenders  []*lender
	requests uint64
	settings uint64 // the View.SettingsIndex that the parts follow
	ended    bool
}

// part is a Leader's part in one group.
type part struct {
	*fair.Window
	leader                       *Leader
	group                        *group
	borrower                     *fair.Borrower
	calls                        int // to the home; only the last one's answer counts
	answer                       *fair.ShareAnswer
	answered                     bool // the next step takes the answer, which is nil after an error
	borrowing, paging, screening loop
}

const (
	windowLanes = 1024
	pageLanes   = 512
	retryDelay  = 100 * time.Millisecond
)

// Lead starts a term.
func (n *Node) Lead(id repository.PartitionID, term uint64, replica Partition) *Leader {
	l := &Leader{node: n, id: id, term: term, replica: replica}
	n.leaders = append(n.leaders, l)
	l.Applied(&repository.Results{})
	return l
}

// Node returns the leader's node.
func (l *Leader) Node() *Node { return l.node }

// End ends the term.
func (l *Leader) End() {
	l.node.do(func() {
		l.ended, l.node.leaders = true, slices.DeleteFunc(l.node.leaders, func(x *Leader) bool { return x == l })
		for _, p := range l.parts {
			p.close()
		}
		for _, x := range l.lenders {
			x.end()
		}
	})
}

func (p *part) close() {
	p.borrowing.stopped, p.paging.stopped, p.screening.stopped = true, true, true
	p.Close()
}

func (l *Leader) part(id repository.GroupID) *part {
	if at := slices.IndexFunc(l.parts, func(p *part) bool { return p.group.cfg.ID == id }); at >= 0 {
		return l.parts[at]
	}
	return nil
}

// Applied takes the results of each entry, after the ends of its grants.
func (l *Leader) Applied(res *repository.Results) {
	l.node.do(func() {
		l.followSettings()
		for _, e := range res.Lanes {
			if p := l.part(e.Group); p != nil {
				p.Add(e, l.node.world.Now())
			}
		}
		for _, x := range res.Settles {
			if x.TenantHold != nil {
				l.copyHold(x.TenantHold)
			}
		}
		for _, p := range l.parts {
			if len(res.Settles)+len(res.Revoked) > 0 {
				p.borrowing.wake()
			}
		}
	})
}

func (l *Leader) followSettings() {
	_ = l.replica.View(func(m *repository.View) error {
		l.parts = slices.DeleteFunc(l.parts, func(p *part) bool {
			_, exists := m.GroupByID(p.group.cfg.ID)
			if !exists {
				p.close()
			}
			return !exists
		})
		for _, cfg := range m.GroupsSetAfter(l.settings) {
			g := l.node.configure(&cfg)
			if l.part(cfg.ID) == nil {
				l.open(g)
			}
			l.part(cfg.ID).borrowing.wake()
			for _, x := range l.lenders {
				x.wake()
			}
		}
		l.settings = m.SettingsIndex()
		return nil
	})
}

func (l *Leader) open(g *group) {
	n := l.node
	p := &part{Window: g.Open(l.id, l.replica, windowLanes), leader: l, group: g, borrower: fair.NewBorrower(g.cfg.ID, l.replica, n.world.Now())}
	p.borrowing, p.paging, p.screening = loop{node: n, step: p.borrow}, loop{node: n, step: p.page}, loop{node: n, step: p.screen}
	p.Owner, l.parts = p, append(l.parts, p)
	p.Attach(p.borrower)
	p.paging.wake()
	p.screening.wake()
}

func (p *part) screen() {
	p.Screen()
	p.screening.sleep(time.Second)
	p.paging.wake() // the log time may have jumped
}

// page reads the ready index if the window wants that.
func (p *part) page() {
	now, id := p.leader.node.world.Now(), p.group.cfg.ID
	if p.WantsPage(now.Ms) {
		p.BeginPage(now.Ms)
		must(p.leader.replica.View(func(m *repository.View) error {
			promoted, err := m.PromotedLanes(id)
			for _, e := range promoted {
				p.Add(e, now)
			}
			for next, first := []byte(nil), true; (first || next != nil) && err == nil; first = false {
				var lanes []repository.LaneEvent
				var nextMs int64
				lanes, next, nextMs, err = m.ReadyLanesFrom(id, p.PlanRead(), next, now.Ms, pageLanes, nil)
				if p.AddPage(lanes, now); nextMs > 0 {
					p.WakeAt(nextMs)
				}
			}
			if p.EndPage(false, 0); m.Backfilling(id) {
				p.Postpone(now.Ms + retryDelay.Milliseconds())
			}
			return err
		}))
		p.Screen()
	}
	if p.WantsPage(now.Ms) {
		p.paging.sleep(0)
	} else if at := p.NextMs(); at != 0 {
		p.paging.sleep(time.Duration(at-now.Ms) * time.Millisecond)
	}
}

func (l *Leader) state(id repository.GroupID, tenant string) fair.State {
	return repository.Read(l.replica, func(m *repository.View) fair.State { return fair.ReadState(m, id, tenant, l.node.world.Now().Ms) })
}

// Why says why a tenant's ready packets wait in this partition.
func (l *Leader) Why(id repository.GroupID, tenant string) diagnosis.Limit {
	p, st := l.part(id), l.state(id, tenant)
	return fair.Why(&st, p.Window, p.borrower, tenant, p.group.tokens(1) == 0, l.node.world.Now())
}

// RecheckTenants follows an operator's resume of a tenant.
func (l *Leader) RecheckTenants(id repository.GroupID) { l.node.do(l.node.group(id).RecheckTenants) }

// toOthers calls all other partitions, and repeats a failed call for as long as `again` says so.
func (l *Leader) toOthers(serve func(*Leader, func(applied bool)), again func() bool) {
	var try func(repository.PartitionID)
	try = func(id repository.PartitionID) {
		retry := func() {
			l.node.world.After(retryDelay, func() {
				for _, heir := range l.node.world.Layout().Heirs(id) {
					if again() {
						try(heir)
					}
				}
			})
		}
		l.node.call(id, fair.CallTimeout, func(at *Leader, answer func(func())) {
			serve(at, func(applied bool) {
				if applied {
					answer(func() {})
				} else {
					answer(nil)
				}
			})
		}, retry)
	}
	for id := range l.node.world.Layout().Live() {
		if id != l.id {
			try(id)
		}
	}
}

func (l *Leader) copyHold(x *repository.TenantChange) {
	until := l.node.world.Now().Mono + 10*time.Second
	l.toOthers(func(at *Leader, done func(bool)) { at.replica.ChangeTenant(x, done) }, func() bool { return l.node.world.Now().Mono < until })
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
