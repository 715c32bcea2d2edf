package record

import (
	"cmp"
	"math"
	"slices"

	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/enum"
)

// Resource is the number of one of the limits that apply to a group's grant. The first SetResources numbers are the
// positions in the group's own LimitSet. The others are the positions in the LimitSet that it shares with other groups.
type Resource uint8

// The four kinds of resources, which are also the first positions of a LimitSet. The further positions alternate
// between packets and cost. The numbers are stored: never renumber.
const (
	ResourcePackets Resource = 0 // packets granted within a period
	ResourceCost    Resource = 1 // the cost of the packets granted within a period
	ResourceSlots   Resource = 2 // open leases
	ResourceTrials  Resource = 3 // open leases that were granted since the latest hold

	// MaxWindows is how many periods a rate limit or a budget may have.
	MaxWindows = 4
	kinds      = 4
	// SetResources is the length of a LimitSet, and Resources the length of an Amount.
	SetResources = 2*MaxWindows + 2
	Resources    = 2 * SetResources
)

// Kind returns what the resource counts: one of the four named resources.
func (r Resource) Kind() Resource {
	if r %= SetResources; r < kinds {
		return r
	}
	return r % 2
}

// MaxLimit returns the largest limit that users may set for the resource. A test holds waystation.proto against it.
func (r Resource) MaxLimit() uint64 {
	if r.Kind() == ResourceCost {
		return 4_000_000_000
	}
	return 1_000_000
}

// HasPeriod reports whether the resource's use expires with time.
func (r Resource) HasPeriod() bool { return r.Kind() <= ResourceCost }

// IsShared reports whether the resource belongs to a limit that groups share.
func (r Resource) IsShared() bool { return r >= SetResources }

// String returns the name that the API reports when the resource is exhausted.
func (r Resource) String() string {
	name := enum.Name(r.Kind(), "resource", []string{ResourcePackets: "rate_limit", ResourceCost: "budget", ResourceSlots: "max_in_flight", ResourceTrials: "held"})
	if r.IsShared() {
		return "shared_" + name
	}
	return name
}

// Need returns how much of the resource one packet with the given cost uses.
func (r Resource) Need(cost uint64) uint64 {
	if r.Kind() == ResourceCost {
		return cost
	}
	return 1
}

// Amount is a quantity of each resource.
type Amount [Resources]uint64

// Before release 0.4.0 an Amount had only its first four values, and a Loan had no Joins. These marks precede the longer encodings. No
// counter reaches them.
const longAmountMark, joinsMark = math.MaxUint64 - 1, math.MaxUint64 - 2

// readMark consumes the next number if it equals the mark, and reports whether it did.
func readMark(d *decode.Decoder, mark uint64) bool {
	ahead := *d
	if ahead.Uvarint() != mark {
		return false
	}
	*d = ahead
	return true
}

// Append appends the encoding to b.
func (a *Amount) Append(b []byte) []byte {
	if [Resources - kinds]uint64(a[kinds:]) == [Resources - kinds]uint64{} {
		return AppendUvarints(b, a[:kinds]...)
	}
	return AppendUvarints(AppendUvarints[uint64](b, longAmountMark), a[:]...)
}

// Read decodes an Amount written by Append.
func (a *Amount) Read(d *decode.Decoder) {
	if *a = (Amount{}); readMark(d, longAmountMark) {
		readUvarints(d, a[:])
	} else {
		readUvarints(d, a[:kinds])
	}
}

// Inverted flips the bits of all values after the first four. The command Borrow uses it, so that "keep everything"
// has the short encoding, which older builds can read.
func (a *Amount) Inverted() Amount {
	x := *a
	for r := kinds; r < Resources; r++ {
		x[r] = ^x[r]
	}
	return x
}

// Limit is the most that may be used of a resource; 0 means unlimited. Period applies only to packets and cost.
type Limit struct {
	Most   uint64
	Period Period
}

// LimitSet holds the limits of a group, of a tenant, or those that groups share. It is indexed by Resource.
type LimitSet [SetResources]Limit

// Shortest returns the position of the limit of one kind that has the shortest period. If none is set, it returns the
// kind's first position.
func (s *LimitSet) Shortest(kind Resource) Resource {
	at := kind
	for r := range Resource(SetResources) {
		if r.Kind() == kind && s[r].Most != 0 && (s[at].Most == 0 || s[r].Period < s[at].Period) {
			at = r
		}
	}
	return at
}

// Windows returns the limits of one kind that are set. The shortest period is first.
func (s *LimitSet) Windows(kind Resource) (list []Limit) {
	for r := range Resource(SetResources) {
		if r.Kind() == kind && s[r].Most != 0 {
			list = append(list, s[r])
		}
	}
	slices.SortFunc(list, func(a, b Limit) int { return cmp.Compare(a.Period, b.Period) })
	return list
}

// SetWindows replaces the limits of one kind by at most MaxWindows limits with different periods. A period that was
// already limited keeps its position, because charges and loans are recorded by position.
func (s *LimitSet) SetWindows(kind Resource, list []Limit) {
	rest := slices.Clone(list)
	for r := range Resource(SetResources) {
		if r.Kind() != kind {
			continue
		}
		at := slices.IndexFunc(rest, func(x Limit) bool { return s[r].Most != 0 && x.Period == s[r].Period })
		if s[r] = (Limit{}); at >= 0 {
			s[r] = rest[at]
			rest = slices.Delete(rest, at, at+1)
		}
	}
	for r := range Resource(SetResources) {
		if r.Kind() == kind && s[r].Most == 0 && len(rest) > 0 {
			s[r], rest = rest[0], rest[1:]
		}
	}
}

// Smallest returns the smallest limit of one kind, or math.MaxUint64 if none is set.
func (s *LimitSet) Smallest(kind Resource) uint64 {
	least := uint64(math.MaxUint64)
	for r := range Resource(SetResources) {
		if r.Kind() == kind && s[r].Most != 0 {
			least = min(least, s[r].Most)
		}
	}
	return least
}

func (s *LimitSet) append(b []byte) []byte { return appendLimits(b, s[:]) }

func (s *LimitSet) decode(d *decode.Decoder) { copy(s[:], readLimits(d, SetResources)) }

func appendLimits(b []byte, list []Limit) []byte {
	b = AppendUvarints(b, uint64(len(list)))
	for _, x := range list {
		b = AppendUvarints(b, x.Most, uint64(x.Period))
	}
	return b
}

func readLimits(d *decode.Decoder, most uint64) (list []Limit) {
	for n := d.UvarintUpTo(most); n > 0; n-- {
		list = append(list, Limit{d.Uvarint(), Period(d.UvarintUpTo(Day))})
	}
	return list
}
