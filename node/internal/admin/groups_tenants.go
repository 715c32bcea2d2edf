package admin

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/waystation/waystation/actors/repository"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// tenants checks fair_by, and sets the tenants' weights. Clearing fair_by also clears the weights.
func (u *settingsUpdate) tenants(c *repository.GroupConfig) {
	if by := u.s.GetFairBy(); by != "" && by != "owner" {
		u.checkMetadataName("fair_by", by, "owner", "meta:customer")
	}
	if c.FairBy == "" {
		c.TenantWeights = nil
	}
	if len(u.s.GetTenantWeight()) > 2*repository.MaxTenantWeights { // an update may remove all weights, and set as many
		u.refuse("tenant_weight", "names %d tenants: at most %d may have their own weight", len(u.s.GetTenantWeight()), repository.MaxTenantWeights)
		return
	}
	for tenant, weight := range u.s.GetTenantWeight() {
		if weight != 0 {
			u.checkTenant(c, "tenant_weight", tenant)
		}
		c.SetWeight(tenant, uint64(weight))
	}
	if len(c.TenantWeights) > repository.MaxTenantWeights {
		u.refuse("tenant_weight", "would give %d tenants their own weight, and at most %d may have one: the weight 0 removes a tenant",
			len(c.TenantWeights), repository.MaxTenantWeights)
	}
}

// checkTenant refuses a setting for a tenant that the group cannot have.
func (u *settingsUpdate) checkTenant(c *repository.GroupConfig, field, tenant string) {
	switch {
	case c.FairBy == "":
		u.refuse(field, "requires fair_by, which says who the tenants are: set it too")
	case tenant == "" || len(tenant) > repository.MaxTenantBytes || !utf8.ValidString(tenant):
		u.refuse(field, "%.80q: a tenant's name is 1 to %d bytes of UTF-8", tenant, repository.MaxTenantBytes)
	case tenant != strings.TrimSpace(tenant) || tenant != repository.EveryTenant && strings.HasSuffix(tenant, "*"):
		u.refuse(field, "%.80q: give a tenant's exact name, without blanks around it; patterns are not supported", tenant)
	case c.FairBy == "owner" && strings.Contains(tenant, "/"):
		u.refuse(field, "%.80q: with fair_by owner, a tenant is the part of a repository's name before the first /", tenant)
	}
}

// tenantLimitField is the setting that holds one kind of limit for tenants.
type tenantLimitField struct {
	name    string
	entries *map[string]string
}

// tenantLimitFields returns the settings for tenants' limits, indexed by their kind.
func tenantLimitFields(s *waystationv1.GroupSettings) []tenantLimitField {
	return []tenantLimitField{
		repository.ResourcePackets: {"tenant_rate_limit", &s.TenantRateLimit},
		repository.ResourceCost:    {"tenant_budget", &s.TenantBudget},
		repository.ResourceSlots:   {"tenant_max_in_flight", &s.TenantMaxInFlight},
	}
}

// tenantLimits sets the tenants' limits. Clearing fair_by also clears them.
func (u *settingsUpdate) tenantLimits(c *repository.GroupConfig) {
	if c.FairBy == "" {
		c.TenantLimits = nil
	}
	for kind, f := range tenantLimitFields(u.s) {
		if len(*f.entries) > 2*(repository.MaxTenantWeights+1) { // an update may remove all entries, and set as many
			u.refuse(f.name, "names %d tenants: at most %d may have their own limit", len(*f.entries), repository.MaxTenantWeights)
			return
		}
		for _, tenant := range slices.Sorted(maps.Keys(*f.entries)) {
			u.tenantLimit(c, f.name, repository.TenantLimit{Tenant: tenant, Kind: repository.Resource(kind)}, (*f.entries)[tenant])
		}
		exceptions := slices.DeleteFunc(slices.Clone(c.TenantLimits), func(l repository.TenantLimit) bool {
			return int(l.Kind) != kind || l.Tenant == repository.EveryTenant
		})
		if len(exceptions) > repository.MaxTenantWeights {
			u.refuse(f.name, "would give %d tenants their own limit, and at most %d may have one: an empty value removes a tenant", len(exceptions), repository.MaxTenantWeights)
		}
	}
}

func (u *settingsUpdate) tenantLimit(c *repository.GroupConfig, field string, l repository.TenantLimit, text string) {
	label := fmt.Sprintf("tenant %.80q: ", l.Tenant)
	if l.Tenant == repository.EveryTenant {
		label = ""
	}
	l.Windows = u.parseLimit(field, label, l.Kind, text)
	if strings.TrimSpace(text) == "" || l.Tenant == repository.EveryTenant && len(l.Windows) == 0 {
		c.RemoveTenantLimit(l.Tenant, l.Kind)
		return
	}
	slices.SortFunc(l.Windows, func(a, b repository.Limit) int { return cmp.Compare(a.Period, b.Period) })
	u.checkTenant(c, field, l.Tenant)
	c.SetTenantLimit(l)
}

func tenantsToProto(c *repository.Fairness, s *waystationv1.GroupSettings) {
	s.TenantWeight = map[string]uint32{}
	for _, x := range c.TenantWeights {
		s.TenantWeight[x.Tenant] = uint32(x.Weight)
	}
	fields := tenantLimitFields(s)
	for _, f := range fields {
		*f.entries = map[string]string{}
	}
	for _, l := range c.TenantLimits {
		(*fields[l.Kind].entries)[l.Tenant] = cmp.Or(repository.FormatLimit(l.Kind, l.Windows), "0")
	}
}
