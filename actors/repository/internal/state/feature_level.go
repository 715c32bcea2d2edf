package state

import "github.com/waystation/waystation/actors/repository/internal/record"

// The following methods report whether all replicas of the partition support a feature level.

func (st *Partition) LevelCorrected() bool { return st.Cfg.FeatureLevel >= record.LevelCorrected }

func (st *Partition) LevelWorkerRecords() bool {
	return st.Cfg.FeatureLevel >= record.LevelWorkerRecords
}

func (st *Partition) LevelManaged() bool { return st.Cfg.FeatureLevel >= record.LevelManaged }

func (st *Partition) LevelInstantMarks() bool { return st.Cfg.FeatureLevel >= record.LevelInstantMarks }

func (st *Partition) LevelCostly() bool { return st.Cfg.FeatureLevel >= record.LevelCostly }

func (st *Partition) LevelCombined() bool { return st.Cfg.FeatureLevel >= record.LevelCombined }

func (st *Partition) LevelFinished() bool { return st.Cfg.FeatureLevel >= record.LevelFinished }

func (st *Partition) LevelTenants() bool { return st.Cfg.FeatureLevel >= record.LevelTenants }

func (st *Partition) LevelQueues() bool { return st.Cfg.FeatureLevel >= record.LevelQueues }

func (st *Partition) LevelProgress() bool { return st.Cfg.FeatureLevel >= record.LevelProgress }

func (st *Partition) LevelWithdrawn() bool { return st.Cfg.FeatureLevel >= record.LevelWithdrawn }
