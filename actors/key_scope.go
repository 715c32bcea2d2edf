package actors

import (
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// KeyScope returns Delivery.key_scope for a packet that the partition has applied. The caller must not be inside View.
func (p *Partition) KeyScope(repo string, payload repository.Ref) uint64 {
	eras := p.keyEras.Load()
	if eras == nil {
		list := repository.Read(p, (*repository.View).KeyEras)
		if list == nil {
			return 0
		}
		eras = new(list)
		p.keyEras.Store(eras)
	}
	return eras.Scope(p.relay.cfg.HashSeed, namespace.Of(repo), payload.Index)
}
