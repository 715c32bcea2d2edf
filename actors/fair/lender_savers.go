package fair

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// The saving for an expensive packet belongs to the packet's priority. More urgent packets pass it, and the others do not. A partition
// asks for one lane at a time, so an urgent lane interrupts the partition's request for the expensive one. The Lender then continues
// to save for that packet, and tells the partition when the packet's priority has the turn.

// saver is the first request of a priority that waits for budget. High priority needs none, because nothing interrupts it.
type saver struct {
	Caller
	wait   uint64 // see ShareRequest.Waits
	need   repository.Amount
	period time.Duration // of the budget that it lacks; 0 if the priority has no saver
}

func (s *saver) is(x *asker) bool { return s.period > 0 && s.Caller == Caller{x.Group, x.partition} }

// isPassed reports whether the request is the saver's, and now asks for no lane of the saver's priority.
func (s *saver) isPassed(x *asker, r repository.Priority) bool {
	return s.is(x) && s.wait != 0 && (x.Priority != r || x.Ticket == 0)
}

// endSavings notices the waits that have ended without a loan, because the partition has reused its share or the packet has left its lane.
func (l *loanQueue) endSavings(x *asker) {
	for r := range repository.Priority(repository.Priorities) {
		if s := &l.savers[r]; s.is(x) && s.wait != x.Waits[r] {
			*s = saver{}
			l.turns.restart(r)
		}
	}
}

// standIn returns an account that saves for the packet of an interrupted saver, and borrows nothing. It returns nil if there is no such saver.
func (l *loanQueue) standIn(r repository.Priority, accounts []account) *account {
	s := &l.savers[r]
	i := slices.IndexFunc(accounts, func(x account) bool { return s.isPassed(x.asker, r) })
	if i < 0 {
		return nil
	}
	return &account{asker: &asker{lastNeed: s.need, lastWant: s.need}, stock: accounts[i].stock}
}

// noteSavers finds each priority's saver, and tells its partition if the priority has the turn.
func (l *loanQueue) noteSavers(accounts []account) {
	for r := repository.PriorityNormal; r < repository.Priorities; r++ {
		s := &l.savers[r]
		if l.standIn(r, accounts) == nil {
			*s = saver{}
		}
		for i := range accounts {
			x := &accounts[i]
			if s.period == 0 && x.Priority == r {
				*s = saver{Caller{x.Group, x.partition}, x.Waits[r], x.Need, x.lackedPeriod(l.countsFrom)}
			}
			if s.is(x.asker) && l.turns.hasTurn(r, l.costOf(&s.need)) {
				x.answer.Turn = max(x.answer.Turn, r)
			}
		}
	}
}
