package repository

// LevelCorrected is the cluster's feature level from which on Apply follows the corrected rules. Below it a node of
// an older build may apply the same entries, and must come to the same state: every change of what Apply decides
// or writes stands behind [Machine.corrected], beside the rule as it was.
const LevelCorrected = 5 // meta.FeatureCorrected

// Level6 is the level of the rules that came after those. Builds that know only LevelCorrected are released too, so these
// rules stand behind [Machine.level6].
const Level6 = 6 // meta.Feature6

// Level7 is the level from which on leases and failures record their worker.
const Level7 = 7 // meta.Feature7

// levelCorrected says whether all replicas of the partition know the levelCorrected rules.
func (m *Machine) levelCorrected() bool { return m.cfg.FeatureLevel >= LevelCorrected }

// level6 says whether all replicas of the partition know the rules of level 6.
func (m *Machine) level6() bool { return m.cfg.FeatureLevel >= Level6 }

// level7 says whether all replicas of the partition know the rules of level 7.
func (m *Machine) level7() bool { return m.cfg.FeatureLevel >= Level7 }
