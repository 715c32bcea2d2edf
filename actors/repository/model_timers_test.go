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
	r.timers[name] = effectsTimer{content: string(p.Raw), atMs: atMs, earlier: r.timers[name].packets()}
}

// sendTimer sets a timer as a sender, whose timers are limited like a backlog.
func (m *effectsModel) sendTimer(r *effectsRepo) {
	p, pending := m.anyTimer(), 0
	for _, t := range r.timers {
		if t.fired == 0 {
			pending++
		}
	}
	old := r.timers[string(p.Timer.Name)]
	full := pending >= effectsBacklog && (old.fired != 0 || len(old.content) < len(p.Raw))
	code := r.part.publishOne(r.name, p).Code
	if code != BacklogFull {
		m.count("timers full", full)
		m.equal(r.part, "the timers are full", code == TimersFull, full)
	}
	if code == OK {
		m.setTimer(r, p, nil)
	}
}

func (t effectsTimer) packets() []Seq {
	if t.fired == 0 {
		return t.earlier
	}
	return append(slices.Clip(t.earlier), t.fired)
}

// cancelTimer reports whether it has removed a pending timer, or a packet that no group has started.
func (m *effectsModel) cancelTimer(r *effectsRepo, name string, asking *effectsLane) bool {
	t, found := r.timers[name]
	cancelled := found && t.fired == 0
	var kept []Seq
	for _, seq := range t.packets() {
		waited := asking != nil && slices.Contains(asking.waiting, seq)
		cancelled = m.withdraw(r, seq, asking) || cancelled
		m.count("earlier packet withdrawn", seq != t.fired && waited && !slices.Contains(asking.waiting, seq))
		if slices.ContainsFunc(r.lanes[:], func(l effectsLane) bool { return slices.Contains(l.waiting, seq) && !l.covers(seq) }) {
			kept = append(kept, seq)
		}
	}
	if delete(r.timers, name); len(kept) > 0 {
		kept = kept[max(len(kept)-maxEarlierFirings, 0):]
		r.timers[name] = effectsTimer{earlier: kept[:len(kept)-1], fired: kept[len(kept)-1]}
	}
	return cancelled
}

// withdraw reports whether it has removed the packet of a fired timer from all groups.
func (m *effectsModel) withdraw(r *effectsRepo, seq Seq, asking *effectsLane) bool {
	started, removed := false, false
	for g := range r.lanes {
		started = started || r.lanes[g].hasStarted(seq)
	}
	for g := range r.lanes {
		if l := &r.lanes[g]; slices.Contains(l.waiting, seq) && !l.covers(seq) {
			if m.count("kept for a slower group", started && l != asking); !started || l == asking {
				removed = true
				l.end(seq)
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
