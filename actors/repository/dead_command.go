package repository

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/decode"
)

// DeadAction is an operation on dead letters.
type DeadAction uint8

// The actions. They are stored in the log: never renumber.
const (
	DeadRedrive DeadAction = 1
	DeadDiscard DeadAction = 2
)

// DeadFilter selects dead letters of a group. They are visited by repository and sequence.
type DeadFilter struct {
	Group   GroupID
	Repo    []byte // empty: all repositories
	Seq     Seq    // 0: all sequences
	Reason  Reason // 0: any
	SinceMs int64  // earliest time of the dead letter, in log time; 0: no limit
	UntilMs int64  // latest time of the dead letter; 0: no limit
	After   []byte // DeadOutcome.Next of the previous command; nil at first
	Tag     uint64 // identifies this command's outcome among those of the entry
}

// Matches reports whether a dead letter matches the filter's reason and time range.
func (f *DeadFilter) Matches(x *DeadLetter) bool {
	return (f.Reason == 0 || x.Reason == f.Reason) && x.AtMs >= f.SinceMs && (f.UntilMs == 0 || x.AtMs <= f.UntilMs)
}

// applyDeadLetters applies a command that redrives or discards dead letters.
func (m *Machine) applyDeadLetters(body []byte) error {
	d := decode.New(body)
	action := DeadAction(d.Byte())
	f := DeadFilter{Group: GroupID(d.Uvarint()), Repo: d.Bytes(), Seq: Seq(d.Uvarint()), Reason: Reason(d.Byte())}
	f.SinceMs, f.UntilMs = int64(d.Uvarint()), int64(d.Uvarint())
	f.After, f.Tag = d.Bytes(), d.Uvarint()
	limit := readLimit(&d)
	if action != DeadRedrive && action != DeadDiscard {
		d.Fail()
	}
	if d.Err() != nil {
		return fmt.Errorf("decode command about dead letters: %w", d.Err())
	}
	out := DeadOutcome{Code: UnknownGroup}
	if g := m.state.Group(f.Group); g != nil {
		var err error
		if out, err = m.redriveOrDiscard(g, action, &f, limit); err != nil {
			return err
		}
	}
	out.Tag = f.Tag
	m.eff.Results.Dead = append(m.eff.Results.Dead, out)
	return nil
}

func (m *Machine) redriveOrDiscard(g *state.Group, action DeadAction, f *DeadFilter, limit int) (out DeadOutcome, err error) {
	var list []DeadLetter
	if list, out.Examined, out.Next, err = m.selectDeadLetters(f, limit); err != nil {
		return out, err
	}
	do := m.discardDeadLetter
	if action == DeadRedrive {
		do = m.redriveDeadLetter
	}
	for i := range list {
		done, err := do(g, list[i].Repo, list[i].Seq)
		if err != nil {
			return out, err
		}
		if done {
			out.Count++
		}
	}
	return out, nil
}

// selectDeadLetters examines the next limit dead letters and returns those that match f.
func (m *Machine) selectDeadLetters(f *DeadFilter, limit int) (list []DeadLetter, seen int, next []byte, err error) {
	lower, upper := state.DeadRange(m.state.Keys.GroupPrefix(record.TableDead, f.Group), f.Repo, f.After)
	if f.Seq != 0 {
		lower = bytes.Clone(m.state.Keys.Dead(f.Group, string(f.Repo), f.Seq))
		upper = append(bytes.Clone(lower), 0)
	}
	if list, next, err = m.state.ListDead(m.state.Scan, f.Group, lower, upper, limit); f.Seq != 0 { // a single dead letter has no next page
		next = nil
	}
	seen = len(list)
	return slices.DeleteFunc(list, func(x DeadLetter) bool { return !f.Matches(&x) }), seen, next, err
}
