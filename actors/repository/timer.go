package repository

import (
	"bytes"
	"fmt"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/enum"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// A timer is published like any packet: by a sender, by a settlement or as a send. It passes the checks for duplicates, and is then stored
// with its payload under its name, instead of getting a sequence. Once it is due, the leader copies it into a fire command (package due).
// That command deletes the timer and publishes the packet, or does nothing if the timer has been replaced or cancelled meanwhile.
//
// A handler that cancels or replaces a timer must not get its packet, even if the timer has fired. Two rules ensure that:
//
//   - A named timer remembers its packet's sequence, so that the packet can be withdrawn. If the packet stays in some group because
//     another has started it, the next timer of that name remembers it too.
//   - That packet is never leased behind another. Otherwise the worker would have it already when it handles the earlier packet.

// fireCheckMs is how often the record of a fired timer is checked for deletion.
const fireCheckMs = 10 * minute

// startsNextLease reports whether a packet cannot join the lane's next or open lease. first is true if no packet was picked before it.
func startsNextLease(l *state.Lane, p *record.RunPacket, first bool) bool {
	return p.Flags&record.PacketStartsLease != 0 && (!first || l.Token != 0)
}

// nextDue returns a new place in an index by time. Places with the same time keep the order in which they were made.
func (m *Machine) nextDue(atMs int64) record.Due {
	m.dueNumber++
	return record.Due{AtMs: atMs, Index: m.index, Number: m.dueNumber}
}

// setTimer stores a packet that has passed all checks as a timer. Its receipt has the sequence 0. The last argument is the previous
// record of its id, or zero.
func (b *repoPublish) setTimer(p *commandPacket, known *record.ID) (PublishResult, error) {
	m, r := b.m, b.r
	if m.state.Replays(legacy.NoState) {
		return PublishResult{Code: Void}, nil
	}
	atMs := max(p.timer.AtMs, m.state.LogTimeMs)
	if p.timer.InMs != 0 {
		atMs = m.state.LogTimeMs + p.timer.InMs + 1 // log time is rounded down
	}
	t := record.Timer{
		Due: m.nextDue(atMs), Priority: Priority(p.flags & record.PacketPriorityMask), RawCRC: p.rawCRC, ContentCRC: p.contentCRC,
		TTLMs: p.ttlMs, ID: p.id, Payload: p.payload,
	}
	res, err := b.storeTimer(p, &t)
	if res.Code == OK && err == nil && len(p.id) > 0 {
		err = m.rememberPacketID(r, p, 0, known)
	}
	if p.flags&record.PacketHasPosition != 0 && res.Code != Conflict {
		m.advancePosition(r, p, &b.producer, 0)
	}
	return res, err
}

// storeTimer stores a timer. One without a name is named after its id, so that the id is known for as long as the timer is pending.
func (b *repoPublish) storeTimer(p *commandPacket, t *record.Timer) (PublishResult, error) {
	m, name := b.m, p.timer.Name
	if len(name) == 0 && len(t.ID) > 0 {
		first, found, err := m.state.FindTimerWithID(b.r.ID, t.ID)
		if err != nil {
			return PublishResult{}, err
		}
		if !found {
			name = []byte(wire.TimerNameForID(string(t.ID)))
		} else if res, err := b.checkConflict(p, PublishResult{Code: Duplicate, ContentDiffers: p.differsFrom(&first)}); res.Code != OK || err != nil {
			return res, err
		}
	}
	if len(name) == 0 {
		name = fmt.Appendf(nil, "%s%[1]s%d.%d", wire.UnnamedTimerPrefix, t.Index, t.Number)
	}
	old, err := m.replaceTimer(b.ns, b.r.ID, name, t)
	if len(old.Packets()) > 0 {
		b.replaced = append(b.replaced, replacedTimer{name, old})
	}
	return PublishResult{Code: OK}, err
}

// replacedTimer is the former record of a timer that has packets to withdraw.
type replacedTimer struct {
	name []byte
	record.Timer
}

// checkRoomForTimer refuses a sender's timer if the repository's timers are full, or if fired timers have filled its backlog twice.
// A timer that only replaces another always has room.
func (b *repoPublish) checkRoomForTimer(p *commandPacket) (Code, error) {
	st := &b.m.state
	if b.by != bySender || !st.Has(feature.TimerLimits) {
		return OK, nil
	}
	if !b.isSend(p) && b.ns.IsBacklogFullForWorkers(b.r.RetainedPackets(), b.r.Bytes) {
		if fits, err := b.makeRoom(p.size); !fits || err != nil {
			return BacklogFull, err
		}
	}
	if full, err := st.TimersAreFull(b.ns, b.r.ID, b.isSend(p)); !full || err != nil {
		return OK, err
	}
	var old record.Timer
	if _, err := st.GetRecord(st.Keys.Timer(b.r.ID, p.timer.Name), old.Decode); len(old.Payload) >= len(p.payload) || err != nil {
		return OK, err
	}
	return TimersFull, nil
}

// replaceTimer replaces the record of a timer, or deletes it if t is nil. It returns the former record without its slices, or zero.
func (m *Machine) replaceTimer(ns *state.Namespace, repo string, name []byte, t *record.Timer) (old record.Timer, err error) {
	held, err := m.loadHeld(m.state.Keys.Timer(repo, name), old.Decode)
	if old.ID, old.Payload = nil, nil; err == nil && (held != 0 || t != nil) {
		err = m.writeTimer(ns, repo, name, &old, held, t)
	}
	return old, err
}

// writeTimer is replaceTimer for a caller that has loaded the former record and its held bytes.
func (m *Machine) writeTimer(ns *state.Namespace, repo string, name []byte, old *record.Timer, held uint64, t *record.Timer) error {
	var change record.SendTotals
	if held != 0 && old.Fired == 0 {
		m.eff.delete(m.state.Keys.Pending(record.TableTimerDue, old.Due, repo, name))
		if m.state.KeyEras.Covers(old.Index) { // the first era begins with feature.TimerLimits
			change.Packets, change.Bytes = removed, -held
		}
	}
	var value []byte
	if t != nil {
		m.vbuf = t.Append(m.vbuf[:0])
		value = m.vbuf
	}
	held += m.replaceHeld(ns, m.state.Keys.Timer(repo, name), value, held)
	if t != nil && t.Fired == 0 {
		m.eff.setNew(m.state.Keys.Pending(record.TableTimerDue, t.Due, repo, name), nil)
		m.eff.Results.TimerSet = true
		if m.state.KeyEras.Covers(t.Index) {
			change.Packets, change.Bytes = change.Packets+1, change.Bytes+held
		}
	}
	return m.countTimers(ns, repo, change)
}

// countTimers adds to the totals of a repository's pending timers. A negative change wraps around.
func (m *Machine) countTimers(ns *state.Namespace, repo string, change record.SendTotals) error {
	if change == (record.SendTotals{}) {
		return nil
	}
	x, err := m.state.LoadTimerTotals(repo)
	existed := x.Packets > 0
	for _, sum := range [...]*record.SendTotals{&x, &ns.Usage.Timers} {
		sum.Packets, sum.Bytes = sum.Packets+change.Packets, sum.Bytes+change.Bytes
	}
	m.touchNamespace(ns)
	if x.Packets == 0 {
		m.eff.delete(m.state.Keys.TimerTotals(repo))
		return err
	}
	if ns.IsNearBacklog(x) {
		m.state.NoteNearLimit(state.NearLimit{Table: record.TableTimer, Repo: repo})
	}
	m.vbuf = x.Append(m.vbuf[:0])
	m.eff.setOrInsert(existed, m.state.Keys.TimerTotals(repo), m.vbuf)
	return err
}

// AddFire adds a command that publishes a timer of View.DueTimers, if it is still pending and due.
func (e *EntryBuilder) AddFire(t *PendingTimer) {
	e.beginCommand(cmdFire)
	e.b = record.AppendBytes(t.Due.Append(e.b), t.Name)
	e.BeginRepo(t.Repo)
	e.AddPacket(&t.Packet)
	e.EndRepo()
	e.endCommand()
}

func (m *Machine) applyFire(body []byte, off int) error {
	d := decode.New(body)
	due, name := record.ReadDue(&d), d.Bytes() // the rest is a publish body with one packet
	at := d.Offset()
	repo := string(d.Bytes())
	if d.Err() != nil {
		return fmt.Errorf("decode timer: %w", d.Err())
	}
	var t record.Timer
	held, err := m.loadHeld(m.state.Keys.Timer(repo, name), t.Decode)
	if err != nil || held == 0 || t.Due != due || t.Fired != 0 || due.AtMs > m.state.LogTimeMs {
		return err
	}
	by := byNamedTimer
	if bytes.HasPrefix(name, []byte(wire.UnnamedTimerPrefix)) {
		by = byTimer
	}
	res, err := m.publishOne(body[at:], off+at, by)
	if err != nil {
		return err
	}
	var fired *record.Timer
	if res.Code == OK && by == byNamedTimer {
		fired = &record.Timer{Due: due, Fired: res.Seq, Earlier: t.Earlier}
		m.eff.set(m.state.Keys.Expiry(m.state.LogTimeMs+fireCheckMs, 0, repo, res.Seq), name)
	}
	m.eff.Results.Fired += enum.Bit[int](res.Code == OK)
	return m.writeTimer(m.state.FindNamespace(namespace.Of(repo)), repo, name, &t, held, fired)
}

// expireFired deletes the record of a fired timer whose packets no longer wait. Otherwise it returns the time of the next check.
func (m *Machine) expireFired(repo, name []byte, seq Seq) (againMs int64, err error) {
	var t record.Timer
	ns := m.state.Namespace(namespace.Of(repo))
	if _, err := m.state.GetRecord(m.state.Keys.Timer(string(repo), name), t.Decode); t.Fired != seq || ns == nil || err != nil {
		return 0, err
	}
	r, err := m.state.LoadRepo(repo)
	if err != nil {
		return 0, err
	}
	for _, seq := range t.Packets() {
		if waits, err := (&state.WaitCheck{State: &m.state, R: r}).Waits(seq); waits || err != nil {
			return m.state.LogTimeMs + fireCheckMs, err
		}
	}
	_, err = m.replaceTimer(ns, r.ID, name, nil)
	return 0, err
}
