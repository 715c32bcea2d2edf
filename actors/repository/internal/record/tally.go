package record

import (
	"cmp"
	"slices"

	"github.com/waystation/waystation/internal/decode"
)

// Meter counts the packets or the cost that one limit restricts.
type Meter struct {
	Kind   Resource
	Period Period
	*Window
}

// Meters are all the meters that count a lease.
type Meters []Meter

// Charge records a charge in each meter of the kind.
func (list Meters) Charge(kind Resource, nowMs int64, n uint64) {
	for _, m := range list {
		if m.Kind == kind {
			m.Charge(m.Period, nowMs, n)
		}
	}
}

// Refund subtracts n from the charge that was recorded at atMs, in each meter of the kind.
func (list Meters) Refund(kind Resource, atMs int64, n uint64) {
	for _, m := range list {
		if m.Kind == kind {
			m.Refund(m.Period, atMs, n)
		}
	}
}

// Tally is a use of limits that has no loan: that of a tenant in one partition, or that of the groups which have left a
// shared limit. Its record is deleted once it counts nothing.
type Tally struct {
	Leases uint64
	Meters Meters
	Restraint
}

// These tags mark the parts of a Tally's Restraint, which are stored only if they are not zero.
const holdTag, pausedTag = 1, 2

func (t *Tally) meter(kind Resource, period Period) Meter {
	if at := slices.IndexFunc(t.Meters, func(m Meter) bool { return m.Kind == kind && m.Period == period }); at >= 0 {
		return t.Meters[at]
	}
	return Meter{kind, period, &Window{}}
}

// Follow gives the tally exactly one meter for each rate limit and budget of the set. Existing meters keep their charges.
func (t *Tally) Follow(s *LimitSet) {
	var list Meters
	for r := range Resource(SetResources) {
		if r.HasPeriod() && s[r].Most != 0 {
			list = append(list, t.meter(r.Kind(), s[r].Period))
		}
	}
	t.Meters = list
}

// Use is how much of each limit of a LimitSet is used.
type Use struct {
	Used [SetResources]uint64
	// FreesInMs is the time until the oldest charge expires, or 0 if there is no charge.
	FreesInMs [SetResources]uint64
	// Expiries lists the charges, in any order. It may be incomplete.
	Expiries []Expiry
}

// Expiry says when a part of a Use stops counting.
type Expiry struct {
	Resource     Resource
	InMs, Amount uint64
}

// FallsToInMs returns the time until the use of a resource has fallen to an amount that it now exceeds. Charges that
// Expiries lacks are taken to be as old as the oldest, so the time is never too long.
func (u *Use) FallsToInMs(r Resource, amount uint64) uint64 {
	list := slices.DeleteFunc(slices.Clone(u.Expiries), func(x Expiry) bool { return x.Resource != r })
	slices.SortFunc(list, func(a, b Expiry) int { return cmp.Compare(b.InMs, a.InMs) })
	for _, x := range list {
		if x.Amount > amount {
			return x.InMs
		}
		amount -= x.Amount
	}
	return u.FreesInMs[r]
}

// Add adds the use in another partition.
func (u *Use) Add(other *Use) {
	u.Expiries = append(u.Expiries, other.Expiries...)
	for r, ms := range other.FreesInMs {
		if u.Used[r] += other.Used[r]; ms != 0 && (u.FreesInMs[r] == 0 || ms < u.FreesInMs[r]) {
			u.FreesInMs[r] = ms
		}
	}
}

// Use returns what the tally counts at the given log time. It includes the open leases even if they are not limited.
func (t *Tally) Use(s *LimitSet, nowMs int64) (u Use) {
	u.Used[ResourceSlots] = t.Leases
	for r := range Resource(SetResources) {
		if r.HasPeriod() && s[r].Most != 0 {
			sum, freesAtMs := t.meter(r.Kind(), s[r].Period).Sum(s[r].Period, nowMs)
			u.Used[r], u.FreesInMs[r] = sum, uint64(max(freesAtMs-nowMs, 0))
		}
	}
	return u
}

// Expiries returns Use.Expiries, which the method Use omits because Apply does not need them.
func (t *Tally) Expiries(s *LimitSet, nowMs int64) (list []Expiry) {
	for r := range Resource(SetResources) {
		if period := s[r].Period; r.HasPeriod() && s[r].Most != 0 {
			for _, x := range t.meter(r.Kind(), period).at(period, nowMs) {
				list = append(list, Expiry{r, uint64(x.atMs + period.KeptMs() - nowMs), x.n})
			}
		}
	}
	return list
}

// EmptyAtMs returns the log time at which the last charge and the hold have expired, or 0 if there is neither.
func (t *Tally) EmptyAtMs() (atMs int64) {
	if t.Hold.UntilMs != 0 {
		atMs = t.Hold.UntilMs + tenantTrialMs
	}
	for _, m := range t.Meters {
		if w := *m.Window; len(w) > 0 {
			atMs = max(atMs, w[len(w)-1].atMs+m.Period.KeptMs())
		}
	}
	return atMs
}

// Append appends the encoding to b.
func (t *Tally) Append(b []byte) []byte {
	b = AppendUvarints(append(b, Version1), t.Leases, uint64(len(t.Meters)))
	for _, m := range t.Meters {
		b = m.append(AppendUvarints(b, uint64(m.Kind), uint64(m.Period)))
	}
	if t.Hold != (TenantHold{}) {
		b = AppendUvarints(append(b, holdTag), uint64(t.Hold.AtMs), uint64(t.Hold.UntilMs))
	}
	if t.Paused {
		b = append(b, pausedTag)
	}
	return b
}

// Decode reads what Append wrote.
func (t *Tally) Decode(b []byte) error {
	d := decode.New(b)
	d.Version(Version1)
	*t = Tally{Leases: d.Uvarint()}
	for n := d.UvarintUpTo(SetResources); n > 0; n-- {
		m := Meter{Resource(d.UvarintUpTo(uint64(ResourceCost))), Period(d.UvarintUpTo(Day)), &Window{}}
		m.decode(&d)
		t.Meters = append(t.Meters, m)
	}
	if d.Tag(holdTag) {
		t.Hold = TenantHold{int64(d.Uvarint()), int64(d.Uvarint())}
	}
	t.Paused = d.Tag(pausedTag)
	return d.Err()
}
