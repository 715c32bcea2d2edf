package repository

import (
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// The packets of a FIFO queue of SQS return one by one. The leader logs the time of each packet (Renewal.Times), and ends the lease when
// the time of its first unsettled packet has passed. A packet with a later time is then "hidden":
//
//   - No grant includes it, or a later packet of its priority, before its time.
//   - Until then, the token of the ended lease can renew it, or settle it as done.
//
// So a lane still has one lease, and a hidden packet needs nothing in the leader's memory.

// PacketLength is the time that is left to one packet, from the entry's log time on.
type PacketLength struct {
	Seq Seq
	Ms  uint32
}

// hiddenMarginMs is added to a packet's time. The promise was made on the leader's clock, and log time can lag or lead that clock by
// a fraction of a second, for example after a pause.
const hiddenMarginMs = 1000

// hiddenUntil returns the log time until which a packet with that much time left is hidden.
func (m *Machine) hiddenUntil(leftMs uint32) int64 {
	if leftMs == 0 {
		return m.state.LogTimeMs
	}
	return m.state.LogTimeMs + int64(leftMs) + hiddenMarginMs
}

// storeTimes replaces the times of the open lease's packets.
func (m *Machine) storeTimes(l *state.Lane, lengths []PacketLength) {
	now := m.state.LogTimeMs
	list := l.Times.Keep(func(t record.PacketTime) bool { return t.Token != l.Token && t.UntilMs > now })
	for _, x := range lengths {
		list = append(list, record.PacketTime{Seq: x.Seq, Token: l.Token, UntilMs: m.hiddenUntil(x.Ms)})
	}
	l.Times = record.NewPacketTimes(list)
}

// keepHidden is called when the lane's lease ends. Only an expiry hides packets: any other end returns them all.
func (m *Machine) keepHidden(l *state.Lane, how SettleKind) {
	l.Times = record.NewPacketTimes(l.Times.Keep(func(t record.PacketTime) bool {
		unsettled := t.Seq > l.Cursors[l.LeasePriority] && !l.DoneAhead.Has(t.Token, t.Seq)
		return t.UntilMs > m.state.LogTimeMs && (t.Token != l.Token || how == SettleExpire && unsettled)
	}))
}

// stopAtHidden removes the first hidden packet and all later ones from m.picked. If no packet is left, it returns the
// hidden packet's time.
func (m *Machine) stopAtHidden(l *state.Lane) (readyMs int64) {
	at := slices.IndexFunc(m.picked, func(p GrantedPacket) bool { return l.Times.Of(p.Seq).UntilMs > m.state.LogTimeMs })
	if at == 0 {
		readyMs = l.Times.Of(m.picked[0].Seq).UntilMs
	}
	if at >= 0 {
		m.picked = m.picked[:at]
	}
	return readyMs
}

// findHidden returns a packet if it is hidden for the holder of the token. Otherwise the result's sequence is 0.
func (m *Machine) findHidden(g *state.Group, r *state.Repo, l *state.Lane, token Token, seq Seq) (record.Packet, Priority, error) {
	if t := l.Times.Of(seq); t.Token != token || t.UntilMs <= m.state.LogTimeMs {
		return record.Packet{}, 0, nil
	}
	p, priority, err := m.state.FindWaiting(g, r, l, seq)
	if waits, _ := m.state.AfterMarks(g, r, l, priority, &p, true); !waits {
		return record.Packet{}, 0, err
	}
	return p, priority, err
}

// moveTime gives a hidden packet another time. A time that has passed is dropped.
func (m *Machine) moveTime(g *state.Group, r *state.Repo, l *state.Lane, x record.PacketTime) {
	list := l.Times.Keep(func(t record.PacketTime) bool { return t.Seq != x.Seq })
	if x.UntilMs > m.state.LogTimeMs {
		list = append(list, x)
	}
	l.Times, l.Dirty = record.NewPacketTimes(list), true
	m.touchLane(g, r, l)
}

// renewHidden answers Leased if the lease is still open, because the leader then has the packet's time.
func (m *Machine) renewHidden(g *state.Group, x *Renewal) (Code, error) {
	if !g.TakesRepo(string(x.Repo)) {
		return Stale, nil
	}
	r, l, err := m.state.LoadRepoLane(g, x.Repo)
	if err != nil || l.Token != 0 && l.Token == x.Token {
		return Leased, err
	}
	p, _, err := m.findHidden(g, r, l, x.Token, x.Hidden)
	if err != nil || p.Info.Seq == 0 {
		return Stale, err
	}
	m.moveTime(g, r, l, record.PacketTime{Seq: x.Hidden, Token: x.Token, UntilMs: m.hiddenUntil(x.LeaseMs)})
	return OK, nil
}

// settleHidden decides a late settlement in a lane that may have hidden packets.
func (m *Machine) settleHidden(g *state.Group, r *state.Repo, l *state.Lane, s *Settle) (Code, error) {
	p, priority, err := m.findHidden(g, r, l, s.Token, s.Ahead[0])
	if err != nil || p.Info.Seq == 0 {
		return Stale, err
	}
	m.moveTime(g, r, l, record.PacketTime{Seq: p.Info.Seq})
	return OK, m.takeDone(g, r, l, priority, []record.Packet{p}, s)
}
