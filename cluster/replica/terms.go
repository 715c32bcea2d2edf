package replica

import (
	"encoding/binary"
	"errors"
	"sort"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/storage"
)

// TermStart records that the entries from index First up to the next TermStart have term Term.
type TermStart struct{ Term, First uint64 }

// Terms lists the terms of a log's entries, oldest first, including truncated entries. For entries
// before the first TermStart, only an upper bound is known: that TermStart's term. A leader sends
// its Terms with a snapshot, so that the receiver can compare its own committed entries with those
// that the snapshot covers.
//
// Two logs with the same term at one index are identical up to that index. So a list that matches a
// log's last entry describes the whole log.
//
// Terms slices are shared: they are replaced, never modified.
type Terms []TermStart

// maxTerms limits the list. Older terms are dropped.
const maxTerms = 1024

// at returns the term of the entry at index, or false if it is unknown.
func (t Terms) at(index uint64) (uint64, bool) {
	t = t.upTo(index)
	if len(t) == 0 {
		return 0, false
	}
	return t[len(t)-1].Term, true
}

// upTo returns the terms of the entries up to index.
func (t Terms) upTo(index uint64) Terms {
	n := sort.Search(len(t), func(i int) bool { return t[i].First > index })
	return t[:n:n]
}

// forLogEnding returns the terms of a log whose last entry is last. t may be from an older or newer
// log, or outdated by a build that did not maintain it. If t does not match, the result describes
// only the last entry.
func (t Terms) forLogEnding(last storage.Position) Terms {
	t = t.upTo(last.Index)
	if term, known := t.at(last.Index); known && term == last.Term {
		return t
	}
	return Terms{{Term: last.Term, First: last.Index}}
}

// withAppended returns the terms after entries are appended, possibly overwriting others, and
// reports whether they changed.
func (t Terms) withAppended(entries []storage.Entry) (Terms, bool) {
	if len(entries) == 0 {
		return t, false
	}
	first, last := entries[0].Index, entries[len(entries)-1].Term
	if n := len(t); n > 0 && t[n-1].First < first && t[n-1].Term == last {
		return t, false
	}
	next := t.upTo(first - 1)
	for i := range entries {
		if n := len(next); n == 0 || next[n-1].Term != entries[i].Term {
			next = append(next, TermStart{entries[i].Term, entries[i].Index})
		}
	}
	return next[max(0, len(next)-maxTerms):], true
}

const termsVersion = 1

// Marshal encodes t for the log and for snapshots: version u8, then for each TermStart the increase
// of Term and of First over the previous one, as uvarints.
func (t Terms) Marshal() []byte {
	b, before := []byte{termsVersion}, TermStart{}
	for _, s := range t {
		b = binary.AppendUvarint(b, s.Term-before.Term)
		b = binary.AppendUvarint(b, s.First-before.First)
		before = s
	}
	return b
}

var errTerms = errors.New("unreadable list of a log's terms")

// ParseTerms decodes the output of Marshal.
func ParseTerms(b []byte) (Terms, error) {
	if len(b) == 0 || b[0] != termsVersion {
		return nil, errTerms
	}
	var t Terms
	for b, s := b[1:], (TermStart{}); len(b) > 0; t = append(t, s) {
		term, n := binary.Uvarint(b)
		if n <= 0 {
			return nil, errTerms
		}
		first, m := binary.Uvarint(b[n:])
		if m <= 0 || len(t) > 0 && (term == 0 || first == 0) || s.Term+term < s.Term || s.First+first < s.First {
			return nil, errTerms
		}
		s, b = TermStart{s.Term + term, s.First + first}, b[n+m:]
	}
	return t, nil
}

// compareSnapshot looks for committed entries that differ from those that a snapshot covers. Raft
// would silently replace them or, if the snapshot is older than the log, acknowledge the leader's
// entries without having them.
func (r *Replica) compareSnapshot(m *pb.Message) error {
	in := InstallOf(m.GetSnapshot())
	return r.Compare(Agreed{To: in.To.Index, Terms: in.Terms, By: storage.ReplicaID(m.GetFrom()), Term: m.GetTerm()})
}

// Agreed holds the terms of a group's committed entries, as reported by one of its replicas.
type Agreed struct {
	// To is the index of the last of these entries.
	To    uint64
	Terms Terms
	// By is the reporting replica, and Term is its current term.
	By   storage.ReplicaID
	Term uint64
}

// CommittedTerms returns the terms of the entries that the replica knows to be committed.
func (s *Status) CommittedTerms() Terms { return s.Terms.upTo(s.Commit) }

// Compare returns a *Contradicted if this replica has committed entries that differ from those in
// a. Entries after a.To are not compared.
func (r *Replica) Compare(a Agreed) error {
	if len(a.Terms) == 0 {
		return nil
	}
	upTo, first := min(r.hardState.Commit, a.To), r.log.truncated.Index
	differs := func(index uint64) bool {
		own, known := r.terms.at(index)
		if !known && index >= first {
			own, known = r.termAt(index)
		}
		theirs, exact := a.Terms.at(index)
		return known && (exact && own != theirs || own > a.Terms[0].Term && !exact)
	}
	if !differs(upTo) {
		return nil
	}
	if upTo <= first {
		return r.divergenceError(a.By, a.Term, first)
	}
	from := first + uint64(sort.Search(int(upTo-first), func(i int) bool { return differs(first + uint64(i)) }))
	if from <= a.Terms[0].First {
		from = first // earlier entries may differ too
	}
	return r.divergenceError(a.By, a.Term, from)
}
