package repository

import (
	"bytes"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

// DeadLetter is a packet that a group gave up.
type DeadLetter struct {
	Repo     string
	Seq      Seq
	Reason   Reason
	Attempts uint32
	Failures []Failure // the last attempts, oldest first
	AtMs     int64
	// RedriveOf is the sequence of the dead letter that it was redriven from, or 0.
	RedriveOf Seq
	// FirstSeq is the sequence under which it was published, if it was redriven.
	FirstSeq Seq
	Ref      Ref
	// AcceptedMs is when the packet was accepted, not when it became a dead letter.
	AcceptedMs int64
}

// Error returns the error text of the last attempt.
func (x *DeadLetter) Error() string { return record.FailureHistory(x.Failures).LastError() }

// Worker returns the worker of the last failed attempt, or the zero value.
func (x *DeadLetter) Worker() Worker { return record.FailureHistory(x.Failures).Newest().Worker }

// Cursor returns the cursor with which DeadLetters continues after x.
func (x *DeadLetter) Cursor() []byte {
	return record.AppendU64(record.AppendRepo([]byte(nil), x.Repo), uint64(x.Seq))
}

// deadRange returns the key range of the dead letters under prefix. If given, repo limits it to one
// repository, and the cursor after is its exclusive start.
func deadRange(prefix, repo, after []byte) (lower, upper []byte) {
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

// scanDead scans a group's dead letters, starting no lower than the group's scan floor.
func (m *View) scanDead(scan record.ScanFunc, id GroupID, lower, upper []byte, visit func(k, v []byte) (bool, error)) error {
	g := m.group(id)
	if g == nil {
		return scanChecked(scan, lower, upper, visit)
	}
	return scanChecked(func(lower, upper []byte, visit func(k, v []byte) bool) error {
		return g.deadFloor.Scan(scan, m.keys.GroupPrefix(record.TableDead, id), lower, upper, visit)
	}, lower, upper, visit)
}

// DeadLetters lists a group's dead letters by repository and sequence. If repo is given, it lists
// only that repository's. cursor is nil for the first page; next is nil after the last.
func (m *View) DeadLetters(id GroupID, repo, cursor []byte, limit int) (dead []DeadLetter, next []byte, err error) {
	lower, upper := deadRange(m.keys.GroupPrefix(record.TableDead, id), repo, cursor)
	return m.listDead(m.state.Scan, id, lower, upper, limit)
}

// listDead returns a group's dead letters in [lower, upper), up to the given limit. If it reaches the limit, it
// also returns the cursor for the next page.
func (m *View) listDead(scan record.ScanFunc, id GroupID, lower, upper []byte, limit int) (dead []DeadLetter, next []byte, err error) {
	err = m.scanDead(scan, id, lower, upper, func(k, v []byte) (bool, error) {
		if len(dead) == limit {
			return false, nil
		}
		x, ok := decodeDead(k, v)
		if !ok {
			return false, corrupt(k, "dead letter")
		}
		dead = append(dead, x)
		return len(dead) != limit, nil
	})
	if len(dead) == limit && limit > 0 && err == nil {
		next = dead[limit-1].Cursor()
	}
	return dead, next, err
}

func decodeDead(key, v []byte) (DeadLetter, bool) {
	name, seq, ok := record.SplitSeq(key[7:])
	var x record.Dead
	if !ok || x.Decode(v) != nil {
		return DeadLetter{}, false
	}
	return describeDead(string(name), seq, &x), true
}

func describeDead(repo string, seq Seq, x *record.Dead) DeadLetter {
	return DeadLetter{
		Repo: repo, Seq: seq, Reason: x.Reason,
		Attempts: x.Attempts, Failures: x.Failures, AtMs: x.AtMs, RedriveOf: x.RedriveOf, Ref: x.Ref, AcceptedMs: x.AcceptedMs,
		FirstSeq: record.FirstSeq(x.RedriveOf, x.EarlierSeqs),
	}
}

// DeadLetter looks up one dead letter.
func (m *View) DeadLetter(id GroupID, repo []byte, seq Seq) (DeadLetter, bool, error) {
	key := cloneKey(m.keys.Dead(id, string(repo), seq))
	v, ok, err := m.state.Get(key)
	if err != nil || !ok {
		return DeadLetter{}, false, err
	}
	x, ok := decodeDead(key, v)
	if !ok {
		return x, false, corrupt(key, "dead letter")
	}
	return x, true, nil
}

// maxDeadSearched limits how many dead letters FindDeadLetter examines in a group.
const maxDeadSearched = 100

// FindDeadLetter returns the first group in which a packet is a dead letter, and its sequence there. That
// differs from seq if the packet was redriven and failed again. FindDeadLetter reads nothing if no group
// has dead letters.
func (m *View) FindDeadLetter(repo []byte, seq Seq) (group string, at Seq, err error) {
	for _, g := range m.groupsIn(namespace.Of(repo)) {
		if x, err := m.searchDead(m.state.Scan, g, string(repo), seq, maxDeadSearched); x.Seq != 0 || err != nil {
			return g.Cfg.Name, x.Seq, err
		}
	}
	return "", 0, nil
}

// searchDead returns the group's dead letter whose current or earlier sequence is seq, or the zero value. The
// search starts at seq, because a redrive only raises the sequence. The limit counts the examined dead letters.
func (m *View) searchDead(scan record.ScanFunc, g *group, repo string, seq Seq, limit int) (DeadLetter, error) {
	if g.Dead == 0 {
		return DeadLetter{}, nil
	}
	found, examined := DeadLetter{}, 0
	err := m.eachDead(scan, g.Cfg.ID, repo, seq, func(at Seq, x record.Dead) bool {
		if at == seq || x.RedriveOf == seq || slices.Contains(x.EarlierSeqs, seq) {
			found = describeDead(repo, at, &x)
		}
		examined++
		return found.Seq == 0 && examined < limit
	})
	return found, err
}

// eachDead visits a lane's dead letters from a sequence on, until visit returns false.
func (m *View) eachDead(scan record.ScanFunc, id GroupID, repo string, from Seq, visit func(Seq, record.Dead) bool) error {
	lower := cloneKey(m.keys.Dead(id, repo, from))
	return m.scanDead(scan, id, lower, storage.PrefixEnd(lower[:len(lower)-8]), func(k, v []byte) (bool, error) {
		var x record.Dead
		if err := x.Decode(v); err != nil {
			return false, corrupt(k, err.Error())
		}
		return visit(record.LastSeqOf(k), x), nil
	})
}

// loadDead reads a dead letter; ok is false if there is none.
func (m *View) loadDead(gid GroupID, repo string, seq Seq) (x record.Dead, ok bool, err error) {
	ok, err = m.getRecord(m.keys.Dead(gid, repo, seq), x.Decode)
	return x, ok, err
}
