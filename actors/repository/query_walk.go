package repository

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// WalkStep is the next command of a group's walk. Get it from [View.PlanWalk], call ReadKinds, and
// propose it with [EntryBuilder.AddWalk]. A step that is outdated, or is applied twice, does no harm.
//
// Apply never reads the log, so it cannot know the kinds of stored packets. For a group that filters by
// kind, the step therefore says which of the packets at the walk's position the group takes. For a
// comparison (compare.go) it has their values.
type WalkStep struct {
	Group GroupID

	limit      int
	filter     Filter
	comparison comparison
	lastErase  uint64 // the index of the partition's last erase when the step was planned
	kinds      kindFindings
	unread     [][]record.Packet // for each span, its packets in order
}

// Limits of the payloads that one step reads. It reads at least one.
const (
	maxWalkPayloads = 1024
	maxWalkBytes    = 4 << 20
)

// kindFindings says which stored packets a group takes. It is sorted by repository and priority.
type kindFindings []kindSpan

// kindSpan covers all stored packets of a priority in (low, high].
type kindSpan struct {
	repo      string
	priority  Priority
	low, high Seq
	taken     []Seq        // sorted
	values    []foundValue // only in a comparison: the value of each packet in the taken list
}

func (s *kindSpan) takes(seq Seq) bool {
	_, found := slices.BinarySearch(s.taken, seq)
	return found
}

// find returns a priority's span, or an empty one.
func (f kindFindings) find(repo string, priority Priority) kindSpan {
	at, found := slices.BinarySearchFunc(f, repo, func(s kindSpan, repo string) int {
		return cmp.Or(strings.Compare(s.repo, repo), cmp.Compare(s.priority, priority))
	})
	if !found {
		return kindSpan{}
	}
	return f[at]
}

func (f kindFindings) append(b []byte, c comparison) []byte {
	for i := range f {
		s := &f[i]
		b = binary.AppendUvarint(append(record.AppendBytes(b, s.repo), byte(s.priority)), uint64(s.low))
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(s.high-s.low)), uint64(len(s.taken)))
		previous := s.low
		for _, seq := range s.taken {
			b, previous = binary.AppendUvarint(b, uint64(seq-previous)), seq
		}
		for _, v := range s.values {
			b = v.append(b, c)
		}
	}
	return b
}

func readKindFindings(d *decode.Decoder, c comparison) (f kindFindings) {
	for d.More() {
		s := kindSpan{repo: string(d.Bytes()), priority: Priority(d.Byte()), low: Seq(d.Uvarint())}
		s.high = s.low + Seq(d.Uvarint())
		for n, seq := d.Uvarint(), s.low; n > 0 && d.Err() == nil; n-- {
			seq += Seq(d.Uvarint())
			s.taken = append(s.taken, seq)
		}
		for c.by != "" && len(s.values) < len(s.taken) {
			s.values = append(s.values, readFoundValue(d, c))
		}
		if s.priority >= Priorities || s.high < s.low {
			d.Fail()
		}
		f = append(f, s)
	}
	return f
}

// nextWalking returns the group with a pending mark whose id follows after. After the last such group
// comes the first.
func (m *View) nextWalking(after GroupID) (next *group) {
	for g := range m.busyGroups() {
		if g.isWalking() && (next == nil || g.Cfg.ID-after-1 < next.Cfg.ID-after-1) {
			next = g
		}
	}
	return next
}

// PlanWalk returns a step of about limit repositories and packets, or nil if no group has a pending
// mark. Pass the Group of the previous step as after, so that the groups take turns.
func (m *View) PlanWalk(after GroupID, limit uint32) (*WalkStep, error) {
	g := m.nextWalking(after)
	if g == nil {
		return nil, nil
	}
	s := &WalkStep{Group: g.Cfg.ID, limit: int(min(max(limit, 1), maxLimit)), filter: g.Cfg.Filter, comparison: m.comparisonOf(g), lastErase: m.lastErase}
	if s.comparison.by == "" && (!g.byKind() || g.Walk.Pending[0].Kind != MarkSeek) {
		return s, nil
	}
	defer m.repos.trim()
	names, err := m.reposToWalk(g, s.limit)
	p := walkPlanner{m: m, g: g, step: s, packets: min(s.limit, maxWalkPayloads), bytes: maxWalkBytes}
	for i := 0; err == nil && i < len(names) && p.hasRoom(); i++ {
		if g.takesRepo(names[i]) {
			err = p.planLane(names[i])
		}
	}
	if err != nil {
		return nil, fmt.Errorf("plan walk of group %d: %w", g.Cfg.ID, err)
	}
	return s, nil
}

// walkPlanner lists the packets whose kinds a step needs.
type walkPlanner struct {
	m              *View
	g              *group
	step           *WalkStep
	packets, bytes int // that the step may still read
}

func (p *walkPlanner) hasRoom() bool { return p.packets > 0 && p.bytes > 0 }

func (p *walkPlanner) planLane(name string) error {
	r, err := p.m.loadRepo([]byte(name))
	if err != nil || r.RetainedPackets() == 0 {
		return err
	}
	l, err := p.m.loadLane(p.g, r)
	priority := Priority(0)
	if name == p.g.Walk.At {
		priority = p.g.Walk.Priority
	}
	for ; err == nil && priority < Priorities; priority++ {
		if p.step.comparison.by != "" {
			err = p.planComparison(r, l, priority)
		} else {
			err = p.planSpan(r, priority, p.m.unreadThrough(p.g, r, l, priority))
		}
	}
	return err
}

