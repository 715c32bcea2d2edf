package repository

import (
	"cmp"
	"encoding/binary"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// A packet with a known id is normally a resend. There are two exceptions, which are accepted under a new
// sequence from LevelCombined on:
//
//   - A mirror's copy. The source cluster has already removed duplicates, using its own dedup window.
//   - A packet with a content-derived id, if the earlier packet cannot provide the result that the sender wants.

// findDuplicate reports whether p's id makes p a duplicate. If the id has a record, the record is copied to *known.
func (b *repoPublish) findDuplicate(p *commandPacket, known *record.ID) (found bool, err error) {
	m := b.m
	if *known, found, err = m.findID(b.r.id, p.id, m.logTimeMs); !found || !m.levelCombined() {
		return found, err
	}
	from := wire.ProvenanceOf(p.fields)
	if origin := wire.ParsePlace(string(from.Origin)); !origin.IsZero() {
		return b.isKnownCopy(p, origin, known)
	}
	if !from.IDByContent {
		return true, nil
	}
	return m.mayReuse(b.r, known, p.fields, known.Seq > b.lastStored, m.logTimeMs)
}

// isKnownCopy reports whether a packet from a mirror is a duplicate of a packet in the repository.
func (b *repoPublish) isKnownCopy(p *commandPacket, origin wire.Place, known *record.ID) (bool, error) {
	if !known.Origin.IsZero() && known.Origin.Cluster == origin.Cluster {
		known.CRC = p.contentCRC // report no content conflict, because a later copy may have reused the id
		return !origin.Follows(known.Origin), nil
	}
	// After a takeover, the sender may have resent the packet here directly. Compare the checksums, unless an erase has removed the stored checksum.
	c, err := b.m.loadCancelRecord(b.r.id, known.Seq)
	if err != nil || known.CRC != p.contentCRC && c.ErasedAt == 0 {
		return false, err
	}
	known.Origin, known.CRC = origin, p.contentCRC
	if c.ErasedAt == 0 {
		b.m.replaceID(b.r.id, p.id, *known, known.AtMs)
	}
	return true, nil
}

// originOf returns the origin of a payload, which may be packed.
func originOf(payload []byte) wire.Place {
	if v, err := wire.ParsePacked(payload); wire.IsPacked(payload) && err == nil {
		payload = v.Fields
	}
	return wire.ParsePlace(string(wire.ProvenanceOf(payload).Origin))
}

// IsRenewed reports whether p would be accepted as a new packet although its content-derived id is known. The last
// argument is the caller's current time: see [View.ResultOf].
func (m *View) IsRenewed(repo []byte, p *wire.Packet, now int64) (bool, error) {
	defer m.repos.trim()
	now = max(now, m.logTimeMs)
	known, found, err := m.findID(string(repo), p.ID, now)
	if !found || !m.levelCombined() {
		return false, err
	}
	r, err := m.loadRepo(repo)
	if err != nil {
		return false, err
	}
	reuse, err := m.mayReuse(r, &known, p.Raw, false, now)
	return !reuse, err
}

// mayReuse reports whether a new packet can be treated as a duplicate of the known packet with the same content.
// justAccepted is true if the current command accepted the known packet, whose run is therefore not stored yet.
func (m *View) mayReuse(r *repo, known *record.ID, raw []byte, justAccepted bool, now int64) (bool, error) {
	c, err := m.loadCancelRecord(r.id, known.Seq)
	if err != nil || c.ErasedAt != 0 { // a resend must not bring erased content back
		return true, err
	}
	groups, reuse := m.groupsTaking(r, wire.KindOf(raw)), !c.Cancelled && !c.Dropped
	if reuse && known.ResultUntilMs != 0 {
		reuse, err = m.hasResult(groups, r, known, now)
	}
	for _, g := range groups {
		if !reuse || err != nil {
			break
		}
		if reuse, err = m.isLatestWithValue(g, r, known.Seq, raw, now); reuse && !justAccepted {
			reuse, err = m.waitsOrIsDone(g, r, known.Seq, now)
		}
	}
	return reuse, err
}

// hasResult is false if any of a packet's results has expired, or if all were deleted, for example together with their groups.
func (m *View) hasResult(groups []*group, r *repo, known *record.ID, now int64) (bool, error) {
	if known.ResultUntilMs <= now {
		return false, nil
	}
	for _, g := range groups {
		_, found, err := m.ResultOf(g.Cfg.ID, []byte(r.id), known.Seq, now)
		if found || err != nil || m.WasSought(g.Cfg.ID) { // after a seek, the group will produce the result again
			return true, err
		}
	}
	return false, nil
}

// limitReuse stores a result's expiry time in the record of a content-derived id, because the id may outlive the result.
func (m *Machine) limitReuse(r *repo, id []byte, seq Seq, untilMs int64) error {
	if !m.levelCombined() || len(id) != wire.ContentIDLen {
		return nil
	}
	x, _, err := m.findID(r.id, id, m.logTimeMs)
	if x.ByContent && x.Seq == seq && (x.ResultUntilMs == 0 || untilMs < x.ResultUntilMs) {
		x.ResultUntilMs = untilMs
		m.replaceID(r.id, id, x, x.AtMs)
	}
	return err
}

// waitsOrIsDone returns false if the packet is a dead letter or was removed from the group. A dead letter that
// blocks its lane counts as waiting, because a new copy of the packet would be blocked too.
func (m *View) waitsOrIsDone(g *group, r *repo, seq Seq, now int64) (bool, error) {
	if g.Dead == 0 && g.Walk == nil {
		return true, nil
	}
	l, err := m.loadLane(g, r)
	if err != nil {
		return false, err
	}
	x := PacketStatus{State: StateDone, Seq: seq}
	if err := m.waitingStatus(g, r, l, &x); err != nil || x.State == StateWaiting || x.Skipped != 0 {
		return x.State == StateWaiting, err
	}
	if outcome, found, err := m.readOutcome(g.Cfg.ID, []byte(r.id), seq, now); found || err != nil {
		return outcome.skipped == 0, err
	}
	dead, err := m.searchDead(m.scan, g, r.id, seq, maxRedrivenSearched)
	return dead.Seq == 0 || dead.Seq == l.BlockedSeq, err
}

// With NewestBy, if the contents A, B, A are published, A must be delivered last, even if the first two packets are settled. So
// the latest packet with each value is recorded like a packet id. Recording starts at the first packet with an id by content.

// latestID returns the id under which a group records the latest packet with p's value. The id differs for each step in
// a chain of next packets. It also differs for each version of the settings, because packets that arrive under another
// NewestBy do not update this record. No sender can use such an id, because it is not UTF-8.
func latestID(g *group, hash record.ValueHash, p *wire.Packet) []byte {
	id := append(binary.BigEndian.AppendUint32([]byte{0xff}, uint32(g.Cfg.ID)), hash[:]...)
	if id = binary.BigEndian.AppendUint32(id, uint32(g.Cfg.Version)); p.Depth > 0 {
		id = append(append(id, byte(p.Depth)), p.Kind...)
	}
	return id
}

// rememberLatest records the newly accepted packet as the latest with its value. Recording starts at the value's first content-derived id.
func (m *Machine) rememberLatest(g *group, r *repo, hash record.ValueHash, p *wire.Packet) error {
	if !m.levelCombined() || m.isUnordered(r) {
		return nil
	}
	id := latestID(g, hash, p)
	_, found, err := m.findID(r.id, id, m.logTimeMs)
	if found || p.IDByContent {
		m.writeID(r.id, id, record.ID{Seq: r.LastSeq, AtMs: m.logTimeMs})
	}
	return err
}

// isLatestWithValue is false if a later packet may have the same value as the given packet.
func (m *View) isLatestWithValue(g *group, r *repo, seq Seq, raw []byte, now int64) (bool, error) {
	if !m.supersedes(g) || m.isUnordered(r) {
		return true, nil
	}
	var p wire.Packet
	_ = p.Parse(raw) // the leader has validated the packet
	hash, ok := g.Cfg.ValueOf(&p, true)
	if !ok {
		return true, nil
	}
	latest, _, err := m.findID(r.id, latestID(g, hash, &p), now)
	return cmp.Or(latest.Seq, r.LastSeq) == seq && err == nil, err
}
