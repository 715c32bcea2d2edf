package disklimit

import (
	"context"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/partition"
)

// retentionShare returns the part of --retention-bytes that x.partitions[p] has got in a split. It is 0 if the partition
// shares its retention with no other.
func (x *Exchange) retentionShare(p int) uint64 {
	c := repository.Read(x.partitions[p], (*repository.View).Config)
	if _, isChild := x.layout().Parent(partition.ID(x.idAt(p))); !isChild {
		return 0
	}
	return c.RetentionBytes
}

// updateRetention lets partition p use what the other heirs of its first ancestor leave unused.
func (x *Exchange) updateRetention(ctx context.Context, p int) error {
	share, l, id := x.retentionShare(p), x.layout(), partition.ID(x.idAt(p))
	if share == 0 {
		return nil
	}
	u := repository.NamespaceUsage{Limit: share * uint64(l.Divisor(id)/l.Initial)}
	others := u.Limit - share
	err := x.partitions[p].View(func(m *repository.View) error {
		live, extra := m.RetentionUse()
		u.Stored, u.Elsewhere = live, others-min(extra, others)
		return nil
	})
	elsewhere, complete := x.liveBytesOfRelatives(l, id)
	// Without all reports the sum is only a lower bound.
	if elsewhere = min(elsewhere, others); err == nil && (complete || elsewhere > u.Elsewhere) && worthUpdating(u, elsewhere) {
		_, err = propose(ctx, x.partitions[p], func(e *repository.EntryBuilder) { e.AddExtraRetention(others - elsewhere) })
	}
	return err
}

// liveBytesOfRelatives adds up the reports of the other partitions that have the same first ancestor as id.
func (x *Exchange) liveBytesOfRelatives(l partition.Layout, id partition.ID) (bytes uint64, complete bool) {
	first := id
	for parent, ok := l.Parent(first); ok; parent, ok = l.Parent(first) {
		first = parent
	}
	complete = true
	for i, r := range x.reports {
		if other := partition.ID(x.idAt(i)); other != id && l.Descends(other, first) {
			bytes, complete = bytes+r.GetLiveBytes(), complete && r != nil
		}
	}
	return bytes, complete
}
