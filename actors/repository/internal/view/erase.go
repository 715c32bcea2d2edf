package view

import (
	"slices"
	"unicode/utf8"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/storage"
)

// IsErasedID reports whether an id was erased, and no data with this id has entered the log since.
func (m *View) IsErasedID(repo, id []byte) bool {
	return m.state.ErasedIDs.Index(string(repo), id) != 0
}

// TracesOfID returns the sorted sequences of all packets with the given id that still have a record: the id itself, a result, output,
// or superseded metadata. Expired records are included. Call it on a snapshot, because it reads all such records of the repository.
func (m *View) TracesOfID(repo, id []byte) (seqs []record.Seq, err error) {
	name, want, ns := string(repo), record.HashID(id), m.state.Namespace(namespace.Of(repo))
	if ns == nil {
		return nil, nil
	}
	scan := func(key []byte, hash func(v []byte) record.IDHash) { // a damaged record must not prevent the erase
		if prefix := state.WithoutSeq(key); err == nil {
			err = m.state.Scan(prefix, storage.PrefixEnd(prefix), func(k, v []byte) bool {
				if hash(v) == want {
					seqs = state.InsertSorted(seqs, record.LastSeqOf(k))
				}
				return true
			})
		}
	}
	for _, g := range slices.Concat(ns.Groups, m.state.DeletedGroups) {
		scan(m.state.Keys.OldestMetadata(g.Cfg.ID, name, 0), func(v []byte) record.IDHash { return (*record.Metadata)(&v).ID() })
		scan(m.state.Keys.Output(g.Cfg.ID, name, 0), func(v []byte) record.IDHash { var o record.Output; _ = o.Decode(v); return o.ID })
		for b := range m.state.BucketsOf(ns) {
			scan(m.state.Keys.Result(b.ID, g.Cfg.ID, name, 0), func(v []byte) record.IDHash { o, _ := record.DecodeOutcome(v); return o.ID })
		}
	}
	for _, key := range m.state.KeysOfID(name, id) {
		var x record.ID
		if found, _ := m.state.GetRecord(key, x.Decode); found {
			seqs = state.InsertSorted(seqs, x.Seq)
		}
	}
	return seqs, err
}

// IDOf returns the id that is stored for a sequence, or nil. It reads all ids of the repository, so use a snapshot.
func (m *View) IDOf(repo []byte, seq record.Seq) (id []byte, err error) {
	seq, err = m.PublishedSeq(repo, seq)
	for _, prefix := range m.state.KeysOfID(string(repo), nil) {
		if id != nil || err != nil {
			break
		}
		err = m.state.Scan(prefix, storage.PrefixEnd(prefix), func(k, v []byte) bool {
			if x := (record.ID{}); x.Decode(v) == nil && x.Seq == seq && utf8.Valid(k[len(prefix):]) { // only internal ids are not UTF-8: see LatestID
				id = slices.Clone(k[len(prefix):])
			}
			return id == nil
		})
	}
	return id, err
}

// These constants limit the number and the total size of the runs in one EraseID step.
const (
	MaxBlankedRuns  = 256
	maxBlankedBytes = 2 << 20
)

// PlanEraseID returns the final steps of an erase by id. Call it on a snapshot, because it reads all runs of the repository.
func (m *View) PlanEraseID(repo, id []byte) (steps []EraseID, err error) {
	r, err := m.state.LoadRepo(repo)
	step, size := EraseID{Repo: repo}, uint32(0)
	for priority := record.Priority(0); priority < record.Priorities && err == nil && !m.IsErasedID(repo, id); priority++ {
		var x *record.Run
		for seq := r.Priorities[priority].First; r.Priorities[priority].Count > 0; seq = x.Last() + 1 {
			if x, err = m.state.ProbeRun(r, priority, seq); x == nil || err != nil {
				break
			}
			first, last := x.Packets[0], x.Packets[len(x.Packets)-1]
			if first.Seq >= seq && first.Offset == x.Base && last.Offset+last.Length == x.End && int(last.Seq-first.Seq) < len(x.Packets) {
				continue // no packet was removed from this run, so there is nothing to blank
			}
			if step.Runs, size = append(step.Runs, last.Seq), size+x.End-x.Base; len(step.Runs) == MaxBlankedRuns || size >= maxBlankedBytes {
				steps, step.Runs, size = append(steps, step), nil, 0
			}
		}
	}
	step.ID = id
	return append(steps, step), err
}

