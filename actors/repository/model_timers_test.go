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

// setTimer replaces a timer. The last arguments are the packets whose settlement does that.
func (m *effectsModel) setTimer(r *effectsRepo, p *PublishPacket, settled ...Seq) {
	name, atMs := cmp.Or(string(p.Timer.Name), "~"+string(p.Raw)), max(p.Timer.AtMs, m.now)
	if p.Timer.InMs != 0 {
		atMs = m.now + p.Timer.InMs + 1
	}
	m.cancelTimer(r, name, settled...)
	r.timers[name] = effectsTimer{content: string(p.Raw), atMs: atMs}
}

// cancelTimer reports whether it has removed a pending timer, or a packet that no lease covers.
func (m *effectsModel) cancelTimer(r *effectsRepo, name string, settled ...Seq) bool {
	t, found := r.timers[name]
	if delete(r.timers, name); t.fired == 0 || slices.Contains(settled, t.fired) {
		m.count("own timer set again", t.fired != 0)
		return found
	}
	started, removed := false, false
	for g := range r.lanes {
		if l := &r.lanes[g]; l.covers(t.fired) {
			started = true
		} else if slices.Contains(l.waiting, t.fired) {
			removed = true
			l.end(t.fired)
		}
	}
	m.count("withdrawn", removed && !started)
	m.count("withdrawn from one group", removed && started)
	return removed && !started
}

func (m *effectsModel) cancelStep(r *effectsRepo, name string) effectsStep {
	return func(want *effectsResults) func(*EntryBuilder) {
		want.Changes = append(want.Changes, ChangeOutcome{Existed: m.cancelTimer(r, name)})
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
