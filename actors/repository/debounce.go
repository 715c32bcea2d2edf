package repository

import (
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// noteWait records the successor v in l.LongestWait, unless another successor has waited longer.
func (m *Machine) noteWait(l *state.Lane, v *record.Valued) {
	if longest := &l.LongestWait[v.Priority]; m.state.LevelCombined() && (longest.Seq == 0 || v.SinceMs <= longest.SinceMs) {
		*longest = record.Wait{Seq: v.Seq, SinceMs: v.SinceMs}
	}
}

// pickNewest sets Replaces for each packet in m.picked, and truncates the list before the first debounced
// packet. If the head is debounced, readyMs is the time at which its debounce ends.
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