// LostSinceErase reports whether a worker may be sending data about an erased packet: its lease began before the partition's last erase,
// and no longer covers the packet. Apply would ignore that data, and the leader must keep it out of the log. Once true, the result stays
// true, so entries in flight cannot change it.
func (m *View) LostSinceErase(id record.GroupID, repo []byte, token record.Token, seq record.Seq) bool {
	g := m.state.Group(id)
	if earlier := uint64(token) <= m.state.LastErase; !earlier || g == nil {
		return earlier
	}
	defer m.state.Repos.Trim()
	r, l, err := m.state.LoadRepoLane(g, repo)
	if err != nil || l.Token != token || seq <= l.Cursors[l.LeasePriority] {
		return err == nil // a read error is left for Apply to report
	}
	p, err := m.state.NextWaiting(g, r, l, l.LeasePriority, seq-1) // it may be done ahead, or returned and then withdrawn
	return err == nil && p.Info.Seq != seq
}

// ReplacedSinceErase returns what a leased packet has superseded, without erased metadata. granted is the description in the lease's grant.
func (m *View) ReplacedSinceErase(id record.GroupID, repo []byte, token record.Token, seq record.Seq, granted *state.Replaced) *state.Replaced {
	if uint64(token) > m.state.LastErase {
		return granted
	}
	defer m.state.Repos.Trim()
	if g := m.state.Group(id); g != nil {
		if r, l, err := m.state.LoadRepoLane(g, repo); err == nil {
			if x, err := m.state.ReplacedBy(g, r, l, l.LeasePriority, seq); x != nil && err == nil {
				return x
			}
		}
	}
	return &state.Replaced{Count: granted.Count} // the lease has ended, or the state cannot be read
}

// StripResend removes the payload and its checksums from a packet whose position is already used, or whose id belongs
// to an erased packet. Apply needs only the position or the id to answer. If the record of that position or id has
// expired meanwhile, Apply refuses the packet with Void. The last argument is the caller's current time.
func (m *View) StripResend(repo []byte, p *PublishPacket, now int64) {
	defer m.state.Repos.Trim()
	var id record.ID
	var known bool
	if len(p.ID) > 0 {
		id, known, _ = m.state.FindID(string(repo), p.ID, max(now, m.state.LogTimeMs)) // a read error is left for Apply to report
	}
	if known {
		from, now := wire.ProvenanceOf(wire.OtherFields(p.Raw)), max(now, m.state.LogTimeMs)
		stored, decided, _ := m.state.FindCopy(string(repo), p.ID, wire.ParsePlace(string(from.Origin)), &id, now)
		c, _ := m.state.LoadCancelRecord(string(repo), id.Seq)
		if known = c.ErasedAt != 0 && (stored || !decided) && !m.state.IsOutlived(string(repo), &id, &from, now); known && stored {
			p.ContentCRC, id.Kind = id.CRC, 0 // a later copy may have the id, and a mirror would resolve a conflict by sending the content again
		}
	}
	if !known && len(p.Producer) > 0 {
		_, code, _ := m.Receipt(repo, p.Producer, p.Epoch, p.Sequence)
		known = code != state.OK
	}
	if !known {
		return
	}
	differs := id.Fingerprint().Differs(record.FingerprintOf(p.ContentCRC, wire.KindOf(wire.OtherFields(p.Raw))))
	if p.Raw, p.Tail, p.RawCRC = nil, nil, 0; differs {
		p.ContentCRC = ^id.CRC // hide the real checksum, but keep a mismatch so that the receipt reports different content
	}
}

// PublishPacket is one packet of a publish command. AddPacket copies its slices.
type PublishPacket struct {
	Raw            []byte // the packet's protobuf bytes, as sent, or packed
	Tail           []byte // appended to Raw, so that adding a missing checksum needs no copy
	RawCRC         uint32 // CRC-32C of Raw and Tail
	ContentCRC     uint32
	Priority       record.Priority
	ID             []byte
	Producer       []byte // empty: no position
	Epoch          uint64
	Sequence       uint64
	TTLMs          uint64 // 0: none
	DeliverAfterMs uint64
	// RequireRepo makes Apply refuse the packet if its repository does not exist yet.
	RequireRepo bool
	// Timer, if not nil, makes Apply store the packet as a timer. It excludes DeliverAfterMs.
	Timer *wire.Timer
}

// EraseID is one step in erasing the remaining data of a packet id. [View.PlanEraseID] returns the steps.
type EraseID struct {
	Repo, ID []byte       // ID is set only in the last step, which makes the replicas scrub their files
	Runs     []record.Seq // the runs whose spill records must be blanked, each identified by one of its sequences
}
