package repository

import (
	"cmp"

	"github.com/waystation/waystation/actors/repository/internal/record"
)

// A successor waits at the end of its lane. If packets arrive steadily, it might never become the head, because
// debounced packets with other values are ahead of it. So from LevelCombined on, when a successor has waited for
// DebounceMaxMs, the debounce of all packets ahead of it ends too.
//
// To avoid an index, a lane records only the successor that has waited longest. When this packet leaves the lane, the next packet
// that supersedes another is recorded instead. If no more packets arrive, the normal debounce ends each successor's wait.

// debouncedUntil returns the log time at which a packet's debounce ends, or 0 if the packet is not debounced.
func (m *View) debouncedUntil(g *group, r *repo, l *lane, priority Priority, seq Seq, acceptedMs int64) (int64, error) {
	if g.Cfg.DebounceMs == 0 {
		return 0, nil
	}
	v, err := m.loadValued(g, r, l, priority, seq)
	if v == nil || !v.HasValue() {
		return 0, err
	}
	if longest := l.LongestWait[priority]; longest.Seq > seq {
		v.SinceMs = min(v.SinceMs, longest.SinceMs)
	}
	untilMs := g.Cfg.DebouncedUntil(acceptedMs, v)
	if ttlMs := int64(cmp.Or(v.TTLMs, g.Cfg.TimeToLiveMs)); ttlMs > 0 && untilMs >= acceptedMs+ttlMs && m.levelCombined() {
		return acceptedMs + ttlMs/2, nil // otherwise the packet would expire without a delivery
	}
	return untilMs, nil
}

// noteWait records the successor v in l.LongestWait, unless another successor has waited longer.
func (m *Machine) noteWait(l *lane, v *record.Valued) {
	if longest := &l.LongestWait[v.Priority]; m.levelCombined() && (longest.Seq == 0 || v.SinceMs <= longest.SinceMs) {
		*longest = record.Wait{Seq: v.Seq, SinceMs: v.SinceMs}
	}
}

// pickNewest sets Replaces for each packet in m.picked, and truncates the list before the first debounced
// packet. If the head is debounced, readyMs is the time at which its debounce ends.
func (m *Machine) pickNewest(g *group, r *repo, l *lane, priority Priority) (readyMs int64, err error) {
	for i := range m.picked {
		x := &m.picked[i]
		untilMs, err := m.debouncedUntil(g, r, l, priority, x.Seq, x.AcceptedMs)
		if err != nil || untilMs > m.logTimeMs {
			m.picked = m.picked[:i]
			return untilMs, err
		}
		if x.Replaces, err = m.replacedBy(g, r, l, priority, x.Seq); err != nil {
			return 0, err
		}
	}
	return 0, nil
}
