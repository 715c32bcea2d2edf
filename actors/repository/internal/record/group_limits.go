package record

import (
	"fmt"
	"slices"

	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/protocol/partition"
)

// MoreLimits holds a group's further windows, its shared limit and its tenants' limits. Copies of it share the values behind its
// pointers, so those must not be modified.
type MoreLimits struct {
	// Further holds the group's rate limits and budgets beyond the first of each. It is nil if there are none.
	Further *LimitSet
	// Shared is a copy of the limit that the group shares with others, or nil.
	Shared *SharedLimit
	// Joins counts how often the group has joined or left a shared limit. Each time, its loans start again at another home.
	Joins uint32
}

// SharedLimit is a named set of limits that applies to several groups of a namespace together.
type SharedLimit struct {
	ID      uint64
	Version uint32
	Name    string // plain name
	Limits  LimitSet
}

// Append appends the encoding to b.
func (x *SharedLimit) Append(b []byte) []byte {
	return x.Limits.append(AppendBytes(AppendUvarints(b, x.ID, uint64(x.Version)), x.Name))
}

// Decode reads what Append wrote.
func (x *SharedLimit) Decode(b []byte) error {
	d := decode.New(b)
	if x.read(&d); d.Err() != nil {
		return fmt.Errorf("decode shared limit: %w", d.Err())
	}
	return nil
}

func (x *SharedLimit) read(d *decode.Decoder) {
	*x = SharedLimit{ID: d.Uvarint(), Version: uint32(d.Uvarint()), Name: string(d.Bytes())}
	x.Limits.decode(d)
}

// These numbers tag the fields of MoreLimits in a group's settings. They are stored, so they must not change.
const furtherSection, sharedSection, joinsSection = 25, 26, 27

func (x *MoreLimits) appendMoreLimits(b []byte) []byte {
	if x.Further != nil {
		b = x.Further.append(append(b, furtherSection))
	}
	if x.Shared != nil {
		b = x.Shared.Append(append(b, sharedSection))
	}
	if x.Joins != 0 {
		b = AppendUvarints(append(b, joinsSection), x.Joins)
	}
	return b
}

func (x *MoreLimits) decodeMoreLimits(d *decode.Decoder) {
	if d.Tag(furtherSection) {
		x.Further = &LimitSet{}
		x.Further.decode(d)
	}
	if d.Tag(sharedSection) {
		x.Shared = &SharedLimit{}
		x.Shared.read(d)
	}
	if d.Tag(joinsSection) {
		x.Joins = uint32(d.Uvarint())
	}
}

// Pool names the limits that one partition lends together: those of one group, or a shared limit with the limits of
// all groups that use it. Only one of the fields is set.
type Pool struct {
	Group  GroupID
	Shared uint64
}

// Home returns the partition that lends the pool's limits to all partitions, itself included, in a cluster that has not split.
func (p Pool) Home(partitions int) PartitionID {
	return PartitionID((uint64(p.Group) + p.Shared) % uint64(partitions))
}

// HomeIn is Home for any layout. When a home is split, its lower child becomes the home.
func (p Pool) HomeIn(l partition.Layout) PartitionID {
	id := p.Home(l.Initial)
	for l.IsRetired(id) {
		id = l.Children(id)[0]
	}
	return id
}

// Pool returns the pool from which the group borrows.
func (c *GroupConfig) Pool() Pool {
	if c.Shared != nil {
		return Pool{Shared: c.Shared.ID}
	}
	return Pool{Group: c.ID}
}

// SetShared makes the group use a shared limit, or none if x is nil.
func (c *GroupConfig) SetShared(x *SharedLimit) {
	before := c.Pool()
	if c.Shared = x; c.Pool() != before {
		c.Joins++
	}
}

// HasLimits reports whether any limit is set, also a shared one or one for tenants. It is fast enough for every grant.
func (c *GroupConfig) HasLimits() bool {
	return c.RateLimit|c.Budget|c.MaxInFlight != 0 || c.Further != nil || c.Shared != nil || len(c.TenantLimits) > 0
}

// OwnLimits returns the limits that apply to this group alone.
func (c *GroupConfig) OwnLimits() (s LimitSet) {
	if c.Further != nil {
		s = *c.Further
	}
	s[ResourcePackets], s[ResourceCost] = Limit{c.RateLimit, Period(c.RatePeriodMs)}, Limit{c.Budget, Period(c.BudgetPeriodMs)}
	s[ResourceSlots].Most = c.MaxInFlight
	return s
}

// SetOwnLimits is the inverse of OwnLimits.
func (c *GroupConfig) SetOwnLimits(s LimitSet) {
	c.RateLimit, c.RatePeriodMs = s[ResourcePackets].Most, uint64(s[ResourcePackets].Period)
	c.Budget, c.BudgetPeriodMs = s[ResourceCost].Most, uint64(s[ResourceCost].Period)
	c.MaxInFlight, c.Further = s[ResourceSlots].Most, nil
	if clear(s[:kinds]); s != (LimitSet{}) {
		c.Further = &s
	}
}

// AllLimits returns the group's own limits and its shared limits, indexed by Resource.
func (c *GroupConfig) AllLimits() (all [Resources]Limit) {
	own := c.OwnLimits()
	if copy(all[:], own[:]); c.Shared != nil {
		copy(all[SetResources:], c.Shared.Limits[:])
	}
	return all
}

// Counts reports whether any limit of this kind is set: the group's own, a shared one, or one for tenants.
func (c *GroupConfig) Counts(kind Resource) bool {
	for r, x := range c.AllLimits() {
		if x.Most != 0 && Resource(r).Kind() == kind {
			return true
		}
	}
	return slices.ContainsFunc(c.TenantLimits, func(x TenantLimit) bool { return x.Kind == kind && len(x.Windows) > 0 })
}

// MaxCost returns the cost above which a packet of the tenant fits no budget, or math.MaxUint64 if no budget applies.
func (c *GroupConfig) MaxCost(tenant string) uint64 {
	own, tenants := c.OwnLimits(), c.LimitsOf(tenant)
	most := min(own.Smallest(ResourceCost), tenants.Smallest(ResourceCost))
	if c.Shared != nil {
		most = min(most, c.Shared.Limits.Smallest(ResourceCost))
	}
	return most
}
