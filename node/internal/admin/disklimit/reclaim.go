package disklimit

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

const (
	// reclaimTime limits the time that one round spends evicting. The next round evicts the remaining bytes.
	reclaimTime = Interval
	// itemsPerReclaim limits how many packets and repositories one eviction command examines.
	itemsPerReclaim = 1024
)

// eviction says how many bytes of one namespace must be evicted in one partition.
type eviction struct {
	partition int
	id        namespace.ID
	bytes     uint64
}

// reclaim evicts packets of the namespaces that exceed their limits, in the partitions that this node leads. The
// evictions take turns, so that a long search does not delay the other namespaces.
func (x *Exchange) reclaim(ctx context.Context, led []int, claimed func() map[namespace.ID]uint64) error {
	list := slices.DeleteFunc(x.planEvictions(led[0], claimed), func(e eviction) bool { return !slices.Contains(led, e.partition) })
	for end := time.Now().Add(reclaimTime); len(list) > 0 && time.Now().Before(end); list = list[1:] {
		e, p := list[0], x.partitions[list[0].partition]
		freed, err := propose(ctx, p, func(b *repository.EntryBuilder) { b.AddReclaim(e.id, e.bytes, itemsPerReclaim) })
		if err != nil {
			return fmt.Errorf("evict in partition %d: %w", x.idAt(e.partition), err)
		}
		if freed < e.bytes && usageIn(p, e.id).Spare > 0 {
			list = append(list, eviction{e.partition, e.id, e.bytes - freed})
		}
	}
	return nil
}

// planEvictions decides which partitions must evict packets when a namespace exceeds its limit. It starts with the partition that has the
// oldest evictable packets. It does not split the excess evenly, because one excess byte would then evict a packet in every partition. All
// nodes compute the same plan from the same reports. The limits are read from x.partitions[known].
func (x *Exchange) planEvictions(known int, claimed func() map[namespace.ID]uint64) (list []eviction) {
	type offer struct {
		partition int
		*peerv1.SpareBytes
	}
	var offers []offer
	stored := map[namespace.ID]uint64{}
	for p, r := range x.reports {
		for _, spare := range r.GetSpare() {
			id := namespace.ID(spare.GetNamespace())
			offers, stored[id] = append(offers, offer{p, spare}), cmp.Or(stored[id], claimed()[id])+spare.GetBytes()
		}
	}
	slices.SortStableFunc(offers, func(a, b offer) int { return cmp.Compare(a.GetSinceMs(), b.GetSinceMs()) })
	for _, o := range offers {
		id := namespace.ID(o.GetNamespace())
		if limit := usageIn(x.partitions[known], id).Limit; limit != 0 && stored[id] > limit {
			e := eviction{o.partition, id, min(stored[id]-limit, o.GetBytes())}
			list, stored[id] = append(list, e), stored[id]-e.bytes
		}
	}
	return list
}

// usageIn returns a namespace's usage in a partition, or zeros if that cannot be read.
func usageIn(p Partition, id namespace.ID) repository.NamespaceUsage {
	return repository.Read(p, func(m *repository.View) repository.NamespaceUsage { return m.NamespaceUsage(id) })
}
