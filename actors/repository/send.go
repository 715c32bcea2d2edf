package repository

import (
	"fmt"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/enum"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// A send is a next packet for another repository, which may lie in another partition. The settlement stores it at its source, in the queue
// for that target. Like a timer, the queue has a place in an index by time, and the leader works on it once it is due (package due).
//
// The leader publishes the queue's packets as an ordinary producer, with positions that are stored in the queue. So the target keeps
// their order and drops resends, also after an election or a split. The command cmdSent then deletes the accepted packets from the queue.
// An empty queue is deleted. The next one starts a higher epoch, which fences the late resends of former leaders.
//
// A source whose waiting sends have reached the limits of a backlog gets no leases, so no settlement is refused and no handler runs in
// vain. Without leases its backlog cannot shrink, so it accepts all incoming sends. Otherwise two full repositories could deadlock.

const (
	// fullSendsRetryMs is how long a lane waits whose repository has too many waiting sends.
	fullSendsRetryMs = 500
	// A refused queue waits for minSendRetryMs. The delay doubles up to maxSendRetryMs.
	minSendRetryMs, maxSendRetryMs = 25, 2000
	// maxSendWindow limits the packets of one try. After a refusal the window starts small again, because each refused packet may cost
	// the target a write to its log.
	maxSendWindow = 256
	// minSendMemoryMs is the least time for which a target recognises a resent send.
	minSendMemoryMs = 7 * day
)

// Send is a packet for another repository of the namespace.
type Send struct {
	Target []byte // stored name
	Packet []byte // an encoded CodePacket without a position
}

func (e *EntryBuilder) addSends(x *SettleResult) {
	e.beginCommand(cmdSend)
	e.b = record.AppendUvarints(e.b, x.Seq)
	for _, s := range x.Sends {
		e.b = record.AppendBytes(record.AppendBytes(e.b, s.Target), s.Packet)
	}
	e.endCommand()
}

func (m *Machine) applySends(settled *settledPackets, d *decode.Decoder) error {
	ns, source := settled.group.Namespace, string(settled.repo)
	var added record.SendTotals
	m.markUsesSends()
	for d.More() {
		target, packet := d.Bytes(), d.Bytes()
		if d.Err() != nil || len(target) == 0 || len(packet) == 0 {
			return fmt.Errorf("decode sends: %w", decode.ErrShort)
		}
		number, err := m.extendSendQueue(source, target)
		if err != nil {
			return err
		}
		added.Packets++
		added.Bytes += m.replaceHeld(ns, m.state.Keys.Send(source, target, number), packet, 0)
	}
	return m.countSends(ns, source, added)
}

// markUsesSends records that the partition is the source or the target of a send. A backup in which no partition has this mark is
// consistent, although each partition was copied at its own moment.
func (m *Machine) markUsesSends() {
	if m.state.UsesSends == 0 {
		m.state.UsesSends = 1
		m.eff.set(m.state.Keys.Meta(record.MetaUsesSends), record.AppendU64(nil, 1))
	}
}

// extendSendQueue returns the number of a queue's next packet.
func (m *Machine) extendSendQueue(source string, target []byte) (number uint64, err error) {
	var q record.SendQueue
	found, err := m.state.GetRecord(m.state.Keys.SendQueue(source, target), q.Decode)
	switch {
	case err != nil:
		return 0, err
	case !found:
		q = record.SendQueue{First: 1, Next: 1, Epoch: m.index, SinceMs: m.state.LogTimeMs, Window: maxSendWindow}
		m.scheduleSends(&q, source, target, 0)
	case q.NewEpochAt == 0 && state.SeqFloor(q.Epoch) != state.SeqFloor(m.index):
		q.NewEpochAt = q.Next
	}
	q.Next++
	m.vbuf = q.Append(m.vbuf[:0])
	m.eff.setOrInsert(found, m.state.Keys.SendQueue(source, target), m.vbuf)
	return q.Next - 1, nil
}

func (m *Machine) scheduleSends(q *record.SendQueue, source string, target []byte, afterMs int64) {
	q.Due, m.eff.Results.SendQueued = m.nextDue(m.state.LogTimeMs+afterMs), true
	m.eff.setNew(m.state.Keys.Pending(record.TableSendDue, q.Due, source, target), nil)
}

// countSends adds to the totals of a source's waiting sends. A negative change wraps around.
func (m *Machine) countSends(ns *state.Namespace, source string, change record.SendTotals) error {
	if change.Packets == 0 {
		return nil
	}
	x, err := m.state.LoadSendTotals(source)
	existed := x.Packets > 0
	x.Packets, x.Bytes, ns.Usage.Sends = x.Packets+change.Packets, x.Bytes+change.Bytes, ns.Usage.Sends+change.Packets
	if x.Packets == 0 {
		m.eff.delete(m.state.Keys.SendQueue(source, nil))
		return err
	}
	if ns.IsNearBacklog(x) {
		m.state.NoteNearLimit(state.NearLimit{Table: record.TableSend, Repo: source})
	}
	m.vbuf = x.Append(m.vbuf[:0])
	m.eff.setOrInsert(existed, m.state.Keys.SendQueue(source, nil), m.vbuf)
	return err
}

// Sent is the outcome of publishing the packets of a DueSends.
type Sent struct {
	// Accepted counts the first packets that the target has: it has accepted them now or earlier, or knows a later epoch.
	Accepted int
	// Refusal says why the following packet has no receipt. It is empty if all have one.
	Refusal string
	// Forgotten is true if a majority has refused the first packet because the target lacks the producer's earlier positions. That happens
	// after a restore, or after the target was full for longer than it remembers a producer.
	Forgotten bool
}

// AddSent adds a command that deletes the accepted packets of a queue, and sets the time of its next try. Apply ignores the command if
// another has done so since the queue was read.
func (e *EntryBuilder) AddSent(q *DueSends, x Sent) {
	var bytes uint64
	for _, n := range q.Held[:x.Accepted] {
		bytes += n
	}
	e.beginCommand(cmdSent)
	e.b = record.AppendBytes(record.AppendBytes(q.Due.Append(e.b), q.Source), q.Target)
	e.b = record.AppendBytes(record.AppendUvarints(e.b, uint64(x.Accepted), bytes, enum.Bit[uint64](x.Forgotten)), x.Refusal)
	e.endCommand()
}

func (m *Machine) applySent(body []byte) error {
	d := decode.New(body)
	due, source, target := record.ReadDue(&d), string(d.Bytes()), d.Bytes()
	accepted, bytes, forgotten, refusal := d.Uvarint(), d.Uvarint(), d.Uvarint() != 0, d.Bytes()
	if d.Err() != nil {
		return fmt.Errorf("decode sent packets: %w", d.Err())
	}
	var q record.SendQueue
	if found, err := m.state.GetRecord(m.state.Keys.SendQueue(source, target), q.Decode); !found || q.Due != due || accepted > q.Next-q.First {
		return err
	}
	ns := m.state.FindNamespace(namespace.Of(source))
	if ns.IsDropped() { // its removal deletes the packets
		accepted, bytes, refusal = 0, 0, []byte("the namespace is deleted")
	}
	for n := range accepted {
		m.eff.delete(m.state.Keys.Send(source, target, q.First+n))
	}
	m.countHeld(ns, -bytes)
	m.eff.delete(m.state.Keys.Pending(record.TableSendDue, due, source, target))
	if q.First += accepted; q.First == q.Next {
		m.eff.delete(m.state.Keys.SendQueue(source, target))
	} else {
		m.scheduleSends(&q, source, target, m.continueSends(&q, accepted, forgotten, refusal))
		m.vbuf = q.Append(m.vbuf[:0])
		m.eff.set(m.state.Keys.SendQueue(source, target), m.vbuf)
	}
	return m.countSends(ns, source, record.SendTotals{Packets: -accepted, Bytes: -bytes})
}

// continueSends updates a queue that still has packets after a try, and returns the delay before the next try.
func (m *Machine) continueSends(q *record.SendQueue, accepted uint64, forgotten bool, refusal []byte) (afterMs int64) {
	if forgotten || q.First == q.NewEpochAt {
		q.Epoch, q.Base, q.NewEpochAt = m.index, q.First-1, 0
	}
	if accepted > 0 {
		q.SinceMs, q.Tries = m.state.LogTimeMs, 0
	}
	if q.Refusal = errorText(refusal); q.Refusal == "" {
		q.Window = min(2*q.Window, maxSendWindow)
		return 0
	}
	q.Tries, q.Window = q.Tries+1, max(accepted, 1)
	return min(int64(minSendRetryMs)<<min(q.Tries-1, 16), maxSendRetryMs)
}

func (b *repoPublish) isSend(p *commandPacket) bool {
	return p.flags&record.PacketHasPosition != 0 && wire.IsSendProducer(p.producer) && !b.m.state.Replays(legacy.NoState)
}

// hasRoomForSend reports whether a repository with a full backlog accepts a send. Sends have the room of workers' packets, which senders
// cannot fill.
func (b *repoPublish) hasRoomForSend() (bool, error) {
	if !b.ns.IsBacklogFullForWorkers(b.r.RetainedPackets(), b.r.Bytes) {
		return true, nil
	}
	return b.m.state.SendsAreFull(b.r.ID)
}
