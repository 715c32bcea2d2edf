package repository

// Filling is a dedup window that is made up, for trials of a full one.
type Filling struct {
	IDs int
	// NowMs is the log time that it ends at, and SpanMs what it goes back: shorter than the dedup
	// window, or the first ids are forgotten at once.
	NowMs, SpanMs int64
	// Next names the i-th of n ids of one bucket, ascending by repository and id. They are valid until
	// the next call.
	Next func(i, n int) (repo string, id []byte)
	// Write gets the ids' records in the order of their keys. It must not keep its arguments.
	Write func(key, value []byte) error
}

// Fill makes the records that Apply writes for packets with ids that come evenly over the span. eff
// gets what the partition notes beside them, to be written when they are. It is for a partition that
// has no ids, and whose machine is of no use afterwards; of one that has some, it returns false.
func (m *Machine) Fill(f *Filling, eff *Effects) (filled bool, err error) {
	if len(m.buckets) > 0 || f.IDs == 0 {
		return false, nil
	}
	m.eff = eff
	defer func() { m.eff = nil }()
	last, done := max(m.logTimeMs, f.NowMs), 0
	for m.logTimeMs = f.NowMs - f.SpanMs; m.logTimeMs < f.NowMs; {
		in := m.currentBucket()
		from, to := m.logTimeMs, min(m.buckets[len(m.buckets)-1].endMs, f.NowMs)
		n := int(int64(f.IDs)*(to-f.NowMs+f.SpanMs)/f.SpanMs) - done
		for i := range n {
			repo, id := f.Next(i, n)
			at := from + (to-from)*int64(i)/int64(n)
			if err := f.Write(m.keyID(in, repo, id), m.encodeIDRecord(Seq(done+i+1), uint32(i), at)); err != nil {
				return false, err
			}
		}
		m.logTimeMs, done = to, done+n
	}
	m.logTimeMs, m.statsDirty = last, true
	m.storeGroupsAndStats()
	return true, nil
}
