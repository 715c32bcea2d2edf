package census

import (
	"context"
	"maps"
	"slices"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// UntakenCount describes the packets that no group has taken in one partition. It must not be changed.
type UntakenCount struct {
	ByNamespace map[namespace.ID]repository.Untaken

	term, level uint64
}

// CountUntaken counts the untaken packets in the partitions that this node leads and can read. Pass it its previous result. It reads
// all repositories of a namespace, but only in a new term, and while the namespace has such packets or may have got some.
func (c *Census) CountUntaken(ctx context.Context, last map[repository.PartitionID]UntakenCount) map[repository.PartitionID]UntakenCount {
	counts := map[repository.PartitionID]UntakenCount{}
	for _, p := range c.led() {
		if x, err := c.countUntaken(ctx, p, last[p.ID()]); err == nil { // the operation that needs a damaged record reports it
			counts[p.ID()] = x
		}
	}
	return counts
}

func (c *Census) countUntaken(ctx context.Context, p Partition, last UntakenCount) (x UntakenCount, err error) {
	var suspects []namespace.ID
	x.term, _ = p.Leading()
	x.ByNamespace = map[namespace.ID]repository.Untaken{}
	err = p.View(func(m *repository.View) (err error) {
		x.level = m.Config().FeatureLevel
		all := x.term != last.term || x.level != last.level
		suspects, err = m.TakeUntakenSuspects(slices.Collect(maps.Keys(last.ByNamespace)), all, c.nowMs())
		return err
	})
	if err == nil && len(suspects) > 0 {
		err = c.viewSnapshot(p, repository.Scope{All: true}, func(m *repository.View) error { return c.scanUntaken(ctx, m, suspects, x.ByNamespace) })
	}
	if err != nil {
		return x, err
	}
	return x, p.View(func(m *repository.View) error { m.NoteUntaken(x.ByNamespace); return nil })
}

func (c *Census) scanUntaken(ctx context.Context, m *repository.View, ids []namespace.ID, found map[namespace.ID]repository.Untaken) error {
	running := func() bool { return ctx.Err() == nil && c.ctx.Err() == nil }
	for _, id := range ids {
		var u repository.Untaken
		err := c.eachRepo(ctx, m, &repository.RepoScan{Scope: repository.Scope{Namespace: id}}, func(r *repository.RepoLoad) error {
			return m.CountUntaken(&u, r.Name, c.nowMs(), running)
		})
		if err != nil {
			return err
		}
		if u.Packets > 0 || u.Unsure {
			found[id] = u
		}
	}
	return nil
}
