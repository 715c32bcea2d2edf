package state

// Has reports whether all replicas of the partition follow a behaviour of package feature.
func (st *Partition) Has(behaviour uint64) bool { return st.Cfg.FeatureLevel >= behaviour }
