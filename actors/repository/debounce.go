package repository

import (
	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// noteWait tracks which of the lane's superseding packets has waited longest, so that the debounce cannot delay that packet forever.
func (m *Machine) noteWait(l *state.Lane, v *record.Valued) {
	if longest := &l.LongestWait[v.Priority]; !m.state.Replays(legacy.EndlessDebounce) && (longest.Seq == 0 || v.SinceMs <= longest.SinceMs) {
		*longest = record.Wait{Seq: v.Seq, SinceMs: v.SinceMs}
	}
}

// pickNewest truncates m.picked at the first packet that is still debounced. For each remaining packet, it notes the packets that it
// replaces. If the very first packet is debounced, readyMs is the end of its debounce.
func (m *Machine) pickNewest(g *state.Group, r *state.Repo, l *state.Lane, priority Priority) (readyMs int64, err error) {
	for i := range m.picked {
		x := &m.picked[i]
		untilMs, err := m.state.DebouncedUntil(g, r, l, priority, x.Seq, x.AcceptedMs)
		if err != nil || untilMs > m.state.LogTimeMs {
			m.picked = m.picked[:i]
			return untilMs, err
		}
		if x.Replaces, err = m.state.ReplacedBy(g, r, l, priority, x.Seq); err != nil {
			return 0, err
		}
	}
	return 0, nil
}
