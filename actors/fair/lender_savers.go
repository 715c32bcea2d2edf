package fair

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// The Lender "saves" for an expensive packet by reserving budget as it becomes free. Only packets of a higher priority may pass it.
// A partition asks for one lane at a time, so an urgent lane interrupts the partition's request for the expensive packet. The
// Lender then continues to save for that packet, and tells the partition when the packet's priority has the turn.

// saver is the first request of a priority that waits for budget. High priority needs none, because nothing interrupts it.
type saver struct {
	Caller
	firstTicket uint64 // the ticket with which the lane began to wait; see ShareRequest.Waits
	need        repository.Amount
	period      time.Duration // of the budget that it lacks; 0 if the priority has no saver
}

func (s *saver) isFor(x *queuedRequest) bool {
	return s.period > 0 && s.Caller == Caller{x.Group, x.partition}
}

// isInterrupted reports whether the request comes from the saver's partition, but no longer asks for a lane of priority r.
func (s *saver) isInterrupted(x *queuedRequest, r repository.Priority) bool {
	return s.isFor(x) && s.firstTicket != 0 && (x.Priority != r || x.Ticket == 0)
}

// endSavings removes the savers whose wait has ended without a loan, because the partition reused its share or the packet left its lane.
func (l *loanQueue) endSavings(x *queuedRequest) {
	for r := range repository.Priority(repository.Priorities) {
		if s := &l.savers[r]; s.isFor(x) && s.firstTicket != x.Waits[r] {
			*s = saver{}
			l.turns.reset(r)
		}
	}
}

// standIn returns an allotment that keeps saving for the interrupted saver of priority r, and borrows nothing. Without one it returns nil.
func (l *loanQueue) standIn(r repository.Priority, allotments []allotment) *allotment {
	s := &l.savers[r]
	i := slices.IndexFunc(allotments, func(x allotment) bool { return s.isInterrupted(x.queuedRequest, r) })
	if i < 0 {
		return nil
	}
	return &allotment{queuedRequest: &queuedRequest{lastNeed: s.need, lastWant: s.need}, stock: allotments[i].stock}
}

// noteSavers finds each priority's saver, and tells its partition if the priority has the turn.
func (l *loanQueue) noteSavers(allotments []allotment) {
	for r := repository.PriorityNormal; r < repository.Priorities; r++ {
		s := &l.savers[r]
		if l.standIn(r, allotments) == nil {
			*s = saver{}
		}
		for i := range allotments {
			x := &allotments[i]
			if s.period == 0 && x.Priority == r {
				*s = saver{Caller{x.Group, x.partition}, x.Waits[r], x.Need, x.lackedPeriod(l.countsFrom)}
			}
			if s.isFor(x.queuedRequest) && l.turns.hasTurn(r, l.costOf(&s.need)) {
				x.answer.Turn = max(x.answer.Turn, r)
			}
		}
	}
}
