package state

import (
	"bytes"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/storage"
)

// DeadLetter is a packet that a group gave up.
type DeadLetter struct {
	Repo     string
	Seq      record.Seq
	Reason   record.Reason
	Attempts uint32
	Failures []record.Failure // the last attempts, oldest first
	AtMs     int64
	// RedriveOf is the sequence of the dead letter that it was redriven from, or 0.
	RedriveOf record.Seq
	// FirstSeq is the sequence under which it was published, if it was redriven.
	FirstSeq record.Seq
	Ref      record.Ref
	// AcceptedMs is when the packet was accepted, not when it became a dead letter.
	AcceptedMs int64
}

// Error returns the error text of the last attempt.
func (x *DeadLetter) Error() string { return record.FailureHistory(x.Failures).LastError() }

// Worker returns the worker of the last failed attempt, or the zero value.
func (x *DeadLetter) Worker() record.Worker { return record.FailureHistory(x.Failures).Newest().Worker }

// Cursor returns the cursor with which DeadLetters continues after x.
func (x *DeadLetter) Cursor() []byte {
	return record.AppendU64(record.AppendRepo([]byte(nil), x.Repo), uint64(x.Seq))
}

// DeadRange returns the key range of the dead letters that have the given key prefix. If a repository is given, the
// range covers only that repository. If the last argument holds a cursor, the range starts after that cursor.
func DeadRange(prefix, repo, after []byte) (lower, upper []byte) {
	lower, upper = bytes.Clone(prefix), storage.PrefixEnd(prefix)
	if len(repo) > 0 {
		lower = record.AppendRepo(lower, repo)
		upper = storage.PrefixEnd(lower)
	}
	if len(after) > 0 {
		if from := append(append(bytes.Clone(prefix), after...), 0); bytes.Compare(from, lower) > 0 {
			lower = from
		}
	}
	return lower, upper
}

// ScanDead scans a group's dead letters, starting no lower than the group's scan floor.
func (st *Partition) ScanDead(scan record.ScanFunc, id record.GroupID, lower, upper []byte, visit func(k, v []byte) (bool, error)) error {
	g := st.Group(id)
	if g == nil {
		return ScanChecked(scan, lower, upper, visit)
	}
	return ScanChecked(func(lower, upper []byte, visit func(k, v []byte) bool) error {
		return g.DeadFloor.Scan(scan, st.Keys.GroupPrefix(record.TableDead, id), lower, upper, visit)
	}, lower, upper, visit)
}

// ListDead returns a group's dead letters in [lower, upper), up to the given limit. If it reaches the limit, it
// also returns the cursor for the next page.
func (st *Partition) ListDead(scan record.ScanFunc, id record.GroupID, lower, upper []byte, limit int) (dead []DeadLetter, next []byte, err error) {
	err = st.ScanDead(scan, id, lower, upper, func(k, v []byte) (bool, error) {
		if len(dead) == limit {
			return false, nil
		}
		x, ok := DecodeDead(k, v)
		if !ok {
			return false, Corrupt(k, "dead letter")
		}
		dead = append(dead, x)
		return len(dead) != limit, nil
	})
	if len(dead) == limit && limit > 0 && err == nil {
		next = dead[limit-1].Cursor()
	}
	return dead, next, err
}

func DecodeDead(key, v []byte) (DeadLetter, bool) {
	name, seq, ok := record.SplitSeq(key[7:])
	var x record.Dead
	if !ok || x.Decode(v) != nil {
		return DeadLetter{}, false
	}
	return describeDead(string(name), seq, &x), true
}

func describeDead(repo string, seq record.Seq, x *record.Dead) DeadLetter {
	return DeadLetter{
		Repo: repo, Seq: seq, Reason: x.Reason,
		Attempts: x.Attempts, Failures: x.Failures, AtMs: x.AtMs, RedriveOf: x.RedriveOf, Ref: x.Ref, AcceptedMs: x.AcceptedMs,
		FirstSeq: record.FirstSeq(x.RedriveOf, x.EarlierSeqs),
	}
}

// SearchDead returns the group's dead letter whose current or earlier sequence is seq, or the zero value. The
// search starts at seq, because a redrive only raises the sequence. The limit counts the examined dead letters.
func (st *Partition) SearchDead(scan record.ScanFunc, g *Group, repo string, seq record.Seq, limit int) (DeadLetter, error) {
	if g.Dead == 0 {
		return DeadLetter{}, nil
	}
	found, examined := DeadLetter{}, 0
	err := st.EachDead(scan, g.Cfg.ID, repo, seq, func(at record.Seq, x record.Dead) bool {
		if at == seq || x.RedriveOf == seq || slices.Contains(x.EarlierSeqs, seq) {
			found = describeDead(repo, at, &x)
		}
		examined++
		return found.Seq == 0 && examined < limit
	})
	return found, err
}

// EachDead visits a lane's dead letters from a sequence on, until visit returns false.
func (st *Partition) EachDead(scan record.ScanFunc, id record.GroupID, repo string, from record.Seq, visit func(record.Seq, record.Dead) bool) error {
	lower := CloneKey(st.Keys.Dead(id, repo, from))
	return st.ScanDead(scan, id, lower, storage.PrefixEnd(lower[:len(lower)-8]), func(k, v []byte) (bool, error) {
		var x record.Dead
		if err := x.Decode(v); err != nil {
			return false, Corrupt(k, err.Error())
		}
		return visit(record.LastSeqOf(k), x), nil
	})
}

// LoadDead reads a dead letter; ok is false if there is none.
func (st *Partition) LoadDead(gid record.GroupID, repo string, seq record.Seq) (x record.Dead, ok bool, err error) {
	ok, err = st.GetRecord(st.Keys.Dead(gid, repo, seq), x.Decode)
	return x, ok, err
}
