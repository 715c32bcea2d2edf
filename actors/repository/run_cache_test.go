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
