package repository

import (
	"slices"
	"unicode/utf8"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

// hashID returns the hash of a packet id for a new record, or 0 below LevelCombined.
func (m *View) hashID(id []byte) record.IDHash {
	if !m.levelCombined() {
		return 0
	}
	return record.HashID(id)
}

// IsErasedID reports whether an id was erased, and no data with this id has entered the log since.
func (m *View) IsErasedID(repo, id []byte) bool { return m.erasedIDs.Index(string(repo), id) != 0 }

// TracesOfID returns the sorted sequences of all packets with the given id that still have a record: the id itself, a result, output,
// or superseded metadata. Expired records are included. Call it on a snapshot, because it reads all such records of the repository.
func (m *View) TracesOfID(repo, id []byte) (seqs []Seq, err error) {
	name, want, ns := string(repo), record.HashID(id), m.namespace(namespace.Of(repo))
	if ns == nil {
		return nil, nil
	}
	scan := func(key []byte, hash func(v []byte) record.IDHash) { // a damaged record must not prevent the erase
		if prefix := withoutSeq(key); err == nil {
			err = m.scan(prefix, storage.PrefixEnd(prefix), func(k, v []byte) bool {
				if hash(v) == want {
					seqs = insertSorted(seqs, record.LastSeqOf(k))
				}
				return true
			})
		}
	}
	for _, g := range slices.Concat(ns.groups, m.deletedGroups) {
		scan(m.keys.OldestMetadata(g.Cfg.ID, name, 0), func(v []byte) record.IDHash { return (*record.Metadata)(&v).ID() })
		scan(m.keys.Output(g.Cfg.ID, name, 0), func(v []byte) record.IDHash { var o record.Output; _ = o.Decode(v); return o.ID })
		for b := range m.bucketsOf(ns) {
			scan(m.keys.Result(b.ID, g.Cfg.ID, name, 0), func(v []byte) record.IDHash { o, _ := record.DecodeOutcome(v); return o.ID })
		}
	}
	for _, key := range m.keysOfID(name, id) {
		var x record.ID
		if found, _ := m.getRecord(key, x.Decode); found {
			seqs = insertSorted(seqs, x.Seq)
		}
	}
	return seqs, err
}

// keysOfID returns all keys under which an id may be stored.
func (m *View) keysOfID(repo string, id []byte) [][]byte {
	keys := [][]byte{cloneKey(m.keys.WaitingID(repo, id))}
	for b := range m.bucketsOf(m.namespace(namespace.Of(repo))) {
		keys = append(keys, cloneKey(m.keys.ID(b.ID, repo, id)))
	}
	return keys
}

// IDOf returns the id that is stored for a sequence, or nil. It reads all ids of the repository, so use a snapshot.
func (m *View) IDOf(repo []byte, seq Seq) (id []byte, err error) {
	seq, err = m.PublishedSeq(repo, seq)
	for _, prefix := range m.keysOfID(string(repo), nil) {
		if id != nil || err != nil {
			break
		}
		err = m.scan(prefix, storage.PrefixEnd(prefix), func(k, v []byte) bool {
			if x := (record.ID{}); x.Decode(v) == nil && x.Seq == seq && utf8.Valid(k[len(prefix):]) { // only internal ids are not UTF-8: see latestID
				id = slices.Clone(k[len(prefix):])
			}
			return id == nil
		})
	}
	return id, err
}

// These constants limit the number and the total size of the runs in one EraseID step.
const (
	maxBlankedRuns  = 256
	maxBlankedBytes = 2 << 20
)

// PlanEraseID returns the final steps of an erase by id. Call it on a snapshot, because it reads all runs of the repository.
func (m *View) PlanEraseID(repo, id []byte) (steps []EraseID, err error) {
	r, err := m.loadRepo(repo)
	step, size := EraseID{repo: repo}, uint32(0)
	for priority := Priority(0); priority < Priorities && err == nil && !m.IsErasedID(repo, id); priority++ {
		var x *record.Run
		for seq := r.Priorities[priority].First; r.Priorities[priority].Count > 0; seq = x.Last() + 1 {
			if x, err = m.probeRun(r, priority, seq); x == nil || err != nil {
				break
			}
			first, last := x.Packets[0], x.Packets[len(x.Packets)-1]
			if first.Seq >= seq && first.Offset == x.Base && last.Offset+last.Length == x.End && int(last.Seq-first.Seq) < len(x.Packets) {
				continue // no packet was removed from this run, so there is nothing to blank
			}
			if step.runs, size = append(step.runs, last.Seq), size+x.End-x.Base; len(step.runs) == maxBlankedRuns || size >= maxBlankedBytes {
				steps, step.runs, size = append(steps, step), nil, 0
			}
		}
	}
	step.id = id
	return append(steps, step), err
}

// LostSinceErase reports whether a lease began before the partition's last erase and no longer covers the packet.
// If so, Apply ignores the worker's data about the packet, and the leader must keep this data out of the log. A
// true result is permanent, so entries in flight cannot change it.
func (m *View) LostSinceErase(id GroupID, repo []byte, token Token, seq Seq) bool {
	g := m.group(id)
	if earlier := uint64(token) <= m.lastErase; !earlier || g == nil {
		return earlier
	}
	defer m.repos.trim()
	_, l, err := m.loadRepoLane(g, repo)
	return err == nil && (l.Token != token || seq <= l.Cursors[l.LeasePriority]) // a read error is left for Apply to report
}

// StripResend removes the payload and its checksums from a packet whose position is already used, or whose id
// belongs to an erased packet. Apply needs only the position or the id to answer. If their records have expired
// meanwhile, Apply refuses the packet with Void. The last argument is the caller's current time.
func (m *View) StripResend(repo []byte, p *PublishPacket, now int64) {
	if !m.levelCombined() {
		return
	}
	defer m.repos.trim()
	var id record.ID
	var known bool
	if len(p.ID) > 0 {
		id, known, _ = m.findID(string(repo), p.ID, max(now, m.logTimeMs)) // a read error is left for Apply to report
	}
	if known {
		c, _ := m.loadCancelRecord(string(repo), id.Seq)
		known = c.ErasedAt != 0 && !originOf(p.Raw).Follows(id.Origin)
	}
	if !known && len(p.Producer) > 0 {
		_, code, _ := m.Receipt(repo, p.Producer, p.Epoch, p.Sequence)
		known = code != OK
	}
	if !known {
		return
	}
	if p.Raw, p.Tail, p.RawCRC = nil, nil, 0; p.ContentCRC != id.CRC {
		p.ContentCRC = ^id.CRC // hide the real checksum, but keep a mismatch so that the receipt reports different content
	}
}
