package sim

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/systemtest/sim/shell"
)

// One partition, a group's "home", owns the group's limits and lends parts of them to all partitions. In three seeds of four the real
// scheduler does that (scheduler_test.go). In the fourth the leaders are careless on purpose: they lease packets without borrowing first, and
// borrow and return random amounts. The state machine must still enforce the limits.

// loanMessage is a message between partitions about a group's limits. If the field lend is set, the message asks to borrow part of the limits
// from the partition that owns them. Otherwise the message is the answer to such a request, or announces that a worker has paused the group.
type loanMessage struct {
	to     storage.RaftGroupID
	lend   *repository.Lend
	borrow repository.Borrow
	audit  bool // the home asks for a report about borrow.Group

	// A message of the real scheduler has one of these instead.
	request func(*shell.Leader)
	reply   func()
}

// These are the possible fates of a message that borrows or lends a part of a group's limits.
const (
	loanArrives = iota
	loanLost
	loanRepeated
)

// maxLoanMessages limits the messages about group limits that are in transit. Beyond the limit, the oldest message is dropped.
const maxLoanMessages = 24

func (w *world) sendLoan(x loanMessage) {
	most := maxLoanMessages << (3 * w.settings.Scheduled)
	w.loans = append(w.loans[max(len(w.loans)+1-most, 0):], x)
}

// deliverLoan delivers a message about group limits. It goes to the given node if that node acts as leader, or else to the newest leader.
func (w *world) deliverLoan(at, fate, node int) bool {
	if at >= len(w.loans) {
		return false
	}
	x := w.loans[at]
	if fate != loanRepeated {
		w.loans = slices.Delete(w.loans, at, at+1)
	}
	g := w.group(node, int(x.to))
	if g == nil || g.leader == nil {
		g = w.newestLeader(int(x.to))
	}
	switch {
	case x.reply != nil && fate != loanLost:
		x.reply()
	case g == nil || fate == loanLost || !g.leader.isCostly():
	case x.request != nil:
		x.request(g.leader.core.leader)
	case x.audit:
		g.leader.askHome(x.borrow.Group, 0, 0)
	case x.lend != nil && !g.proc.layout().IsLive(x.lend.Partition): // the home refuses it
	case x.lend != nil:
		g.leader.lend(x.lend)
	default:
		g.leader.borrow(&x.borrow, nil)
	}
	return true
}

func (d *partitionLeader) lend(x *repository.Lend) {
	w := d.g.w
	d.submit(func(b *repository.EntryBuilder) { b.AddLend(x) }, func(e *entryCheck) { e.learnHold(x.Group, x.Loan.Hold) }, func(res *repository.Results) {
		if res == nil {
			return
		}
		if c, _ := d.g.part.machine.GroupByID(x.Group); c.Joins == x.Loan.Joins {
			d.reported[heirReport{poolMemberOf(&c), x.Partition}] = true
		}
		answer, err := d.g.part.machine.Lender(x.Group, x.Partition, w.logNow(d.g))
		w.must(err)
		w.sendLoan(loanMessage{to: storage.RaftGroupID(x.Partition) + 1, borrow: repository.Borrow{Group: x.Group, Loan: answer.Loan, Keep: repository.KeepAll}})
	})
}

func (d *partitionLeader) borrow(x *repository.Borrow, done func(*repository.Results)) {
	d.submit(func(b *repository.EntryBuilder) { b.AddBorrow(x) }, func(e *entryCheck) { e.learnHold(x.Group, x.Loan.Hold) }, done)
}

// askHome sends a message to the owner of a group's limits. The message says how much this partition has borrowed and used. It also
// asks to borrow enough for the given number of additional packets, each of which has the given cost.
func (d *partitionLeader) askHome(id repository.GroupID, packets, cost uint64) {
	w := d.g.w
	a, limited := d.g.part.machine.Allowance(id, w.logNow(d.g))
	if !limited {
		return
	}
	d.noteReport()
	x := &repository.Lend{Group: id, Partition: partitionOf(d.g.id), Loan: a.Loan, Used: a.Used}
	for r := range repository.Resource(repository.Resources) {
		x.Want[r] = min(packets, 1)*a.Used[r] + packets*r.Need(cost)
	}
	w.sendLoan(loanMessage{to: w.homeOf(a.Pool), lend: x})
}

