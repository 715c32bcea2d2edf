package view

import (
	"bytes"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// maxNumericIDs limits how many ids NumericID examines.
const maxNumericIDs = 1024

// NumericID returns a packet's id if the id is known and consists of digits only. If the repository
// has more than maxNumericIDs such ids, it may return another packet's: a sender that uses numeric
// ids uses them for all packets.
func (m *View) NumericID(repo []byte, seq record.Seq) (id string, err error) {
	examined := 0
	for b := range m.state.BucketsOf(m.state.Namespace(namespace.Of(repo))) {
		prefix := state.CloneKey(m.state.Keys.ID(b.ID, string(repo), nil))
		scanErr := m.state.Reader.Scan(append(state.CloneKey(prefix), '0'), append(state.CloneKey(prefix), '9'+1), func(k, v []byte) bool {
			name := k[len(prefix):]
			if len(bytes.Trim(name, "0123456789")) > 0 {
				return true
			}
			examined++
			var x record.ID
			if x.Decode(v) == nil && x.Seq == seq || examined >= maxNumericIDs {
				id = string(name)
			}
			return id == ""
		})
		if scanErr != nil {
			return "", scanErr
		}
		if id != "" {
			break
		}
	}
	return id, nil
}

// OriginOf returns a packet's origin from the record of its id, or zero. It reads all ids of the repository, so use a snapshot.
func (m *View) OriginOf(repo []byte, seq record.Seq) (wire.Place, error) {
	id, err := m.IDOf(repo, seq)
	if id == nil || err != nil {
		return wire.Place{}, err
	}
	x, found, err := m.state.FindID(string(repo), id, m.state.LogTimeMs)
	if !found || x.Seq != seq {
		return wire.Place{}, err
	}
	return x.Origin, nil
}

// anyBucketExpired reports whether housekeeping can drop a bucket at now.
func (m *View) anyBucketExpired(now int64) bool {
	return len(m.state.Buckets) > 0 && m.state.BucketExpired(&m.state.Buckets[0], now) ||
		slices.ContainsFunc(m.state.SharedBuckets, func(b state.DedupBucket) bool { return m.state.BucketExpired(&b, now) })
}

// IsRenewed reports whether p would be accepted as a new packet although its id is known. The id's expiry is checked at
// the given time, or at the log time if that is later.
func (m *View) IsRenewed(repo []byte, p *wire.Packet, now int64) (bool, error) {
	defer m.state.Repos.Trim()
	now = max(now, m.state.LogTimeMs)
	known, found, err := m.state.FindID(string(repo), p.ID, now)
	if !found {
		return false, err
	}
	if outlived := m.state.IsOutlived(string(repo), &known, new(wire.ProvenanceOf(p.Raw)), now); outlived || !p.IDByContent {
		return outlived, nil
	}
	r, err := m.state.LoadRepo(repo)
	if err != nil {
		return false, err
	}
	reuse, err := m.state.MayReuse(r, &known, p.Raw, false, now)
	return !reuse, err
}

// FindConflict returns the id of a settlement's first next packet that is a conflict, or nil, and the sequence of the packet that has this
// id. The sequence is 0 for a timer, and for a packet that is not stored yet. earlier lists the packets that will be published before next.
func (m *View) FindConflict(repo string, earlier, next []PublishPacket, now int64) (id []byte, seq record.Seq, err error) {
	defer m.state.Repos.Trim()
	unstored := map[string]record.ID{}
	for i, p := range slices.Concat(earlier, next) {
		if len(p.ID) == 0 {
			continue
		}
		first, found := unstored[string(p.ID)]
		if !found {
			if first, found, err = m.findFirst(repo, &p, max(now, m.state.LogTimeMs)); err != nil {
				return nil, 0, err
			}
		}
		f := record.FingerprintOf(p.ContentCRC, wire.KindOf(p.Raw))
		if !found {
			unstored[string(p.ID)] = record.ID{CRC: f.Content, Kind: f.Kind}
		} else if i >= len(earlier) && f.Differs(first.Fingerprint()) {
			if conflict, err := m.state.IsConflict(repo, first.Seq, p.Raw); conflict || err != nil {
				return p.ID, first.Seq, err
			}
		}
	}
	return nil, 0, nil
}

// findFirst returns the record of the packet or pending timer that has the id of a next packet.
func (m *View) findFirst(repo string, p *PublishPacket, now int64) (record.ID, bool, error) {
	first, found, err := m.state.FindID(repo, p.ID, now)
	found = found && !m.state.IsOutlived(repo, &first, new(wire.ProvenanceOf(p.Raw)), now)
	if found || p.Timer == nil || err != nil {
		return first, found, err
	}
	return m.state.FindTimerWithID(repo, p.ID)
}

// KeyEras returns the eras of the packet keys. There are none below feature.KeyScopes.
func (m *View) KeyEras() record.KeyEras { return m.state.KeyEras }
