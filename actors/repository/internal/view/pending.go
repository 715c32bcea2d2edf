package view

import (
	"bytes"
	"cmp"
	"math"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/storage"
)

// PendingTimer is a timer that has not fired.
type PendingTimer struct {
	Repo, Name []byte // the repository's stored name, and the timer's
	Due        record.Due
	Packet     PublishPacket
}

// SendQueue describes the sends that wait at one repository for another. Both names are stored names.
type SendQueue struct {
	Source, Target []byte
	record.SendQueue
}

// DueSends holds the first packets of a SendQueue, ready to be published. In a deleted namespace it holds none.
type DueSends struct {
	SendQueue
	Packets [][]byte // encoded CodePackets, with their positions
	Held    []uint64 // the record.HeldBytes of each
}

// Round limits one round of the leader's work on timers or sends. A round takes at least one packet.
type Round struct{ Packets, Bytes int }

func (r *Round) take(bytes int) (more bool) {
	r.Packets, r.Bytes = r.Packets-1, r.Bytes-bytes
	return r.Packets > 0 && r.Bytes > 0
}

// lookAheadMs bounds the search for the next time, which would otherwise pass the remains of all cancelled timers.
const lookAheadMs = 10_000

// listDue returns the repositories and names that are due in an index. If there are none, nextMs is when to look again.
func (m *View) listDue(table byte, nowMs int64, limit int) (due [][2][]byte, nextMs int64, err error) {
	var damaged error
	nextMs = nowMs + lookAheadMs
	err = m.state.ScanDue(m.state.Scan, table, nextMs, func(k, _ []byte) bool {
		atMs, repo, name, ok := record.SplitPending(bytes.Clone(k))
		switch {
		case !ok:
			damaged = state.Corrupt(k, "index of timers or sends")
		case atMs > nowMs:
			nextMs = atMs
		default:
			due = append(due, [2][]byte{repo, name})
			return len(due) < limit
		}
		return false
	})
	return due, nextMs, cmp.Or(damaged, err)
}

// DueTimers returns the earliest timers that are due at the given log time. If there are none, nextMs is when to ask again. Ask earlier
// after an entry with Results.TimerSet.
func (m *View) DueTimers(nowMs int64, round Round) (list []PendingTimer, nextMs int64, err error) {
	due, nextMs, err := m.listDue(record.TableTimerDue, nowMs, round.Packets)
	for i, more := 0, true; more && err == nil && i < len(due); i++ {
		err = m.mustGet(m.state.Keys.Timer(string(due[i][0]), due[i][1]), func(v []byte) error {
			t, _, err := decodeTimer(due[i][0], due[i][1], bytes.Clone(v))
			list, more = append(list, t), round.take(len(v))
			return err
		})
	}
	return list, nextMs, err
}

// mustGet decodes a record to which an index refers.
func (m *View) mustGet(key []byte, decode func([]byte) error) error {
	found, err := m.state.GetRecord(key, decode)
	if !found && err == nil {
		return state.Corrupt(key, "the record is missing")
	}
	return err
}

func decodeTimer(repo, name, value []byte) (t PendingTimer, fired bool, err error) {
	var x record.Timer
	err = x.Decode(value)
	packet := PublishPacket{Raw: x.Payload, RawCRC: x.RawCRC, ContentCRC: x.ContentCRC, Priority: x.Priority, ID: x.ID, TTLMs: x.TTLMs}
	return PendingTimer{repo, name, x.Due, packet}, x.Fired != 0, err
}

// Timers visits a namespace's pending timers in the order of their repositories and names, until visit returns false. It starts at the
// given plain repository and name. A timer is valid only during its visit. Timers reads the payloads, so call it on a snapshot.
func (m *View) Timers(id namespace.ID, repo, name string, visit func(*PendingTimer) bool) error {
	if m.state.Namespace(id) == nil {
		return nil
	}
	lower := bytes.Clone(m.state.Keys.Timer(id.Qualify(repo), []byte(name)))
	return state.ScanChecked(m.state.Scan, lower, storage.PrefixEnd(lower[:3]), func(k, v []byte) (bool, error) {
		repo, name, ok := record.SplitRepo(k[3:])
		t, fired, err := decodeTimer(repo, name, v)
		if !ok || err != nil {
			return false, state.Corrupt(k, "timer")
		}
		return namespace.Of(repo) == id && (fired || visit(&t)), nil
	})
}

