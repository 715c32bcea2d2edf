package repository

import (
	"cmp"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// A packet with a known id is normally a resend. There are three exceptions, which are accepted under a new sequence:
//
//   - A mirror's copy. The source cluster has already removed duplicates, using its own dedup window.
//   - A packet with a content-derived id, if the earlier packet cannot provide the result that the sender wants.
//   - A message of a FIFO queue, if the earlier packet has no id_window and is older than this one's.
//
// From feature.IDConflicts on, any other packet that differs from the id's first packet is a conflict, and a sender's packet is refused.
// The leader refuses a settlement whose next packet would be one (View.FindConflict), but it cannot foresee a race, or check the target of
// a send. Apply can no longer refuse such a packet, and must not drop it. So it accepts the packet, which takes over the id.

// findFirst returns the result for a packet whose id is known, or the code OK if the packet is new. See findDuplicate for *known.
func (b *repoPublish) findFirst(p *commandPacket, known *record.ID) (PublishResult, error) {
	found, err := b.findDuplicate(p, known)
	if err != nil {
		return PublishResult{}, err
	}
	if found {
		return b.checkConflict(p, PublishResult{Seq: known.Seq, Code: Duplicate, ContentDiffers: p.differsFrom(known)})
	}
	res, found, err := b.m.findInQueue(b.r, p)
	if !found || err != nil {
		return PublishResult{}, err
	}
	return b.checkConflict(p, res)
}

// checkConflict returns the result of a duplicate unchanged, unless p is a conflict. The code is then Conflict, or OK if p cannot be refused.
func (b *repoPublish) checkConflict(p *commandPacket, res PublishResult) (PublishResult, error) {
	if !res.ContentDiffers || len(p.payload) == 0 { // only a resend has no payload (View.StripResend)
		return res, nil
	}
	conflict, err := b.m.state.IsConflict(cmp.Or(res.Repo, b.r.ID), res.Seq, p.fields)
	switch {
	case !conflict || err != nil:
		return res, err
	case b.by != bySender || b.isSend(p):
		return PublishResult{Code: OK}, nil
	}
	return PublishResult{Seq: res.Seq, Code: Conflict}, nil
}

// findDuplicate reports whether p is a duplicate, judging by its id. If the id has a record, the record is copied to *known.
func (b *repoPublish) findDuplicate(p *commandPacket, known *record.ID) (found bool, err error) {
	m := b.m
	*known, found, err = m.state.FindID(b.r.ID, p.id, m.state.LogTimeMs)
	if !found || m.state.Replays(legacy.NoIDReuse) {
		return found, err
	}
	if known.Seq == 0 || b.by >= byTimer { // a timer passes its id on to its packet, even if another packet has taken the id since
		return b.by < byTimer, nil
	}
	from := wire.ProvenanceOf(p.fields)
	if origin := wire.ParsePlace(string(from.Origin)); !origin.IsZero() {
		return b.isKnownCopy(p, origin, known)
	}
	if m.state.IsOutlived(b.r.ID, known, &from, m.state.LogTimeMs) {
		return false, nil
	}
	if !from.IDByContent {
		return true, nil
	}
	return m.state.MayReuse(b.r, known, p.fields, known.Seq > b.lastStored, m.state.LogTimeMs)
}

// fingerprint returns what is compared with the record of p's id. A resend whose payload the leader has removed has no known kind.
func (p *commandPacket) fingerprint() Fingerprint {
	if len(p.payload) == 0 {
		return Fingerprint{Content: p.contentCRC}
	}
	return record.FingerprintOf(p.contentCRC, wire.KindOf(p.fields))
}

// differsFrom reports whether p is no resend of the packet that has its id.
func (p *commandPacket) differsFrom(known *record.ID) bool {
	return known.Fingerprint().Differs(p.fingerprint())
}

// isKnownCopy reports whether a packet from a mirror is a duplicate of a packet in the repository.
func (b *repoPublish) isKnownCopy(p *commandPacket, origin wire.Place, known *record.ID) (bool, error) {
	if stored, decided, err := b.m.state.FindCopy(b.r.ID, p.id, origin, known, b.m.state.LogTimeMs); decided || err != nil {
		known.CRC, known.Kind = p.contentCRC, 0 // report no content conflict, because a later copy may have reused the id
		return stored, err
	}
	// If senders have switched to this cluster, the packet may have arrived directly before the mirror's copy. It is the same packet if the
	// fingerprints match, or if an erase has removed the stored checksum.
	c, err := b.m.state.LoadCancelRecord(b.r.ID, known.Seq)
	if err != nil || p.differsFrom(known) && c.ErasedAt == 0 {
		return false, err
	}
	if known.CRC, known.Kind = p.contentCRC, p.fingerprint().Kind; c.ErasedAt == 0 {
		b.m.rememberCopy(b.r, p.id, known)
		known.Origin = origin
		b.m.replaceID(b.r.ID, p.id, *known, known.AtMs)
	}
	return true, nil
}

// rememberCopy is called before an id's record is replaced. If the record is that of a mirror's copy, the copy stays known by its origin.
func (m *Machine) rememberCopy(r *state.Repo, id []byte, old *record.ID) {
	if old.Origin.IsZero() || m.state.Replays(legacy.OneCopyPerID) {
		return
	}
	x := record.ID{Seq: old.Seq, AtMs: m.state.LogTimeMs}
	x.UntilMs = x.AtMs + m.state.DedupWindowMs(r.ID)
	m.noteID(r, &x)
	m.writeID(r.ID, state.CopyID(id, old.Origin), x)
}

// limitReuse records when a packet's result expires, if its id is derived from its content. From then on, the same content is no duplicate.
func (m *Machine) limitReuse(r *state.Repo, id []byte, seq Seq, untilMs int64) error {
	if m.state.Replays(legacy.NoIDReuse) || len(id) != wire.ContentIDLen {
		return nil
	}
	x, _, err := m.state.FindID(r.ID, id, m.state.LogTimeMs)
	if x.ByContent && x.Seq == seq && (x.ResultUntilMs == 0 || untilMs < x.ResultUntilMs) {
		x.ResultUntilMs = untilMs
		m.replaceID(r.ID, id, x, x.AtMs)
	}
	return err
}

// rememberLatest records a new packet as the latest with its NewestBy value. For each value, this starts at the first content-derived id.
func (m *Machine) rememberLatest(g *state.Group, r *state.Repo, hash record.ValueHash, p *wire.Packet) error {
	if m.state.Replays(legacy.NoIDReuse) || m.state.IsUnordered(r) {
		return nil
	}
	id := state.LatestID(g, hash, p)
	_, found, err := m.state.FindID(r.ID, id, m.state.LogTimeMs)
	if found || p.IDByContent {
		m.writeID(r.ID, id, record.ID{Seq: r.LastSeq, AtMs: m.state.LogTimeMs})
	}
	return err
}
