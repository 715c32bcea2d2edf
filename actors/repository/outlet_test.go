package repository

import (
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
)

// leaseOutletRecords returns the golden records of a lease's outlet.
func leaseOutletRecords() []goldenRecord {
	l := record.Lane{Cursors: [Priorities]Seq{4, 5, 6}, Token: 500, LeasePriority: PriorityNormal, LeaseLast: 9, LeaseMs: 30000, Session: "ci-7"}
	l.LeaseOutlet = 300
	return []goldenRecord{
		{"value/lane-outlet", l.Append(nil)},
		{"entry/grant-outlet", entry(1, grantWithOutlet)},
		{"entry/clear-outlet", entry(1, func(e *EntryBuilder) { e.AddClearOutlet(3, []byte("a"), 500) })},
	}
}

func grantWithOutlet(e *EntryBuilder) {
	e.AddGrant(&Grant{Group: 1, Repo: []byte("a"), Session: []byte("ci-7"), MaxPackets: 1, MaxBytes: 1 << 20, Outlet: 300})
}

func TestLeaseKeepsItsOutletUntilItIsCleared(t *testing.T) {
	c := newClusterAt(t, feature.Newest, func(*GroupConfig) {})
	c.publish("a", 1)
	granted := c.do(grantWithOutlet).Grants[0]
	afterClearing := func(token Token) uint32 {
		c.do(func(e *EntryBuilder) { e.AddClearOutlet(1, []byte("a"), token) })
		c.replicas[0].restart()
		return testkit.Must(c.first().LeaseOutlet(1, []byte("a")))
	}
	testkit.Equal(t, "after the command for another lease", afterClearing(granted.Token+1), 300)
	testkit.Equal(t, "after the command", afterClearing(granted.Token), 0)
}
