package sim

import (
	"cmp"
	"math/rand/v2"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/feature"
)

// A run has the newest feature level, unless it is an update. An update starts at the level of the previous release. An operator then
// raises the level in meta, among all the faults, and each partition's leader follows.

// updating returns s with the starting level of the previous release, in one seed of five.
func (s settings) updating() settings {
	if rand.New(rand.NewPCG(s.Seed, 25)).IntN(5) == 0 {
		s.StartLevel = feature.Newest - 1
	}
	s.StartLevel = cmp.Or(*levelFlag, s.StartLevel)
	return s
}

func (w *world) startLevel() uint64 {
	return uint64(cmp.Or(w.settings.StartLevel, feature.Newest))
}

// level returns the cluster's feature level, as the newest view of meta has it.
func (w *world) level() uint64 {
	return max(w.startLevel(), uint64(w.oracle.view.Cluster.FeatureLevel))
}

// level returns the partition's feature level.
func (d *partitionLeader) level() uint64 { return d.g.part.machine.Config().FeatureLevel }

// isConfigured reports whether the partition has applied its first settings, and so has a level at which it serves.
func (d *partitionLeader) isConfigured() bool { return d.g.part.machine.Config().Version > 0 }

// groupLevel returns the level whose features a group may use. The last of several groups, and each group that replaces
// a deleted one, waits for the newest level.
func (w *world) groupLevel(id repository.GroupID) uint64 {
	if id == 1 || int(id) < w.settings.Consumers {
		return w.startLevel()
	}
	return feature.Newest
}

// raiseLevel is the operator's request for the newest level.
func (l *process) raiseLevel() bool {
	v := l.store.View()
	return v.Created() && v.Cluster.FeatureLevel < feature.Newest &&
		l.startCall("level", &meta.RaiseFeature{Level: feature.Newest}, func(meta.Result, error) {})
}

// followLevel raises the partition's level if this node knows that the cluster's is higher. The command has its own entry,
// so that the oracle can judge each entry by one level.
func (d *partitionLeader) followLevel() {
	c := d.g.w.partitionConfig()
	c.Version, c.FeatureLevel = c.Version+1, uint64(d.g.proc.store.View().Cluster.FeatureLevel)
	if d.raising || c.FeatureLevel <= max(d.level(), d.g.w.startLevel()) {
		return
	}
	d.raising = true
	d.filterCommands = append(d.filterCommands, leaderCommand{
		add:  func(b *repository.EntryBuilder) { b.AddConfigure(&c) },
		done: func(*repository.Results, bool) { d.raising = false },
	})
}

// recordLevel notes the level of the entry that a partition has just applied.
func (t *groupModel) recordLevel(w *world, level uint64) {
	if t.level != 0 && t.level < level {
		w.progress++
		w.acted[levelRaised]++
		w.count(raisedAmidFaults, !w.healing)
	}
	t.level = level
}
