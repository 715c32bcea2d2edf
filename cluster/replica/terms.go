package replica

import (
	"encoding/binary"
	"errors"
	"sort"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/storage"
)

// TermStart says that a log's entries are of Term from index First on, up to the next
// TermStart.
type TermStart struct{ Term, First uint64 }

// Terms are the terms of a log's entries, oldest first. They reach back behind the log's
// truncation. Of entries before the first TermStart only one thing is known: their terms
// are not above it. A leader sends its Terms with a snapshot, so that a replica that was
// away can compare its committed entries with those that the snapshot stands for.
//
// Two logs that have the same term at one index are the same up to there. So a list that
// agrees with a log at its last entry describes all of that log.
//
// The slices are shared: they are never changed, only replaced.
type Terms []TermStart

// maxTerms bounds the list: older terms are forgotten.
const maxTerms = 1024

// at returns the term of the entry at index, or false if it is not known.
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

// forLogEnding returns what t says of a log that ends with last: t may have been written for an
// older or a newer log, or by a build that did not keep it.
func (t Terms) forLogEnding(last storage.Position) Terms {
	t = t.upTo(last.Index)
	if term, known := t.at(last.Index); known && term == last.Term {
		return t
	}
	return Terms{{Term: last.Term, First: last.Index}}
}

// withAppended returns the terms after entries were appended, which may overwrite others, and
// says whether that changed anything.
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

// Marshal lays the terms out, for the log and for snapshots: version u8, and for each
// TermStart by how much its term and its index are above those of the one before, each a
// uvarint.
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

// ParseTerms reads what Marshal wrote.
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

// compareSnapshot looks for committed entries that differ from those for which a snapshot
// stands. Raft would replace them, or, where the snapshot is the older one, acknowledge
// the leader's entries without having them.
func (r *Replica) compareSnapshot(m *pb.Message) error {
	in := InstallOf(m.GetSnapshot())
	return r.Compare(Agreed{To: in.To.Index, Terms: in.Terms, By: storage.ReplicaID(m.GetFrom()), Term: m.GetTerm()})
}

// Agreed are the terms of the entries that a group has committed, as one of its replicas knows them.
type Agreed struct {
	// To is the last of these entries. Terms says of which term it is.
	To    uint64
	Terms Terms
	// By is the replica, Term the one that it is in.
	By   storage.ReplicaID
	Term uint64
}

// CommittedTerms returns the terms of the entries that a replica knows to be committed.
func (s *Status) CommittedTerms() Terms { return s.Terms.upTo(s.Commit) }

// Compare looks for committed entries of this replica that differ from those of its group. The error is a Contradicted then. Entries
// behind a.To are not compared.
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
		from = first // what is before may differ as well
	}
	return r.divergenceError(a.By, a.Term, from)
}