// TimerWasCancelled reports whether an id within the dedup window belongs to a timer that was cancelled before it fired.
func (m *View) TimerWasCancelled(repo string, id []byte) (bool, error) {
	known, found, err := m.state.FindID(repo, id, m.state.LogTimeMs)
	if !found || known.Seq != 0 || err != nil {
		return false, err
	}
	_, pending, err := m.state.Get(m.state.Keys.Timer(repo, []byte(wire.TimerNameForID(string(id)))))
	return !pending && err == nil, err
}

// DueSends returns the sends to publish at the given log time. If there are none, nextMs is when to ask again. Ask earlier after an
// entry with Results.SendQueued.
func (m *View) DueSends(nowMs int64, round Round) (list []DueSends, nextMs int64, err error) {
	due, nextMs, err := m.listDue(record.TableSendDue, nowMs, round.Packets)
	for i, more := 0, true; more && err == nil && i < len(due); i++ {
		q := DueSends{SendQueue: SendQueue{Source: due[i][0], Target: due[i][1]}}
		source := string(q.Source)
		err = m.mustGet(m.state.Keys.SendQueue(source, q.Target), q.Decode)
		end := min(cmp.Or(q.NewEpochAt, q.Next), q.First+q.Window)
		if m.state.Namespace(namespace.Of(source)) == nil { // its removal may have deleted the packets already
			end = q.First
		}
		for n := q.First; more && err == nil && n < end; n++ {
			key := m.state.Keys.Send(source, q.Target, n)
			err = m.mustGet(key, func(v []byte) error {
				q.Packets = append(q.Packets, wire.WithSendPosition(bytes.Clone(v), namespace.Plain(source), q.Epoch, n-q.Base))
				q.Held, more = append(q.Held, record.HeldBytes(key, v)), round.take(len(v))
				return nil
			})
		}
		list = append(list, q)
	}
	return list, nextMs, err
}

// UsesSends reports whether the partition, or one from which it was split, has ever stored or accepted a send.
func (m *View) UsesSends() bool { return m.state.UsesSends != 0 }

// WaitingSends describes the sends that wait at a repository.
type WaitingSends struct {
	record.SendTotals
	// Full is true if the repository's packets are not delivered until some sends have left.
	Full bool
	// Refused is the queue that has been refused for the longest time. Its Target is nil if none is refused.
	Refused SendQueue
}

// maxExaminedQueues bounds the queries about refused sends.
const maxExaminedQueues = 1024

// WaitingSends describes the sends that wait at a repository.
func (m *View) WaitingSends(repo string) (x WaitingSends, err error) {
	if x.SendTotals, err = m.state.LoadSendTotals(repo); x.Packets == 0 {
		return x, err
	}
	if x.Full, err = m.state.SendsAreFull(repo); err != nil {
		return x, err
	}
	prefix, left := bytes.Clone(m.state.Keys.SendQueue(repo, nil)), maxExaminedQueues
	err = state.ScanChecked(m.state.Scan, append(bytes.Clone(prefix), 0), storage.PrefixEnd(prefix), func(k, v []byte) (bool, error) {
		var q record.SendQueue
		err := q.Decode(v)
		if q.Tries > 0 && (x.Refused.Target == nil || q.SinceMs < x.Refused.SinceMs) {
			x.Refused = SendQueue{[]byte(repo), bytes.Clone(k[len(prefix):]), q}
		}
		left--
		return left > 0, state.CorruptIf(k, err)
	})
	return x, err
}

// RefusedSends returns the queues that have been refused since the given log time or earlier, in all namespaces. It may omit some if
// very many queues wait.
func (m *View) RefusedSends(sinceMs int64) (list []SendQueue, err error) {
	due, _, err := m.listDue(record.TableSendDue, math.MaxInt64/2, maxExaminedQueues)
	for i := 0; err == nil && i < len(due); i++ {
		q := SendQueue{Source: due[i][0], Target: due[i][1]}
		if err = m.mustGet(m.state.Keys.SendQueue(string(q.Source), q.Target), q.Decode); q.Tries > 0 && q.SinceMs <= sinceMs {
			list = append(list, q)
		}
	}
	return list, err
}
