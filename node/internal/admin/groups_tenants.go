package admin

import (
	"strings"
	"unicode/utf8"

	"github.com/waystation/waystation/actors/repository"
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
		switch {
		case weight == 0:
		case c.FairBy == "":
			u.refuse("tenant_weight", "requires fair_by, which says who the tenants are: set it too")
		case tenant == "" || len(tenant) > repository.MaxTenantBytes || !utf8.ValidString(tenant):
			u.refuse("tenant_weight", "%.80q: a tenant's name is 1 to %d bytes of UTF-8", tenant, repository.MaxTenantBytes)
		case c.FairBy == "owner" && strings.Contains(tenant, "/"):
			u.refuse("tenant_weight", "%.80q: with fair_by owner, a tenant is the part of a repository's name before the first /", tenant)
		}
		c.SetWeight(tenant, uint64(weight))
	}
	if len(c.TenantWeights) > repository.MaxTenantWeights {
		u.refuse("tenant_weight", "would give %d tenants their own weight, and at most %d may have one: the weight 0 removes a tenant",
			len(c.TenantWeights), repository.MaxTenantWeights)
	}
}
