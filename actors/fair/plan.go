package fair

// PartitionShare is how many lanes to take from one partition.
type PartitionShare struct{ Partition, Lanes int }

// PlanShares divides want lanes among the partitions and appends the shares to dst. ready is the number
// of ready lanes in each partition. Partitions with ready lanes get equal shares, starting at the
// partition start. For fairness, the caller should advance start by one for each call.
func PlanShares(ready []int, want, start int, dst []PartitionShare) []PartitionShare {
	n := len(ready)
	if n == 0 || want <= 0 {
		return dst
	}
	active := 0
	for _, c := range ready {
		if c > 0 {
			active++
		}
	}
	if active == 0 {
		return dst
	}
	share := (want + active - 1) / active
	first := len(dst)
	for i := 0; i < n && want > 0; i++ {
		p := (start + i) % n
		if k := min(ready[p], share, want); k > 0 {
			dst = append(dst, PartitionShare{p, k})
			want -= k
		}
	}
	for i := first; i < len(dst) && want > 0; i++ { // distribute what the smaller partitions could not supply
		k := min(ready[dst[i].Partition]-dst[i].Lanes, want)
		dst[i].Lanes += k
		want -= k
	}
	return dst
}
