package record

import (
	"encoding/binary"
	"slices"

	"github.com/waystation/waystation/internal/decode"
)

// Account records the part of a group's cluster-wide limits that one partition has borrowed, and how much of it is used.
type Account struct {
	Loan           Loan
	Leases, Trials uint64 // the used amounts of ResourceSlots and ResourceTrials
	Windows        [Resources]Window
}

// Follow restarts the loan if the group has moved to another home, and forgets the charges to limits that no longer apply.
func (a *Account) Follow(c *GroupConfig) {
	for r, limit := range c.AllLimits() {
		if r >= kinds && limit.Most == 0 || r >= SetResources && c.Joins != a.Loan.Joins {
			a.Windows[r] = nil
		}
	}
	a.Loan.Merge(Loan{Joins: c.Joins})
}

// WindowSet names the windows of an Account, other than the first two, that a group's settings use.
type WindowSet struct {
	Bits  uint32 // one for each Resource
	Joins uint32 // MoreLimits.Joins, which identifies the shared limit
}

// WindowSet returns the windows that count a grant under these settings.
func (c *GroupConfig) WindowSet() (s WindowSet) {
	if c.Further == nil && c.Shared == nil {
		return s
	}
	for r, limit := range c.AllLimits() {
		if r >= kinds && limit.Most != 0 && Resource(r).HasPeriod() {
			s.Bits, s.Joins = s.Bits|1<<r, c.Joins
		}
	}
	return s
}

// AppendMeters appends the meters of the given windows, as far as the group still has them. Those of the first rate
// limit and budget are always included, even if these are not set.
func (a *Account) AppendMeters(list Meters, c *GroupConfig, s WindowSet) Meters {
	for i, limit := range c.AllLimits() {
		r := Resource(i)
		if r <= ResourceCost || limit.Most != 0 && s.Bits>>r&1 != 0 && (!r.IsShared() || s.Joins == c.Joins) {
			list = append(list, Meter{r.Kind(), limit.Period, &a.Windows[r]})
		}
	}
	return list
}

// Merge updates the account's loan from another copy. If that copy has a newer hold, the count of trial packets in flight is reset.
func (a *Account) Merge(other Loan) {
	if other.Hold.Follows(a.Loan.Hold) {
		a.Trials = 0
	}
	a.Loan.Merge(other)
}

func (a *Account) append(b []byte) []byte {
	b = AppendUvarints(a.Loan.Append(b), a.Leases, a.Trials)
	for r := range Resource(Resources) {
		if r <= ResourceCost {
			b = a.Windows[r].append(b)
		} else if len(a.Windows[r]) > 0 {
			b = a.Windows[r].append(append(b, furtherWindowTag, byte(r)))
		}
	}
	return b
}

// furtherWindowTag precedes each window of an Account after the first two. It differs from the versions of a group's
// record, which follow the account.
const furtherWindowTag = 5

func readAccount(d *decode.Decoder) *Account {
	a := &Account{}
	a.Loan.Read(d)
	a.Leases, a.Trials = d.Uvarint(), d.Uvarint()
	a.Windows[ResourcePackets].decode(d)
	a.Windows[ResourceCost].decode(d)
	for d.Tag(furtherWindowTag) {
		a.Windows[d.UvarintUpTo(Resources-1)].decode(d)
	}
	return a
}

// Period is the length of a Window in milliseconds. 0 means a second.
type Period uint64

// windowSteps is the number of time slices in a limit's period. All use within one slice stops counting at the same time.
const windowSteps = 64

// KeptMs returns how long a charge counts against the limit. The time is slightly longer than the period, because
// the worker calls the rate-limited service some time after the grant.
func (p Period) KeptMs() int64 {
	ms := max(int64(p), Second)
	return ms + min(ms/32, 2*Second)
}

func (p Period) sameStep(a, b int64) bool {
	stepMs := max(int64(p), Second) / windowSteps
	return a/stepMs == b/stepMs
}

// Window holds the charges of a sliding period, oldest first.
type Window []windowStep

type windowStep struct {
	atMs int64 // the log time of the step's last charge
	n    uint64
}

// at returns the steps that have not expired at the given log time.
func (w *Window) at(p Period, nowMs int64) Window {
	live := *w
	for len(live) > 0 && live[0].atMs+p.KeptMs() <= nowMs {
		live = live[1:]
	}
	return live
}

// Sum returns the total of the unexpired charges, and the time at which the oldest charge expires. Both are 0 without charges.
func (w *Window) Sum(p Period, nowMs int64) (sum uint64, freesAtMs int64) {
	for _, x := range slices.Backward(w.at(p, nowMs)) {
		if x.n > 0 {
			sum, freesAtMs = sum+x.n, x.atMs+p.KeptMs()
		}
	}
	return sum, freesAtMs
}

// Charge records a charge of n at the given log time, and drops the expired charges.
func (w *Window) Charge(p Period, nowMs int64, n uint64) {
	*w = w.at(p, nowMs)
	switch last := len(*w) - 1; {
	case n == 0:
	case last >= 0 && p.sameStep((*w)[last].atMs, nowMs):
		(*w)[last] = windowStep{nowMs, (*w)[last].n + n}
	default:
		*w = append(*w, windowStep{nowMs, n})
	}
}

// Refund subtracts n from the charge that was recorded at atMs, unless that charge has expired. If n were subtracted from a later charge,
// the sum would be too low after the original charge has expired.
func (w *Window) Refund(p Period, atMs int64, n uint64) {
	if i := slices.IndexFunc(*w, func(x windowStep) bool { return p.sameStep(x.atMs, atMs) }); i >= 0 {
		(*w)[i].n -= min(n, (*w)[i].n)
	}
}

// Minus returns the charges that w has and rest lacks. rest must be a copy of w that has had only refunds since.
func (w *Window) Minus(rest Window) (refunded Window) {
	for i, x := range *w {
		if x.n -= rest[i].n; x.n > 0 {
			refunded = append(refunded, x)
		}
	}
	return refunded
}

func (w *Window) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(*w)))
	previous := int64(0)
	for _, x := range *w {
		b, previous = AppendUvarints(b, uint64(x.atMs-previous), x.n), x.atMs
	}
	return b
}

func (w *Window) decode(d *decode.Decoder) {
	for n, atMs := d.Uvarint(), int64(0); n > 0 && d.Err() == nil; n-- {
		atMs += int64(d.Uvarint())
		*w = append(*w, windowStep{atMs, d.Uvarint()})
	}
}

// Charge is how much one lease counts against its group's limits. It is immutable, because copies of a lane share it.
type Charge struct {
	AtMs          int64
	Packets, Cost uint64
	HoldEpoch     uint64 // the hold's epoch if the lease is a trial after a group hold, otherwise 0
	Tenant        string // the tenant whose Tally counts the lease, or ""
	// Windows are those that were charged. A refund to a window that was added later would subtract from the charges of other leases.
	Windows WindowSet
}
