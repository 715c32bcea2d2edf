package state

import (
	"cmp"
	"encoding/binary"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/fifoqueue"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// IsConflict decides about a packet that differs from the first packet with its id. It returns false if the packet is a duplicate
// anyway. An erase deletes the first packet's checksum, so that a true resend differs too.
func (st *Partition) IsConflict(repo string, first record.Seq, fields []byte) (bool, error) {
	if !st.Has(feature.IDConflicts) || wire.FirstWins(fields) {
		return false, nil
	}
	c, err := st.LoadCancelRecord(repo, first)
	return c.ErasedAt == 0, err
}

// MayReuse reports whether a new packet can be treated as a duplicate of the known packet with the same content.
// justAccepted is true if the current command accepted the known packet, whose run is therefore not stored yet.
func (st *Partition) MayReuse(r *Repo, known *record.ID, raw []byte, justAccepted bool, now int64) (bool, error) {
	c, err := st.LoadCancelRecord(r.ID, known.Seq)
	if err != nil || c.ErasedAt != 0 { // a resend must not bring erased content back
		return true, err
	}
	groups, reuse := st.groupsTaking(r, wire.KindOf(raw)), !c.Cancelled && !c.Dropped
	if reuse && known.ResultUntilMs != 0 {
		reuse, err = st.hasResult(groups, r, known, now)
	}
	for _, g := range groups {
		if !reuse || err != nil {
			break
		}
		if reuse, err = st.isLatestWithValue(g, r, known.Seq, raw, now); reuse && !justAccepted {
			reuse, err = st.waitsOrIsDone(g, r, known.Seq, now)
		}
	}
	return reuse, err
}

// IsOutlived reports whether a known id is too old to count for a new packet of a FIFO queue. An id without its own window counts only
// for the new packet's window, because a sender of SQS may use an id again after that time, and cannot learn of a duplicate.
func (st *Partition) IsOutlived(repo string, known *record.ID, from *wire.Provenance, now int64) bool {
	return from.IDWindowMs != 0 && len(from.Origin) == 0 && known.UntilMs == 0 && known.AtMs+from.IDWindowMs <= now &&
		!st.Replays(legacy.NoQueueIDs) && fifoqueue.Has(namespace.Plain(repo))
}

// hasResult is false if any of a packet's results has expired, or if all were deleted, for example together with their groups.
func (st *Partition) hasResult(groups []*Group, r *Repo, known *record.ID, now int64) (bool, error) {
	if known.ResultUntilMs <= now {
		return false, nil
	}
	for _, g := range groups {
		x, found, err := st.ReadOutcome(g.Cfg.ID, []byte(r.ID), known.Seq, now)
		if found && x.Skipped == 0 || err != nil || g.Walk != nil && g.Walk.Sought { // after a seek, the group will produce the result again
			return true, err
		}
	}
	return false, nil
}

// waitsOrIsDone returns false if the packet is a dead letter or was removed from the group. A dead letter that
// blocks its lane counts as waiting, because a new copy of the packet would be blocked too.
func (st *Partition) waitsOrIsDone(g *Group, r *Repo, seq record.Seq, now int64) (bool, error) {
	if g.Dead == 0 && g.Walk == nil {
		return true, nil
	}
	l, err := st.LoadLane(g, r)
	if err != nil {
		return false, err
	}
	x := PacketStatus{State: StateDone, Seq: seq}
	if err := st.WaitingStatus(g, r, l, &x); err != nil || x.State == StateWaiting || x.Skipped != 0 {
		return x.State == StateWaiting, err
	}
	if outcome, found, err := st.ReadOutcome(g.Cfg.ID, []byte(r.ID), seq, now); found || err != nil {
		return outcome.Skipped == 0, err
	}
	dead, err := st.SearchDead(st.Scan, g, r.ID, seq, MaxRedrivenSearched)
	return dead.Seq == 0 || dead.Seq == l.BlockedSeq, err
}

// A group with NewestBy must process the newest packet last. If the contents A, B, A are published with content-derived ids, the second A
// must therefore not count as a duplicate. To detect this case, the latest packet with each value is recorded like a packet id. Recording
// starts at the first packet with a content-derived id.

// LatestID returns the id under which a group records the latest packet with p's value. If settlements publish a chain
// of packets, the id differs for each step. It also differs for each version of the settings, because packets that
// arrive under another NewestBy do not update this record. No sender can use such an id, because it is not UTF-8.
func LatestID(g *Group, hash record.ValueHash, p *wire.Packet) []byte {
	id := append(binary.BigEndian.AppendUint32([]byte{0xff}, uint32(g.Cfg.ID)), hash[:]...)
	if id = binary.BigEndian.AppendUint32(id, uint32(g.Cfg.Version)); p.Depth > 0 {
		id = append(append(id, byte(p.Depth)), p.Kind...)
	}
	return id
}

// isLatestWithValue is false if a later packet may have the same value as the given packet.
func (st *Partition) isLatestWithValue(g *Group, r *Repo, seq record.Seq, raw []byte, now int64) (bool, error) {
	if !st.Supersedes(g) || st.IsUnordered(r) {
		return true, nil
	}
	var p wire.Packet
	_ = p.Parse(raw) // the leader has validated the packet
	v, ok := st.FindValue(&p, g.Cfg.NewestBy)
	if !ok {
		return true, nil
	}
	latest, _, err := st.FindID(r.ID, LatestID(g, v.Hash, &p), now)
	return cmp.Or(latest.Seq, r.LastSeq) == seq && err == nil, err
}

// Several copies from a mirror may share an id, and the id's record has the origin of only the last one. A lower origin proves no resend,
// because priorities and redrives change the order of the copies. So each earlier copy has a record of its own.

// CopyID returns the id under which an earlier copy is recorded. No sender can use such an id, because it is not UTF-8.
func CopyID(id []byte, origin wire.Place) []byte {
	return append(record.AppendU64(record.AppendU64([]byte{0xfd}, origin.Cluster), origin.Seq), id...)
}

// FindCopy reports whether the repository has accepted the copy with an id and an origin. known is the id's record. If an earlier packet
// is that copy, known.Seq is set to its sequence. decided is false if the origins do not tell, because known is not from the copy's cluster.
func (st *Partition) FindCopy(repo string, id []byte, origin wire.Place, known *record.ID, now int64) (stored, decided bool, err error) {
	sameCluster := !known.Origin.IsZero() && known.Origin.Cluster == origin.Cluster
	if st.Replays(legacy.OneCopyPerID) || origin.IsZero() || known.Origin == origin {
		return sameCluster && !origin.Follows(known.Origin), sameCluster, nil
	}
	earlier, stored, err := st.FindID(repo, CopyID(id, origin), now)
	if stored {
		known.Seq = earlier.Seq
	}
	return stored, stored || sameCluster, err
}