// unreadThrough returns the highest sequence that a seek must still read in a lane that filters by kind. The result can
// be above the cursor, because such a lane keeps no record of packets that were superseded or cancelled in this group.
func (m *View) unreadThrough(g *group, r *repo, l *lane, priority Priority) Seq {
	switch w := g.Walk; {
	case !m.levelCombined():
		return l.Cursors[priority]
	case w.At == r.id && w.Priority == priority && w.Compared != 0:
		return max(l.Cursors[priority], w.Compared)
	}
	return max(l.Cursors[priority], r.Priorities[priority].Last)
}

func (p *walkPlanner) planSpan(r *repo, priority Priority, high Seq) error {
	floor, err := p.m.seekFloor(r, priority, &p.g.Walk.Pending[0])
	if err != nil {
		return err
	}
	var packets []record.Packet
	low := high
	for p.hasRoom() {
		list, err := p.m.listNewest(r, priority, floor, low, p.packets)
		if err != nil {
			return err
		}
		if len(list) == 0 {
			break
		}
		for i := len(list) - 1; i >= 0 && p.hasRoom(); i-- {
			packets, low = append(packets, list[i]), list[i].Info.Seq-1
			p.packets, p.bytes = p.packets-1, p.bytes-int(list[i].Info.Size())
		}
	}
	if slices.Reverse(packets); len(packets) > 0 {
		p.addSpan(kindSpan{repo: r.id, priority: priority, low: low, high: high}, packets)
	}
	return nil
}

func (p *walkPlanner) planComparison(r *repo, l *lane, priority Priority) error {
	list, err := p.m.listUncompared(p.g, r, l, priority, p.packets)
	n := 0
	for ; n < len(list) && p.hasRoom(); n++ {
		p.packets, p.bytes = p.packets-1, p.bytes-int(list[n].Info.Size())
	}
	if n > 0 {
		p.addSpan(kindSpan{repo: r.id, priority: priority, low: list[0].Info.Seq - 1, high: list[n-1].Info.Seq}, list[:n])
	}
	return err
}

func (p *walkPlanner) addSpan(s kindSpan, packets []record.Packet) {
	p.step.kinds, p.step.unread = append(p.step.kinds, s), append(p.step.unread, packets)
}

// listUncompared returns the packets of a priority that the current comparison has not visited yet, up to the given limit.
func (m *View) listUncompared(g *group, r *repo, l *lane, priority Priority, limit int) ([]record.Packet, error) {
	w, after := g.Walk, l.Cursors[priority]
	if w.At == r.id && w.Priority == priority {
		after = max(after, w.Compared)
	}
	list, err := m.listPublished(g, r, l, priority, after, math.MaxUint64, limit)
	return slices.DeleteFunc(list, func(p record.Packet) bool { return p.Ref.Index > w.Pending[0].Index }), err
}

// NeedsPayloads reports whether ReadKinds has payloads to read.
func (s *WalkStep) NeedsPayloads() bool { return len(s.unread) > 0 }

// ReadKinds reads the step's payloads, and decides which of the packets the group takes. It needs no
// lock on the Machine, and does not keep a payload. After an error the step must not be proposed.
//
// The read function returns nil and no error for a payload that is deleted or permanently damaged. If the
// packet is still stored, the group takes it and the delivery reports the damage, because skipping could lose
// a packet unnoticed. In a comparison such a packet has no value.
func (s *WalkStep) ReadKinds(read func(Ref) ([]byte, error)) error {
	for i, packets := range s.unread {
		span := &s.kinds[i]
		span.taken, span.values = nil, nil
		for k := range packets {
			raw, err := read(packets[k].Ref)
			if err != nil {
				return fmt.Errorf("read the kind of packet %d: %w", packets[k].Info.Seq, err)
			}
			if s.comparison.by != "" {
				span.addValue(packets[k].Info.Seq, s.comparison, raw)
			} else if raw == nil || s.filter.TakesKind(string(wire.KindOf(raw))) {
				span.taken = append(span.taken, packets[k].Info.Seq)
			}
		}
	}
	s.unread = nil
	return nil
}

// DropErased discards the data that the step has read if any packet was erased after the step was planned.
// This keeps erased metadata out of the log. The next step reads the packets again.
func (s *WalkStep) DropErased(m *View) {
	if s.lastErase != m.lastErase {
		s.kinds = nil
	}
}

// AddWalk adds a command that continues a group's walk. It requires [LevelManaged].
func (e *EntryBuilder) AddWalk(s *WalkStep) {
	kinds := s.kinds
	if s.NeedsPayloads() {
		kinds = nil // Apply then stops at the first packet whose kind it needs
	}
	kind, body := byte(cmdWalk), []byte(nil)
	if c := s.comparison; c.by != "" {
		kind, body = cmdCompare, record.AppendBytes(record.AppendUvarints(nil, c.index), c.by)
		if c.levelCombined {
			kind = cmdCompareAges
		}
	}
	e.add(kind, kinds.append(record.AppendUvarints(body, uint64(s.Group), uint64(s.limit)), s.comparison))
}
