package record

import (
	"fmt"

	"github.com/waystation/waystation/internal/decode"
)

// Quota holds limits that apply to all of a group's workers together. Dispatch.RateLimit is another such limit. A
// limit of 0 means unlimited, and a period of 0 means one second.
type Quota struct {
	RatePeriodMs   uint64
	Budget         uint64 // the maximum total cost per BudgetPeriodMs
	BudgetPeriodMs uint64
	MaxInFlight    uint64
	Resumes        uint32 // the number of times that the group was resumed
}

// quotaSection and resumesSection tag Quota in a group's settings. The numbers are stored on disk, so they must not change.
const quotaSection, resumesSection = 16, 20

func (x *Quota) appendQuota(b []byte) []byte {
	if *x != (Quota{Resumes: x.Resumes}) {
		b = AppendUvarints(append(b, quotaSection), x.RatePeriodMs, x.Budget, x.BudgetPeriodMs, x.MaxInFlight)
	}
	if x.Resumes != 0 {
		b = AppendUvarints(append(b, resumesSection), x.Resumes)
	}
	return b
}

func (x *Quota) decodeQuota(d *decode.Decoder) {
	if d.Tag(quotaSection) {
		x.RatePeriodMs, x.Budget, x.BudgetPeriodMs, x.MaxInFlight = d.Uvarint(), d.Uvarint(), d.Uvarint(), d.Uvarint()
	}
	if d.Tag(resumesSection) {
		x.Resumes = uint32(d.Uvarint())
	}
}

// Hold stops all deliveries of a group until UntilMs. Deliveries then resume gradually.
type Hold struct {
	Epoch   uint64 // increases with each hold; 0 if the group has had no hold since it was last resumed
	UntilMs int64  // log time
	Answers uint64 // the number of trial packets finished since the hold began
	Resumes uint32 // Quota.Resumes at the start of the hold; a higher value ends the hold
}

// Follows reports whether h is newer than the other hold: h began later, or records a later resume of the group.
func (h *Hold) Follows(other Hold) bool {
	return h.Resumes > other.Resumes || h.Resumes == other.Resumes && h.Epoch > other.Epoch
}

// HoldAnswers is how many trial packets must be finished after a group hold before deliveries return to full speed.
const HoldAnswers = 32

// Trials returns how many packets may be in flight while deliveries ramp up after a hold. It returns 0 if there is no such ramp-up.
func (h *Hold) Trials() uint64 {
	if h.Epoch == 0 || h.Answers >= HoldAnswers {
		return 0
	}
	return 1 + h.Answers
}

// LateTrials returns how many further trial packets are allowed because time has passed since the end of a hold. Without them, a trial
// whose worker has died would stop all other packets until its lease expires.
func LateTrials(untilMs, nowMs int64) uint64 { return uint64(max(nowMs-untilMs, 0) / (15 * Second)) }

// Loan is the part of a group's cluster-wide limits that one partition has borrowed. Its counters only grow, and the lender and the
// borrower both keep the highest values that they have seen. So a lost, repeated or late message does no harm. The counters for trial
// packets restart with each hold, and all counters restart when the group moves to another home.
type Loan struct {
	Lent     Amount // the total lent so far; only the home partition increases it
	Returned Amount // the total returned so far; only the borrowing partition increases it
	Hold     Hold
	Joins    uint32 // MoreLimits.Joins when the counters began
}

// Share returns the amount of each resource that the partition may use.
func (l *Loan) Share() (share Amount) {
	for i := range share {
		share[i] = l.Lent[i] - min(l.Returned[i], l.Lent[i])
	}
	return share
}

// Merge combines two copies of a loan. It keeps the newer hold and the higher value of each counter.
func (l *Loan) Merge(other Loan) {
	if l.Joins > other.Joins {
		other = Loan{Hold: other.Hold}
	} else if other.Joins > l.Joins {
		*l = Loan{Hold: l.Hold, Joins: other.Joins}
	}
	if l.Hold.Resumes == other.Hold.Resumes { // a later hold does not shorten an earlier one
		l.Hold.UntilMs = max(l.Hold.UntilMs, other.Hold.UntilMs)
		other.Hold.UntilMs = l.Hold.UntilMs
	}
	if l.Hold.Follows(other.Hold) {
		other.Lent[ResourceTrials], other.Returned[ResourceTrials], other.Hold = 0, 0, l.Hold
	} else if other.Hold.Follows(l.Hold) {
		l.Lent[ResourceTrials], l.Returned[ResourceTrials], l.Hold = 0, 0, other.Hold
	}
	l.Hold.Answers = max(l.Hold.Answers, other.Hold.Answers)
	for i := range l.Lent {
		l.Lent[i], l.Returned[i] = max(l.Lent[i], other.Lent[i]), max(l.Returned[i], other.Returned[i])
	}
}

// Append appends the encoding to b. Hold.Resumes and Hold.Answers are encoded as one integer, so that older records stay valid.
func (l *Loan) Append(b []byte) []byte {
	if l.Joins != 0 {
		b = AppendUvarints(b, joinsMark, uint64(l.Joins))
	}
	return AppendUvarints(l.Returned.Append(l.Lent.Append(b)), l.Hold.Epoch, uint64(l.Hold.UntilMs), uint64(l.Hold.Resumes)<<32|l.Hold.Answers)
}

// Read decodes a Loan written by Append.
func (l *Loan) Read(d *decode.Decoder) {
	if l.Joins = 0; readMark(d, joinsMark) {
		l.Joins = uint32(d.Uvarint())
	}
	l.Lent.Read(d)
	l.Returned.Read(d)
	epoch, untilMs, counts := d.Uvarint(), int64(d.Uvarint()), d.Uvarint()
	l.Hold = Hold{epoch, untilMs, uint64(uint32(counts)), uint32(counts >> 32)}
}

// Decode decodes a message that contains only a Loan.
func (l *Loan) Decode(b []byte) error {
	d := decode.New(b)
	if l.Read(&d); d.Err() != nil {
		return fmt.Errorf("decode loan: %w", d.Err())
	}
	return nil
}

// Borrower is the lender's record of one partition that borrows a part of a group's limits.
type Borrower struct {
	Loan
	// Used is the usage that the partition reported at the log time UsedMs. It can exceed the loan, because a packet may cost more than
	// expected, and leases may have started before the limit was set.
	Used   Amount
	UsedMs int64
}

// Append appends the encoding to b.
func (x *Borrower) Append(b []byte) []byte {
	return AppendUvarints(x.Used.Append(x.Loan.Append(append(b, Version1))), uint64(x.UsedMs))
}

// Decode reads what Append wrote.
func (x *Borrower) Decode(b []byte) error {
	d := decode.New(b)
	d.Version(Version1)
	x.Read(&d)
	x.Used.Read(&d)
	x.UsedMs = int64(d.Uvarint())
	return d.Err()
}
