package repository

import "testing"

// The token is the entry's index, so a second lease from the same entry would accept the first one's settlements.
func TestLaneIsGrantedOncePerEntry(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.publish("a", 2)
	res := c.do(func(e *EntryBuilder) {
		grantOf(1, "a", 1)(e)
		e.AddSettle(&Settle{Group: 1, Repo: []byte("a"), Token: Token(c.index() + 1), Through: 1})
		grantOf(1, "a", 1)(e)
	})
	equal(t, "grants", []Code{res.Grants[0].Code, res.Grants[1].Code}, []Code{OK, NotReady})
	equal(t, "in the next entry", c.mustGrant(1, "a", 1).Packets[0].Seq, 2)
}
