package view

import (
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// StoredPayload is the payload of a retained packet, a dead letter or a redriven packet.
type StoredPayload struct {
	Ref record.Ref
	// Seqs has the sequences that the packet has or had, newest first.
	Seqs []record.Seq
	// AcceptedMs is when the packet was accepted or redriven.
	AcceptedMs int64
}

// FirstSeq returns the sequence under which the packet was published.
func (p *StoredPayload) FirstSeq() record.Seq { return p.Seqs[len(p.Seqs)-1] }

// PayloadWalk lists a repository's stored payloads in short steps, so that entries can be applied in
// between: first the retained packets, then each group's redriven packets and dead letters. A
// payload is listed once for each of these records.
type PayloadWalk struct {
	Repo []byte
	// From is the lowest sequence to list.
	From record.Seq
	// SkipRetained omits the retained packets.
	SkipRetained bool
	// If FirstPages is set, only the first page of each kind of record is listed. Together these pages include the lowest sequences.
	FirstPages bool

	groups []record.GroupID // still to visit, once SkipRetained is set
	begun  bool
	part   record.Priority // the priority of the redriven packets being listed; the value Priorities selects the dead letters
	next   record.Seq      // within the current part
}

// Done reports whether the walk has listed all payloads.
func (w *PayloadWalk) Done() bool { return w.begun && w.SkipRetained && len(w.groups) == 0 }

// WalkPayloads continues w, and returns at most limit payloads. It may return none before w is done.
func (m *View) WalkPayloads(w *PayloadWalk, limit int) (list []StoredPayload, err error) {
	r, err := m.state.LoadRepo(w.Repo)
	if err != nil {
		return nil, err
	}
	defer m.state.Repos.Trim()
	if !w.begun {
		w.begun = true
		for _, g := range m.groupsIn(namespace.Of(r.ID)) {
			if g.TakesRepo(r.ID) {
				w.groups = append(w.groups, g.Cfg.ID)
			}
		}
	}
	from := max(w.next, w.From, 1)
	switch {
	case !w.SkipRetained:
		list, err = m.retainedPayloads(w.Repo, from, limit)
	case len(w.groups) == 0:
		return nil, nil
	case w.part < record.Priorities:
		list, err = m.redrivenPayloads(w.groups[0], r, w.part, from, limit)
	default:
		list, err = m.deadPayloads(w.groups[0], r, from, limit)
	}
	w.advance(list, limit)
	return list, err
}

func (w *PayloadWalk) advance(page []StoredPayload, limit int) {
	switch w.next = 0; {
	case len(page) == limit && !w.FirstPages:
		w.next = page[limit-1].Seqs[0] + 1
	case !w.SkipRetained:
		w.SkipRetained = true
	case w.part < record.Priorities:
		w.part++
	default:
		w.groups, w.part = w.groups[1:], 0
	}
}

func (m *View) retainedPayloads(repo []byte, from record.Seq, limit int) (list []StoredPayload, err error) {
	packets, err := m.Packets(repo, from, limit, nil)
	for _, x := range packets {
		list = append(list, StoredPayload{x.Ref, []record.Seq{x.Seq}, x.AcceptedMs})
	}
	return list, err
}

func (m *View) redrivenPayloads(id record.GroupID, r *state.Repo, priority record.Priority, from record.Seq, limit int) (list []StoredPayload, err error) {
	g := m.state.Group(id)
	if g == nil {
		return nil, nil
	}
	packets, err := m.state.ListRedriven(g, r, priority, from-1, limit)
	for _, x := range packets {
		list = append(list, StoredPayload{x.Ref, record.AllSeqs(x.Seq, x.RedriveOf, x.EarlierSeqs), x.AcceptedMs})
	}
	return list, err
}

func (m *View) deadPayloads(id record.GroupID, r *state.Repo, from record.Seq, limit int) (list []StoredPayload, err error) {
	err = m.state.EachDead(m.state.Reader.Scan, id, r.ID, from, func(seq record.Seq, x record.Dead) bool {
		list = append(list, StoredPayload{x.Ref, record.AllSeqs(seq, x.RedriveOf, x.EarlierSeqs), x.AcceptedMs})
		return len(list) < limit
	})
	return list, err
}

// References visits every payload that the state refers to: those of retained packets, redriven
// packets and dead letters. A payload with two references is visited twice. References stops at the
// first error. The state must not change during the call.
func (m *View) References(visit func(record.Ref) error) error {
	if err := m.inlineRefs(visit); err != nil {
		return err
	}
	if err := m.runRefs(visit); err != nil {
		return err
	}
	err := m.state.ScanTable(record.TableDead, func(k, v []byte) error {
		var x record.Dead
		if err := x.Decode(v); err != nil {
			return state.Corrupt(k, err.Error())
		}
		return visit(x.Ref)
	})
	if err != nil {
		return err
	}
	return m.state.ScanTable(record.TableRedriven, func(k, v []byte) error {
		var x record.Redriven
		if err := x.Decode(v); err != nil {
			return state.Corrupt(k, err.Error())
		}
		return visit(x.Ref)
	})
}

// inlineRefs visits the payloads of inline runs.
func (m *View) inlineRefs(visit func(record.Ref) error) error {
	var x record.Run
	var r record.Repo
	return m.state.ScanTable(record.TableRepo, func(k, v []byte) (err error) {
		if !record.HasInline(v) {
			return nil
		}
		r = r.Emptied()
		decodeErr := r.Decode(v)
		if decodeErr == nil {
			decodeErr = r.Inline.Each(func(inline *record.InlineRun) bool {
				inline.CopyTo(&x)
				err = visit(x.Ref(0))
				return err == nil
			})
		}
		if decodeErr != nil {
			return state.Corrupt(k, decodeErr.Error())
		}
		return err
	})
}

// runRefs visits the payloads of runs that have their own records.
func (m *View) runRefs(visit func(record.Ref) error) error {
	var x record.Run
	return m.state.ScanTable(record.TableRun, func(k, v []byte) error {
		name, priority, _, ok := record.SplitPrioritySeq(k[3:])
		if !ok {
			return state.Corrupt(k, "run")
		}
		if err := x.Decode(v); err != nil {
			return state.Corrupt(k, err.Error())
		}
		r, err := m.state.LoadRepo(name)
		if err != nil {
			return err
		}
		defer m.state.Repos.Trim()
		s := &r.Priorities[priority]
		if s.Count == 0 || x.Last() < s.First {
			return nil
		}
		for i := x.IndexAbove(s.First - 1); i < len(x.Packets); i++ {
			if err := visit(x.Ref(i)); err != nil {
				return err
			}
		}
		return nil
	})
}
