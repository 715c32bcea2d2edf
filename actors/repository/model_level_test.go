package repository

import (
	"slices"

	"github.com/waystation/waystation/internal/protocol/feature"
)

// A run of the model uses the newest feature level. One seed in five starts at the level of an earlier release
// instead, and rises to the newest during the run.

// releasedLevels are those of the releases 0.2.0 to 0.5.0. The model does not know the rules of release 0.1.0.
var releasedLevels = []uint64{9, 12, 17, 18}

// startLevel returns the level at which a seed starts, given the level that the test's features need.
func startLevel(seed, least uint64) uint64 {
	released := slices.DeleteFunc(slices.Clone(releasedLevels), func(level uint64) bool { return level < least })
	if seed%5 != 4 {
		return feature.Newest
	}
	return released[seed/5%uint64(len(released))]
}

func (m *referenceModel) level() uint64 { return m.first().Config().FeatureLevel }

// instantMarks reports whether a seek or purge looks complete at once. The model then finishes each walk before the next command.
func (m *referenceModel) instantMarks() bool { return m.level() >= feature.InstantMarks }

// rise raises the partition to the newest level, once the run has reached its step for that.
func (m *referenceModel) rise() {
	if m.stepsToRise--; m.stepsToRise != 0 || m.level() == feature.Newest {
		return
	}
	if m.sel != nil {
		m.endSelection()
		m.sel.risenAt = m.index()
	}
	for _, r := range m.repos {
		r.mirrored = nil // below feature.MirrorCopies, only the latest copy with an id is recorded, so the others may be stored again
	}
	compares, cfg := m.costly && m.level() < feature.SupersedeByAge, m.first().Config()
	cfg.Version, cfg.FeatureLevel = cfg.Version+1, feature.Newest
	for _, g := range m.groups {
		if compares { // the upgrade shortens some delays during a hold, which hold_test.go covers
			m.now = max(m.now, g.hold.UntilMs)
		}
	}
	m.run(modelCommand{func(e *EntryBuilder) { e.AddConfigure(&cfg) }, func(*Results) {
		for id, g := range m.groups {
			m.expectComparison(id, compares && g.cfg.NewestBy != "")
		}
	}})
}
