package repository

import "testing"

// A closed window has unread packets behind it, which a new run must not overtake.
func TestWindowTakesRunsOnlyWhileOpen(t *testing.T) {
	w := window{from: 1, open: true}
	join := func(seq Seq) { w.join(run{items: []runItem{{seq: seq}}}) }
	for seq := range Seq(windowItems + 2) {
		join(seq + 1)
	}
	equal(t, "open when full", w.open, false)
	equal(t, "runs when full", len(w.runs), windowItems)
	equal(t, "end when full", w.to, windowItems)
	w.trim(windowItems - 1)
	join(windowItems + 3)
	equal(t, "runs when closed with room", len(w.runs), 1)
	equal(t, "end when closed with room", w.to, windowItems)
}
