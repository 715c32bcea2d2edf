package record

import (
	"cmp"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/decode"
)

// EveryTenant stands for all tenants that have no TenantLimit of their own.
const EveryTenant = "*"

// TenantLimit is one kind of limit for one tenant, or for EveryTenant. Without Windows, the tenant is unlimited.
type TenantLimit struct {
	Tenant  string
	Kind    Resource
	Windows []Limit
}

func (x *Fairness) findLimit(tenant string, kind Resource) (at int, found bool) {
	return slices.BinarySearchFunc(x.TenantLimits, tenant, func(l TenantLimit, tenant string) int {
		return cmp.Or(strings.Compare(l.Tenant, tenant), cmp.Compare(l.Kind, kind))
	})
}

// LimitsOf returns a tenant's limits.
func (x *Fairness) LimitsOf(tenant string) (s LimitSet) {
	for kind := ResourcePackets; kind <= ResourceSlots && len(x.TenantLimits) > 0; kind++ {
		at, found := x.findLimit(tenant, kind)
		if !found {
			at, found = x.findLimit(EveryTenant, kind)
		}
		if found {
			s.SetWindows(kind, x.TenantLimits[at].Windows)
		}
	}
	return s
}

// HasTenantBudget reports whether any tenant has a budget.
func (x *Fairness) HasTenantBudget() bool {
	return slices.ContainsFunc(x.TenantLimits, func(l TenantLimit) bool { return l.Kind == ResourceCost && len(l.Windows) > 0 })
}

// SetTenantLimit adds or replaces a limit. It copies the list first, because copies of x share it.
func (x *Fairness) SetTenantLimit(l TenantLimit) {
	x.RemoveTenantLimit(l.Tenant, l.Kind)
	at, _ := x.findLimit(l.Tenant, l.Kind)
	x.TenantLimits = slices.Insert(x.TenantLimits, at, l)
}

// RemoveTenantLimit removes a limit. It copies the list first, like SetTenantLimit.
func (x *Fairness) RemoveTenantLimit(tenant string, kind Resource) {
	x.TenantLimits = slices.DeleteFunc(slices.Clone(x.TenantLimits), func(l TenantLimit) bool { return l.Tenant == tenant && l.Kind == kind })
}

// tenantLimitsSection tags Fairness.TenantLimits in a group's settings. The number is stored.
const tenantLimitsSection = 28

func (x *Fairness) appendTenantLimits(b []byte) []byte {
	if len(x.TenantLimits) == 0 {
		return b
	}
	b = AppendUvarints(append(b, tenantLimitsSection), uint64(len(x.TenantLimits)))
	for _, l := range x.TenantLimits {
		b = appendLimits(append(AppendBytes(b, l.Tenant), byte(l.Kind)), l.Windows)
	}
	return b
}

func (x *Fairness) decodeTenantLimits(d *decode.Decoder) {
	if !d.Tag(tenantLimitsSection) {
		return
	}
	for n := d.Uvarint(); n > 0 && d.Err() == nil; n-- {
		x.TenantLimits = append(x.TenantLimits, TenantLimit{string(d.Bytes()), Resource(d.UvarintUpTo(uint64(ResourceSlots))), readLimits(d, MaxWindows)})
	}
}
