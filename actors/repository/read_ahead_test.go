package repository

import (
	"fmt"
	"testing"
)

// Records that were read ahead are not read again, neither by the leader's queries nor by the
// grants.
func TestReadAhead(t *testing.T) {
	const lanes = 20
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.do(func(e *EntryBuilder) { e.AddBackfill(1, 1) })
	for i := range lanes {
		c.publish(fmt.Sprintf("acme/%d", i), 3)
	}
	x := c.replicas[0]
	x.restart()
	x.loadFilters()
	list := c.runnable(1)
	if len(list) != lanes {
		t.Fatalf("%d lanes are runnable, want %d", len(list), lanes)
	}
	x.m.ReadAhead(1, list)
	x.state.gets, x.state.scans = 0, 0
	for _, l := range list {
		if info := c.lane(1, l.Repo); !info.Waiting {
			t.Fatalf("lane %q: %+v", l.Repo, info)
		}
		if res := c.mustGrant(1, l.Repo, 10); len(res.Packets) != 3 {
			t.Fatalf("grant of %q: %+v", l.Repo, res)
		}
	}
	if x.state.gets != 0 || x.state.scans != 0 {
		t.Errorf("%d gets and %d scans after all was read", x.state.gets, x.state.scans)
	}
}
