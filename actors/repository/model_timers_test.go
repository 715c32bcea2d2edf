package repository

import (
	"cmp"
	"slices"
	"strings"
)

// This file has the timers of effectsModel.

func (m *effectsModel) anyTimer() *PublishPacket {
	p := asTimer(packet(m.unique()), []string{"", "t0", "t0", "t1"}[m.rng.IntN(4)], []int64{0, 0, 1, 50, second}[m.rng.IntN(5)])
	if p.Timer.InMs == 0 {
		p.Timer.AtMs = m.now + int64(m.rng.IntN(3)-1)
	}
	return p
}

// setTimer replaces a timer. asking is the lane whose handler does that, or nil.
func (m *effectsModel) setTimer(r *effectsRepo, p *PublishPacket, asking *effectsLane) {
	name, atMs := cmp.Or(string(p.Timer.Name), "~"+string(p.Raw)), max(p.Timer.AtMs, m.now)
	if p.Timer.InMs != 0 {
		atMs = m.now + p.Timer.InMs + 1
	}
	m.cancelTimer(r, name, asking)
	r.timers[name] = effectsTimer{content: string(p.Raw), atMs: atMs}
}

// cancelTimer reports whether it has removed a pending timer, or a packet that no group has started.
func (m *effectsModel) cancelTimer(r *effectsRepo, name string, asking *effectsLane) bool {
	t, found := r.timers[name]
	if delete(r.timers, name); t.fired == 0 {
		return found
	}
	started, removed := false, false
	for g := range r.lanes {
		started = started || r.lanes[g].hasStarted(t.fired)
	}
	for g := range r.lanes {
		if l := &r.lanes[g]; slices.Contains(l.waiting, t.fired) && !l.covers(t.fired) {
			if m.count("kept for a slower group", started && l != asking); !started || l == asking {
				removed = true
				l.end(t.fired)
			}
		}
	}
	m.count("withdrawn", removed && !started)
	m.count("withdrawn from one group", removed && started)
	return removed && !started
}

func (m *effectsModel) cancelStep(r *effectsRepo, name string) effectsStep {
	return func(want *effectsResults) func(*EntryBuilder) {
		want.Changes = append(want.Changes, ChangeOutcome{Existed: m.cancelTimer(r, name, nil)})
		return cancelTimerOf(r.name, name)
	}
}

// modelName returns the key of a timer in effectsRepo.timers.
func modelName(t *PendingTimer) string {
	if t.Name[0] == '~' {
		return "~" + string(t.Packet.Raw)
	}
	return string(t.Name)
}

func (m *effectsModel) fireStep(r *effectsRepo, x PendingTimer) effectsStep {
	return func(want *effectsResults) func(*EntryBuilder) {
		name := modelName(&x)
		t := r.timers[name]
		if t.content != string(x.Packet.Raw) || t.fired != 0 || t.atMs > m.now {
			m.count("fire ignored", true)
			return fireOf(x)
		}
		m.count("fired", true)
		t.fired, want.Fired = r.accept(t.content), want.Fired+1
		r.timers[name], r.alone[t.fired] = t, !strings.HasPrefix(name, "~")
		return fireOf(x)
	}
}
