package repository

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/storage"
)

// An id is known for as long as its packet waits. The id stays in its dedup bucket until the bucket expires. If the packet still waits
// then, housekeeping moves the id to the table of waiting ids (id_carry.go), and deletes it after the packet is finished. Every lookup
// checks the packet itself, so the answer does not depend on the progress of housekeeping.
//
// Two designs were rejected. Writing each id to that table at once would need one deletion for every packet. Copying ids from bucket to
// bucket would rewrite a stuck backlog's ids in every window.
//
// A webhook's id is stored directly in the table of waiting ids, and its dedup window starts only after the time WebhookIDMs. The id is
// not stored in a bucket, because all other ids in the bucket would then be kept just as long.
//
// None of this applies to a packet with id_window. Its id ends at a fixed time, in a timed bucket (dedup_shared.go).

// WebhookIDMs is the minimum time for which a webhook's id is remembered, because webhook senders retry for up to three days.
const WebhookIDMs = 4 * day

// rememberPacketID records the id of the newly accepted packet, whose sequence is 0 if it is a timer. The last argument is the id's
// previous record, or zero.
func (m *Machine) rememberPacketID(r *state.Repo, p *commandPacket, seq Seq, known *record.ID) error {
	x, from := record.ID{Seq: seq, AtMs: m.state.LogTimeMs, CRC: p.contentCRC}, wire.ProvenanceOf(p.fields)
	if !m.state.Replays(legacy.NoIDReuse) {
		x.Origin, x.ByContent = wire.ParsePlace(string(from.Origin)), from.IDByContent
	}
	if windowMs := from.IDWindowMs; windowMs != 0 && !m.state.Replays(legacy.NoIDWindows) {
		if !x.Origin.IsZero() { // a mirror resends its copies after an outage, which may be longer than the sender's window
			windowMs = max(windowMs, m.state.DedupWindowMs(r.ID))
		}
		x.UntilMs = x.AtMs + windowMs
	}
	x.Kind = p.fingerprint().Kind
	m.noteID(r, &x)
	m.rememberInQueue(r, p, &x)
	switch {
	case *known != record.ID{}:
		m.rememberCopy(r, p.id, known)
		m.replaceID(r.ID, p.id, x, known.AtMs)
	case from.Webhook && x.UntilMs == 0 && seq != 0 && !m.state.Replays(legacy.ShortIDs):
		x.AtMs += WebhookIDMs
		return m.storeWaitingID(r, p.id, x)
	default:
		m.rememberID(r.ID, p.id, x)
	}
	return nil
}

// storeWaitingID moves an id to the table of waiting ids, unless that has it for a newer packet.
func (m *Machine) storeWaitingID(r *state.Repo, id []byte, x record.ID) error {
	if old, err := m.state.LoadWaitingID(r, id); err != nil || old.Seq >= x.Seq {
		return err
	}
	m.eff.set(m.state.Keys.WaitingID(r.ID, id), m.encodeIDRecord(x))
	if !r.HasWaitingIDs {
		r.HasWaitingIDs = true
		m.touchRepo(r)
		m.scheduleIDCheck(r)
	}
	return nil
}

// scheduleIDCheck schedules the next pass over a repository's waiting ids: after a dedup window, but
// within an hour, and no sooner than in ten minutes, because a pass reads all of them.
func (m *Machine) scheduleIDCheck(r *state.Repo) {
	afterMs := min(max(m.state.DedupWindowMs(r.ID), 10*minute), hour)
	m.eff.set(m.state.Keys.Recheck(m.state.LogTimeMs+afterMs, r.ID, 0), nil)
	m.state.Carry.Repos++
	m.storeCarry()
}

// storedID is a record of an id table.
type storedID struct {
	key []byte
	record.ID
}

// listIDs returns at most limit records of an id table in [lower, upper).
func (m *Machine) listIDs(lower, upper []byte, limit int) (list []storedID, err error) {
	err = state.ScanChecked(m.state.Scan, lower, upper, func(k, v []byte) (bool, error) {
		x := storedID{key: bytes.Clone(k)}
		err := x.Decode(v)
		list = append(list, x)
		return len(list) < limit, state.CorruptIf(k, err)
	})
	return list, err
}

// pruneWaitingIDs continues a pass over a repository's waiting ids for at most limit of them, and
// deletes those whose packets no longer wait. task is the pass's key in the recheck index. r is nil if
// its namespace was deleted.
func (m *Machine) pruneWaitingIDs(r *state.Repo, task []byte, limit int) (n int, err error) {
	if r != nil && r.HasWaitingIDs {
		from, _, err := m.state.Get(task)
		if err != nil {
			return 0, err
		}
		lower := state.CloneKey(m.state.Keys.WaitingID(r.ID, from))
		prefix := lower[:len(lower)-len(from)]
		list, err := m.listIDs(lower, storage.PrefixEnd(prefix), limit+1)
		if err != nil {
			return 0, err
		}
		n = min(len(list), limit)
		if err := m.deleteSettledIDs(r, list[:n]); err != nil {
			return n, err
		}
		if len(list) > limit {
			m.eff.set(task, list[limit].key[len(prefix):])
			return n, nil
		}
		if list, err = m.listIDs(prefix, storage.PrefixEnd(prefix), 1); err != nil {
			return n, err
		}
		if r.HasWaitingIDs = len(list) > 0; r.HasWaitingIDs {
			m.scheduleIDCheck(r)
		} else {
			m.touchRepo(r)
		}
	}
	m.eff.delete(task)
	m.noteDeletedCheck(task)
	return n, nil
}

// noteDeletedCheck updates the count of repositories with waiting ids, if the deleted key of a time
// index is the check of one. Each has exactly one.
func (m *Machine) noteDeletedCheck(key []byte) {
	if key[2] == record.TableRecheck && bytes.HasSuffix(key, make([]byte, 8)) {
		m.state.Carry.Repos--
		m.storeCarry()
	}
}

func (m *Machine) deleteSettledIDs(r *state.Repo, list []storedID) error {
	w := state.WaitCheck{State: &m.state, R: r}
	for _, x := range bySequence(list) {
		if m.state.IsRemembered(r, x.ID, m.state.LogTimeMs) {
			continue
		}
		waits, err := w.Waits(x.Seq)
		if err != nil {
			return err
		}
		if !waits {
			m.eff.delete(x.key)
		}
	}
	return nil
}

// bySequence sorts list by sequence and returns it. Neighbouring packets share a run, which is then
// read only once.
func bySequence(list []storedID) []storedID {
	slices.SortStableFunc(list, func(a, b storedID) int { return cmp.Compare(a.Seq, b.Seq) })
	return list
}
