package repository

import "testing"

// TestOverdue checks that the counts match what a partition restored from the copy really loses,
// unless its retention is raised.
func TestOverdue(t *testing.T) {
	const begin = 1_700_000_000_000
	r := newReplica(t, Options{})
	at := uint64(0)
	apply := func(now int64, add func(*EntryBuilder)) *Results {
		t.Helper()
		at++
		return r.apply(at, entry(now, add))
	}
	apply(begin, settings(func(c *Config) { c.RetentionMs, c.DeadRetentionMs = 2*hour, 4*hour }, nil))
	apply(begin, publishOf("alone", packet("x")))
	apply(begin, publishOf("many", packet("1"), packet("2"), packet("3"), packet("4"), packet("5")))
	apply(begin+hour, publishOf("many", packet("new")))
	apply(begin+hour, publishOf("young", packet("new")))

	overdue := func(now int64, keep uint64) (*RetentionPreview, *testReplica) {
		t.Helper()
		o, next := &RetentionPreview{NowMs: now, KeepMs: keep}, newReplica(t, r.opt)
		for k, v := range r.state.all() {
			v, err := o.CountRecord([]byte(k), v)
			if err != nil {
				t.Fatal(err)
			}
			next.state.set([]byte(k), v)
		}
		next.restart()
		return o, next
	}
	dead := func(next *testReplica, now int64) int {
		t.Helper()
		next.apply(at+1, entry(now, func(e *EntryBuilder) { e.AddSweep(1000) }))
		list, _, err := next.m.DeadLetters(1, nil, nil, 100)
		if err != nil {
			t.Fatal(err)
		}
		return len(list)
	}
	now := int64(begin + 5*hour/2)
	if o, next := overdue(now, 0); o.Packets != 6 || o.Packets != dead(next, now) || o.RetentionMs != 2*hour {
		t.Errorf("after more than the retention: %+v", o)
	}
	if o, next := overdue(now, 30*day); o.Packets != 0 || dead(next, now) != 0 || o.RetentionMs != 30*day {
		t.Errorf("kept for longer: %+v", o)
	}
	if o, _ := overdue(begin+hour, 0); o.Packets != 0 || o.Dead != 0 {
		t.Errorf("in time: %+v", o)
	}
	apply(now, func(e *EntryBuilder) { e.AddSweep(1000) }) // makes dead letters of them
	if o, _ := overdue(now+5*hour, 0); o.Dead != 6 || o.Packets != 2 {
		t.Errorf("dead letters past their own retention: %+v", o)
	}
	if o, _ := overdue(now+5*hour, 30*day); o.Dead != 0 {
		t.Errorf("dead letters kept for longer: %+v", o)
	}
}
