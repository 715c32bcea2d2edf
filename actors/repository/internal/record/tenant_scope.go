package record

import (
	"slices"

	"github.com/waystation/waystation/internal/decode"
)

// TenantScope selects the lanes of a tenant's purge, and of the comparison that follows that purge. The zero value selects all lanes.
//
// It selects the lanes that belonged to the tenant from the purge's count until the mark was stored. Nothing that happens later changes
// the selection. Otherwise purged packets would return, or another tenant would lose packets, depending on the speed of the walk.
type TenantScope struct {
	Tenant  string
	FairBy  string // the group's setting when the mark was stored
	Request uint64 // the purge's Mark.Request
	Counted uint64 // the purge's Mark.Index
}

// TenantNaming records the last change of LaneExtras.Tenant.
type TenantNaming struct {
	Index  uint64   // the entry whose packet named the tenant
	Purges []uint64 // the TenantScope.Request of the unfinished marks that selected the lane before that entry
}

// Selects reports whether the scope includes the lane of a repository.
func (s *TenantScope) Selects(repo string, l *LaneExtras) bool {
	if s.Tenant == "" {
		return true
	}
	by := Fairness{FairBy: s.FairBy}
	if by.HasTenantMetadata() && l.Naming != nil && l.Naming.Index > s.Counted {
		return slices.Contains(l.Naming.Purges, s.Request)
	}
	return by.TenantOf(repo, l.Tenant) == s.Tenant
}

func (s *TenantScope) append(b []byte) []byte {
	return AppendUvarints(AppendBytes(AppendBytes(b, s.Tenant), s.FairBy), s.Request, s.Counted)
}

func readScope(d *decode.Decoder) TenantScope {
	return TenantScope{Tenant: string(d.Bytes()), FairBy: string(d.Bytes()), Request: d.Uvarint(), Counted: d.Uvarint()}
}

func (x *TenantNaming) append(b []byte) []byte {
	return AppendUvarints(append(AppendUvarints(b, x.Index), byte(len(x.Purges))), x.Purges...)
}

func readTenantNaming(d *decode.Decoder) *TenantNaming {
	return &TenantNaming{Index: d.Uvarint(), Purges: readList[uint64](d, uint64(d.Byte()))}
}
