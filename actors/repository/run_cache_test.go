package repository

import "testing"

// An incomplete run cache has unread packets after it, which a new run must not overtake.
func TestWindowTakesRunsOnlyWhileOpen(t *testing.T) {
	w := runCache{from: 1, complete: true}
	join := func(seq Seq) { w.addPublished(run{packets: []runPacket{{seq: seq}}}) }
	for seq := range Seq(maxCachedPackets + 2) {
		join(seq + 1)
	}
	equal(t, "open when full", w.complete, false)
	equal(t, "runs when full", len(w.runs), maxCachedPackets)
	equal(t, "end when full", w.to, maxCachedPackets)
	w.trim(maxCachedPackets - 1)
	join(maxCachedPackets + 3)
	equal(t, "runs when closed with room", len(w.runs), 1)
	equal(t, "end when closed with room", w.to, maxCachedPackets)
}

func TestLongBacklogIsCachedOnlyInPart(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, func(g *GroupConfig) { g.MaxBatch = 1000 }))
	for range 60 {
		c.publishRun("a", 10)
	}
	cached := func() int { return c.first().cached("a").lanes[0].lane.runCaches[RankNormal].packets }
	x := c.mustGrant(1, "a", 1)
	equal(t, "cached after one scan", cached(), 70)
	c.settle(Settle{Group: 1, Repo: []byte("a"), Token: x.Token, Kind: SettleRelease})
	x = c.mustGrant(1, "a", 1000)
	equal(t, "granted, last, cached", answer(len(x.Packets), x.Packets[len(x.Packets)-1].Seq, cached()), answer(600, Seq(600), 280))
	c.settle(Settle{Group: 1, Repo: []byte("a"), Token: x.Token, Through: 200})
	equal(t, "cached after a settlement", cached(), 80)
	checkCacheCosts(t, c.first())
	c.do(dropOf(1))
	c.removeAll(1000)
	equal(t, "lanes of the deleted group", len(c.first().cached("a").lanes), 0)
	checkCacheCosts(t, c.first())
}

func TestWorkerThatKeepsUpCausesNoReads(t *testing.T) {
	c := newCluster(t)
	c.do(together(settings(nil, nil), backfillOf(1, 1)))
	state := c.replicas[0].state
	state.gets, state.scans = 0, 0
	for range 3 {
		c.publishRun("a", 2)
		x := c.mustGrant(1, "a", 9)
		c.publishRun("a", 2)
		c.settle(Settle{Group: 1, Repo: []byte("a"), Token: x.Token, Through: x.Packets[len(x.Packets)-1].Seq})
	}
	equal(t, "reads", state.gets+state.scans, 0)
}
