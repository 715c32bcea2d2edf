package record

import (
	"cmp"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// Fairness holds the group settings that divide deliveries among tenants. The leader decides whose turn it is, and no delivery guarantee
// depends on that. Apply only records the tenant that a packet's metadata names, because the leader would otherwise have to read every
// waiting packet.
type Fairness struct {
	FairBy        string         // "owner" or "meta:NAME"; empty: the group has no tenants
	TenantWeights []TenantWeight // sorted, without duplicates
	TenantLimits  []TenantLimit  // sorted by tenant and kind, without duplicates
}

// TenantWeight is the weight of one tenant. All other tenants have the weight 1.
type TenantWeight struct {
	Tenant string
	Weight uint64
}

const (
	// MaxTenantWeights limits Fairness.TenantWeights, and the tenants that have their own TenantLimit.
	MaxTenantWeights = 256
	// MaxTenantBytes limits the name of a tenant. Longer names are cut.
	MaxTenantBytes = 128
	// unnamedTenant has the repositories that name no tenant. It is not UTF-8, so no weight can be set for it.
	unnamedTenant = "\xff"
)

// TenantOf returns the tenant with whom a lane shares its turns, or "" if the lane takes turns alone. repo is a stored
// name, and named is the lane's LaneExtras.Tenant. In a group without tenants, the unordered packets of one short name
// share their turns.
func (x *Fairness) TenantOf(repo, named string) string {
	switch {
	case x.FairBy == "owner":
		owner, _, _ := strings.Cut(wire.BaseRepo(namespace.Plain(repo)), "/")
		return cmp.Or(owner[:min(len(owner), MaxTenantBytes)], unnamedTenant)
	case x.FairBy != "":
		return cmp.Or(named, unnamedTenant)
	case wire.IsUnorderedRepo(repo):
		return repo[:len(repo)-wire.UnorderedSuffixLen]
	}
	return ""
}

// ShownTenant is TenantOf for users. It is valid UTF-8, and empty unless the group has tenants and the repository names one.
func (x *Fairness) ShownTenant(repo, named string) string {
	if x.FairBy == "" {
		return ""
	}
	return strings.ToValidUTF8(x.TenantOf(repo, named), "")
}

// HasTenantMetadata reports whether packets name their tenant in their metadata.
func (x *Fairness) HasTenantMetadata() bool { return strings.HasPrefix(x.FairBy, "meta:") }

// NamedTenant returns the tenant that a payload's metadata names. It is empty if there is none, and aliases raw.
func (x *Fairness) NamedTenant(raw []byte) []byte {
	var p wire.Packet
	if p.Parse(raw) != nil {
		return nil
	}
	value, _ := metadataValue(&p, strings.TrimPrefix(x.FairBy, "meta:"), true)
	return value[:min(len(value), MaxTenantBytes)]
}

func (x *Fairness) findWeight(tenant string) (at int, found bool) {
	return slices.BinarySearchFunc(x.TenantWeights, tenant, func(w TenantWeight, tenant string) int { return strings.Compare(w.Tenant, tenant) })
}

// WeightOf returns a tenant's weight.
func (x *Fairness) WeightOf(tenant string) uint64 {
	if at, found := x.findWeight(tenant); found {
		return x.TenantWeights[at].Weight
	}
	return 1
}

// SetWeight sets a tenant's weight; 0 removes the tenant from the list. It copies the list first, because copies of x share it.
func (x *Fairness) SetWeight(tenant string, weight uint64) {
	at, found := x.findWeight(tenant)
	if x.TenantWeights = slices.Clone(x.TenantWeights); found {
		x.TenantWeights = slices.Delete(x.TenantWeights, at, at+1)
	}
	if weight != 0 {
		x.TenantWeights = slices.Insert(x.TenantWeights, at, TenantWeight{tenant, weight})
	}
}

// fairnessSection tags Fairness in a group's settings. The number is stored.
const fairnessSection = 24

func (x *Fairness) appendFairness(b []byte) []byte {
	if x.FairBy == "" {
		return b
	}
	b = AppendUvarints(AppendBytes(append(b, fairnessSection), x.FairBy), uint64(len(x.TenantWeights)))
	for _, w := range x.TenantWeights {
		b = AppendUvarints(AppendBytes(b, w.Tenant), w.Weight)
	}
	return b
}

func (x *Fairness) decodeFairness(d *decode.Decoder) {
	if !d.Tag(fairnessSection) {
		return
	}
	if x.FairBy = string(d.Bytes()); x.FairBy == "" {
		d.Fail()
	}
	for n := d.Uvarint(); n > 0 && d.Err() == nil; n-- {
		w := TenantWeight{string(d.Bytes()), d.Uvarint()}
		if x.TenantWeights = append(x.TenantWeights, w); w.Weight == 0 {
			d.Fail()
		}
	}
}
