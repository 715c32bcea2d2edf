package replica

import (
	"github.com/waystation/waystation/storage"
)

// fakeLog executes jobs literally, entry by entry, so that a stale tail stays unless a job deletes
// it.
type fakeLog struct {
	entries   map[uint64]storage.Entry
	hard      storage.HardState
	recorded  bool
	truncated storage.LogPosition
	marker    storage.LogPosition
	terms     []byte
	reads     int
	fail      error
}

func (d *fakeLog) Entries(_ storage.RaftGroupID, lo, hi, maxBytes uint64) ([]storage.Entry, error) {
	if d.fail != nil {
		return nil, d.fail
	}
	d.reads++
	var out []storage.Entry
	size := uint64(0)
	for i := lo; i < hi; i++ {
		e, ok := d.entries[i]
		if !ok {
			return nil, storage.ErrUnavailable
		}
		if size += uint64(len(e.Data)); size > maxBytes && len(out) > 0 {
			break
		}
		out = append(out, e)
	}
	return out, nil
}

func (d *fakeLog) Term(_ storage.RaftGroupID, index uint64) (uint64, error) {
	if e, ok := d.entries[index]; ok {
		return e.Term, nil
	}
	return 0, storage.ErrUnavailable
}

func (d *fakeLog) write(j *AppendJob) {
	for i := j.StaleFrom; j.StaleFrom != 0 && i <= j.StaleTo; i++ {
		delete(d.entries, i)
	}
	for _, e := range j.Entries {
		d.entries[e.Index] = e
	}
	if j.Terms != nil {
		d.terms = j.Terms.Marshal()
	}
	if j.HardState != nil {
		d.hard = *j.HardState
	}
}

func (d *fakeLog) truncate(j TruncateJob) {
	for i := range d.entries {
		if i <= j.To.Index {
			delete(d.entries, i)
		}
	}
	d.truncated = j.To
}

func (d *fakeLog) reset(to storage.LogPosition, hard storage.HardState) {
	clear(d.entries)
	d.truncated, d.hard, d.marker = to, hard, storage.LogPosition{}
}

func (d *fakeLog) last() storage.LogPosition {
	last := d.truncated
	for i, e := range d.entries {
		if i > last.Index {
			last = storage.LogPosition{Index: i, Term: e.Term}
		}
	}
	return last
}
