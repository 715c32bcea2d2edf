package repository

import "github.com/waystation/waystation/internal/protocol/feature"

// A run of the model uses the newest feature level. One seed in five starts at the level of the previous release instead, and rises to
// the newest during the run.

func startLevel(seed uint64) uint64 {
	if seed%5 == 4 {
		return previousLevel
	}
	return feature.Newest
}

func (m *referenceModel) level() uint64 { return m.first().Config().FeatureLevel }

// rise raises the partition to the newest level, once the run has reached its step for that.
func (m *referenceModel) rise() {
	m.stepsToRise--
	if m.stepsToRise != 0 || m.level() == feature.Newest {
		return
	}
	if m.sel != nil {
		m.endSelection()
		m.sel.risenAt = m.index()
	}
	cfg := m.first().Config()
	cfg.Version, cfg.FeatureLevel = cfg.Version+1, feature.Newest
	m.run(uncheckedCommand(func(e *EntryBuilder) { e.AddConfigure(&cfg) }))
}