// noteReport tells the oracle that a child may report its debt as of this time.
func (d *partitionLeader) noteReport() {
	if w, t := d.g.w, d.g.w.oracle.groups[d.g.id].managed; int(d.g.id) > w.settings.Groups {
		t.surveyedMs = max(t.surveyedMs, w.logNow(d.g))
	}
}

// giveBack picks groups at random. For each, this partition gives up the part of the limits that it has borrowed but not used.
func (d *partitionLeader) giveBack() {
	w, m := d.g.w, d.g.part.machine
	if w.healing && w.unsettledPacket() == "" {
		return // stop proposing once all work is done, so that the run can end
	}
	r := newRand(w.hash)
	// Several borrowers can each hold a part of what all of them need. A real home prevents that. Here all regularly give back together.
	together := w.healing && w.now/time.Second%4 == 0
	for _, c := range m.Groups() {
		if _, limited := m.Allowance(c.ID, w.logNow(d.g)); !limited || r.IntN(6) > 0 && !together {
			continue
		}
		keep, packets := repository.KeepAll, oneOf(r, 0, 0, oneIf(!together))
		for x := range repository.Resource(repository.Resources) {
			keep[x] = packets * x.Need(2)
		}
		d.borrow(&repository.Borrow{Group: c.ID, Keep: keep}, func(res *repository.Results) {
			if res != nil {
				d.askHome(c.ID, 0, 0)
			}
		})
	}
}

// heirReport says that the home has recorded a partition's use of a group's limits.
type heirReport struct {
	poolMember
	partition repository.PartitionID
}

// clearRetiredLoans ends the loans of split partitions once all their heirs have reported, as actors/delivery/lender_heirs.go does.
func (d *partitionLeader) clearRetiredLoans() {
	w, m, layout := d.g.w, d.g.part.machine, d.g.proc.layout()
	if layout.Splits == 0 || w.healing && w.unsettledPacket() == "" {
		return
	}
	for _, c := range m.Groups() {
		home, err := m.Home(c.ID, w.logNow(d.g))
		w.must(err)
		for id := range layout.NextParent() {
			loan, debt := home.Account(id)
			if c.Pool().HomeIn(layout) != partitionOf(d.g.id) || loan.Share() == (repository.Amount{}) && debt == (repository.Amount{}) {
				continue
			}
			silent := slices.DeleteFunc(layout.Heirs(id), func(heir repository.PartitionID) bool { return d.reported[heirReport{poolMemberOf(&c), heir}] })
			for _, heir := range silent {
				w.sendLoan(loanMessage{to: storage.RaftGroupID(heir) + 1, audit: true, borrow: repository.Borrow{Group: c.ID}})
			}
			if loan.Returned = loan.Lent; len(silent) == 0 {
				w.acted[loanCleared]++
				d.lend(&repository.Lend{Group: c.ID, Partition: id, Loan: loan})
			}
		}
	}
}

// spreadHolds tells the other partitions that a worker has asked to pause deliveries to the given groups.
func (d *partitionLeader) spreadHolds(groups []repository.GroupID) {
	if d.core != nil {
		return
	}
	for _, id := range groups {
		a, _ := d.g.part.machine.Allowance(id, 0)
		for _, to := range d.g.w.partitions() {
			if to != d.g.id {
				d.g.w.sendLoan(loanMessage{to: to, borrow: repository.Borrow{Group: id, Loan: repository.Loan{Hold: a.Loan.Hold}, Keep: repository.KeepAll}})
			}
		}
	}
}

// nextCost reads the cost of a lane's next packet, if its group has a budget.
func (d *partitionLeader) nextCost(key laneKey) (cost uint32, of repository.Seq) {
	w, m := d.g.w, d.g.part.machine
	if c, _ := m.GroupByID(key.group); !c.Counts(repository.ResourceCost) {
		return 0, 0
	}
	next, err := m.NextToGrant(key.group, []byte(key.repo), false, w.logNow(d.g))
	if w.must(err); next.Seq == 0 {
		return 0, 0
	}
	data, err := d.g.part.payload(d.g, next.Ref)
	w.must(err)
	return wire.CostOf(data), next.Seq
}

// recharge is for a lease that is delivered again. It proposes to charge the lease to the group's limits as if it were granted now.
func (d *partitionLeader) recharge(l *openLease) {
	if d.isCostly() {
		d.submit(func(b *repository.EntryBuilder) { b.AddRecharge(l.key.group, []byte(l.key.repo), l.token) }, func(e *entryCheck) { e.recharge(l.key, l.token) }, nil)
	}
}
