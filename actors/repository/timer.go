package repository

import (
	"bytes"
	"fmt"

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
//   - A named timer remembers its packet's sequence, so that the packet can be withdrawn.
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
	if !m.state.Has(feature.Timers) {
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
	if old.Fired != 0 {
		b.replaced = append(b.replaced, old.Fired)
	}
	return PublishResult{Code: OK}, err
}

// replaceTimer replaces the record of a timer, or deletes it if t is nil. It returns the former record without its slices, or zero.
func (m *Machine) replaceTimer(ns *state.Namespace, repo string, name []byte, t *record.Timer) (old record.Timer, err error) {
	held, err := m.loadHeld(m.state.Keys.Timer(repo, name), old.Decode)
	if old.ID, old.Payload = nil, nil; err == nil && (held != 0 || t != nil) {
		m.writeTimer(ns, repo, name, &old, held, t)
	}
	return old, err
}

// writeTimer is replaceTimer for a caller that has loaded the former record and its held bytes.
func (m *Machine) writeTimer(ns *state.Namespace, repo string, name []byte, old *record.Timer, held uint64, t *record.Timer) {
	if held != 0 && old.Fired == 0 {
		m.eff.delete(m.state.Keys.Pending(record.TableTimerDue, old.Due, repo, name))
	}
	var value []byte
	if t != nil {
		m.vbuf = t.Append(m.vbuf[:0])
		value = m.vbuf
	}
	m.replaceHeld(ns, m.state.Keys.Timer(repo, name), value, held)
	if t != nil && t.Fired == 0 {
		m.eff.setNew(m.state.Keys.Pending(record.TableTimerDue, t.Due, repo, name), nil)
		m.eff.Results.TimerSet = true
	}
}

// AddFire adds a command that publishes a timer of View.DueTimers, if it is still pending and due. It requires feature.Timers.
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
		fired = &record.Timer{Due: due, Fired: res.Seq}
		m.eff.set(m.state.Keys.Expiry(m.state.LogTimeMs+fireCheckMs, 0, repo, res.Seq), name)
	}
	m.eff.Results.Fired += enum.Bit[int](res.Code == OK)
	m.writeTimer(m.state.FindNamespace(namespace.Of(repo)), repo, name, &t, held, fired)
	return nil
}

// expireFired deletes the record of a fired timer whose packet no longer waits. Otherwise it returns the time of the next check.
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
	if waits, err := (&state.WaitCheck{State: &m.state, R: r}).Waits(seq); waits || err != nil {
		return m.state.LogTimeMs + fireCheckMs, err
	}
	_, err = m.replaceTimer(ns, r.ID, name, nil)
	return 0, err
}

func (e *EntryBuilder) addCancelTimers(x *SettleResult) {
	e.beginCommand(cmdCancelTimers)
	e.b = record.AppendUvarints(e.b, x.Seq)
	for _, name := range x.CancelTimers {
		e.b = record.AppendBytes(e.b, name)
	}
	e.endCommand()
}

func (m *Machine) applyCancelTimers(d *decode.Decoder) error {
	for d.More() {
		name := d.Bytes()
		if d.Err() != nil {
			return fmt.Errorf("decode cancelled timers: %w", d.Err())
		}
		if _, err := m.cancelTimer(m.settledIn.Namespace, m.settledRepo, name, m.settledIn); err != nil {
			return err
		}
	}
	return nil
}

// TimerCancel is a sender's request to cancel a timer.
type TimerCancel struct {
	Repo, Name []byte
	// Erase makes each replica remove the payloads of cancelled and replaced timers from its disk.
	Erase bool
	Tag   uint64 // identifies the ChangeOutcome, whose code is OK or UnknownNamespace
}

// AddCancelTimer adds a command that cancels a timer. It requires feature.Timers.
func (e *EntryBuilder) AddCancelTimer(x *TimerCancel) {
	e.beginCommand(cmdCancelTimer)
	e.b = record.AppendUvarints(e.b, x.Tag, enum.Bit[uint64](x.Erase))
	e.b, e.erases = record.AppendBytes(record.AppendBytes(e.b, x.Repo), x.Name), e.erases || x.Erase
	e.endCommand()
}

func (m *Machine) applyCancelTimer(body []byte) (err error) {
	d := decode.New(body)
	x := TimerCancel{Tag: d.Uvarint(), Erase: d.Uvarint() != 0, Repo: d.Bytes(), Name: d.Bytes()}
	if d.Err() != nil {
		return fmt.Errorf("decode cancelled timer: %w", d.Err())
	}
	out := ChangeOutcome{Code: UnknownNamespace}
	if ns := m.state.Namespace(namespace.Of(x.Repo)); ns != nil && m.state.Has(feature.Timers) {
		out.Code = OK
		out.Existed, err = m.cancelTimer(ns, x.Repo, x.Name, nil)
	}
	m.finishChange(out, x.Tag, x.Erase)
	return err
}

// cancelTimer reports whether it has removed a pending timer, or the packet of a fired one from all groups.
func (m *Machine) cancelTimer(ns *state.Namespace, repo, name []byte, asking *state.Group) (cancelled bool, err error) {
	old, err := m.replaceTimer(ns, string(repo), name, nil)
	if old.Fired == 0 || err != nil {
		return old.Index != 0, err
	}
	r, err := m.state.LoadRepo(repo)
	if err != nil {
		return false, err
	}
	return m.withdrawFired(r, old.Fired, asking)
}

// withdrawFired cancels the packet of a fired timer in all groups, and reports whether it did so. Once a group has started the packet, it
// is an event that the other groups must see too. It is then withdrawn only from the group whose handler asks for that, which may be nil.
func (m *Machine) withdrawFired(r *state.Repo, seq Seq, asking *state.Group) (all bool, err error) {
	p, priority, err := m.state.FindPublished(r, seq)
	if err != nil || p.Info.Seq == 0 {
		return false, err
	}
	started, waitsInAsking := false, false
	for _, g := range m.state.GroupsOf(r) {
		l, waits, err := m.state.LoadLaneAndWaits(g, r, priority, seq)
		if err != nil {
			return false, err
		}
		if m.hasStarted(l, priority, seq, waits) {
			started = true
		} else if waits && g == asking {
			waitsInAsking = true
		}
	}
	x := withdrawal{m: m, r: r, cmd: &Withdraw{Repo: []byte(r.ID), Seq: seq}}
	if !started {
		err = x.run()
		return x.removed, err
	}
	if waitsInAsking {
		x.cmd.Group = asking.Cfg.ID
		err = x.cancelInGroup(new(WithdrawOutcome))
	}
	return false, err
}

// hasStarted reports whether a packet is in flight in a lane, has failed there, or has ended. A packet that the lane has passed between two
// of its leases counts too, because the lane keeps no record of the difference.
func (m *Machine) hasStarted(l *state.Lane, priority Priority, seq Seq, waits bool) bool {
	if !waits {
		wasLeased := l.Token != 0 || l.Ended[0].Token != 0
		return wasLeased && seq > l.Missed && seq <= max(l.Cursors[priority], l.HandedOut[priority]) || l.LeaseCovers(priority, seq)
	}
	return m.state.IsInFlight(l, priority, seq) || len(l.Heads[priority].ForPacket(seq).Failures) > 0 || l.BlockedSeq == seq
}
