package view

import (
	"bytes"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// LaneDetail is what the replicated state knows about why a lane moves or waits. Times are log time.
type LaneDetail struct {
	LaneInfo
	// Next is the packet that is leased, halts the lane, or will be delivered first. Its Seq is 0
	// if nothing waits.
	Next NextPacket
	// Holder is the worker that has held the lease since LeasedMs. For a lease of release 0.1.0 only its session is known, and LeasedMs is 0.
	Holder   record.Worker
	LeasedMs int64
	// PartlySettled is true if part of the lease is settled.
	PartlySettled bool
	// Missed is the sequence up to which no worker of the group has had a packet, as far as that is recorded.
	Missed record.Seq
	// Promoted is true while the lane goes before all others.
	Promoted bool
	// SendsFull is true if the lane gets no lease until some of the repository's waiting sends have left.
	SendsFull bool
	// DeadLetter is the dead letter that blocks the lane, or else the lane's first one. Its Seq is 0 if
	// there is none.
	DeadLetter state.DeadLetter
	// Count may be incomplete, because counting takes several steps. Pass it to [View.Count] to continue.
	Count LaneCount
}

// NextPacket is the first unsettled packet of a priority.
type NextPacket struct {
	Seq          record.Seq
	AcceptedMs   int64
	DeliverAtMs  int64 // its delivery time; 0: it has no delay
	DebounceMs   int64 // the end of the packet's debounce; 0 if it is not debounced
	RetryMs      int64 // the end of its back-off; 0: it has not failed
	ReadyIndexMs int64 // its time in the ready index; 0: not in the index
	Attempts     uint32
	Failure      record.Failure // the last one, if RetryMs is set
}

// LaneDetail describes a group's lane at a log time. It reads a few records more than [View.Lane].
func (m *View) LaneDetail(id record.GroupID, repo []byte, now int64) (x LaneDetail, err error) {
	g := m.state.Group(id)
	if x.LaneInfo, err = m.Lane(id, repo); err != nil || g == nil {
		return x, err
	}
	defer m.state.Repos.Trim()
	r, l, err := m.state.LoadRepoLane(g, repo)
	if err != nil {
		return x, err
	}
	if x.Next, err = m.nextPacket(g, r, l, now); err != nil {
		return x, err
	}
	if x.SendsFull, err = m.state.SendsAreFull(r.ID); err != nil {
		return x, err
	}
	if l.Token != 0 {
		x.Holder, x.LeasedMs, x.PartlySettled = l.Leaseholder(), l.LeasedMs, l.Heads[l.LeasePriority].Seq != x.Next.Seq
	}
	x.Count, x.Promoted, x.Missed = m.beginCount(g, r, l), g.Promoted.Index(r.ID) >= 0, missed(r, l)
	if x.Blocked != 0 {
		x.DeadLetter, _, err = m.DeadLetter(id, repo, l.BlockedSeq)
	} else if g.Dead > 0 {
		var first []state.DeadLetter
		if first, _, err = m.DeadLetters(id, repo, nil, 1); len(first) > 0 {
			x.DeadLetter = first[0]
		}
	}
	return x, err
}

func (m *View) nextPacket(g *state.Group, r *state.Repo, l *state.Lane, now int64) (next NextPacket, err error) {
	switch failed, backsOff := l.BackoffPriority(now); {
	case l.Token != 0:
		return m.describeHead(g, r, l, l.LeasePriority)
	case l.BlockedSeq != 0:
		return m.describeHead(g, r, l, l.BlockedPriority)
	case backsOff:
		return m.describeHead(g, r, l, failed)
	}
	for priority := range record.Priority(record.Priorities) {
		if !state.HasWaiting(r, l, priority) {
			continue
		}
		x, err := m.describeHead(g, r, l, priority)
		if err != nil || max(x.DeliverAtMs, x.DebounceMs) <= now {
			return x, err
		}
		if next.Seq == 0 || max(x.DeliverAtMs, x.DebounceMs) < max(next.DeliverAtMs, next.DebounceMs) {
			next = x
		}
	}
	return next, nil
}

func (m *View) describeHead(g *state.Group, r *state.Repo, l *state.Lane, priority record.Priority) (NextPacket, error) {
	x, err := m.state.NextWaiting(g, r, l, priority, l.Cursors[priority])
	if err != nil {
		return NextPacket{}, err
	}
	debounceMs, err := m.state.DebouncedUntil(g, r, l, priority, x.Info.Seq, x.AcceptedMs)
	h := l.Heads[priority].ForPacket(x.Info.Seq)
	return NextPacket{
		Seq: x.Info.Seq, AcceptedMs: x.AcceptedMs, DeliverAtMs: x.Info.DeliverAtMs, RetryMs: h.NotBeforeMs, ReadyIndexMs: l.ReadyIndexMs[priority],
		DebounceMs: debounceMs, Attempts: h.Attempts, Failure: h.Failures.Newest(),
	}, err
}

// LaneCount counts a lane's waiting packets and dead letters. [View.Count] advances it in short
// steps, so that entries can be applied in between. It is exact if the lane does not change
// meanwhile.
type LaneCount struct {
	Waiting uint64 // including packets that are leased, redriven, or behind a dead letter
	Dead    uint64
	Parked  uint64 // dead letters with ReasonParked

	group     record.GroupID
	repo      []byte
	after, to [record.Priorities]record.Seq // packets in (after, to] are not counted yet
	deadFrom  []byte                        // the key at which to continue; nil: all dead letters are counted
}

// WaitingDone reports whether Waiting is complete.
func (c *LaneCount) WaitingDone() bool { return c.after == c.to }

// DeadDone reports whether Dead and Parked are complete.
func (c *LaneCount) DeadDone() bool { return c.deadFrom == nil }

// Done reports whether all counts are complete.
func (c *LaneCount) Done() bool { return c.WaitingDone() && c.DeadDone() }

// beginCount returns a LaneCount with the counts that need no scan.
func (m *View) beginCount(g *state.Group, r *state.Repo, l *state.Lane) LaneCount {
	c := LaneCount{group: g.Cfg.ID, repo: []byte(r.ID)}
	if g.Dead > 0 {
		c.deadFrom = state.CloneKey(m.state.Keys.Dead(c.group, r.ID, 0))
	}
	for priority := range record.Priority(record.Priorities) {
		s, cursor := &r.Priorities[priority], l.Cursors[priority]
		c.Waiting += l.Redriven[priority]
		switch {
		case l.ByKind:
			c.Waiting += l.Taken[priority]
		case s.Count == 0 || cursor >= s.Last:
		case l.Gaps[priority] > 0:
			c.after[priority], c.to[priority] = cursor, s.Last
		case cursor < s.First:
			c.Waiting += s.Count
		case s.Count == uint64(s.Last-s.First)+1: // the sequences have no gaps
			c.Waiting += uint64(s.Last - cursor)
		default:
			c.after[priority], c.to[priority] = cursor, s.Last
		}
	}
	return c
}

// maxCountedAtOnce limits the memory of one counting step. In a lane with gaps, the packets must be listed to be counted.
const maxCountedAtOnce = 4096

// Count continues c by about limit records, at least one.
func (m *View) Count(c *LaneCount, limit int) error {
	for priority := range record.Priority(record.Priorities) {
		if c.after[priority] != c.to[priority] {
			return m.countWaiting(c, priority, limit)
		}
	}
	if c.DeadDone() {
		return nil
	}
	return m.countDead(c, limit)
}

func (m *View) countWaiting(c *LaneCount, priority record.Priority, limit int) error {
	r, err := m.state.LoadRepo(c.repo)
	if err != nil {
		return err
	}
	defer m.state.Repos.Trim()
	after, to := c.after[priority], c.to[priority]
	if g := m.state.Group(c.group); g != nil {
		switch l, err := m.state.LoadLane(g, r); {
		case err != nil:
			return err
		case l.Gaps[priority] > 0:
			limit = min(max(limit, 1), maxCountedAtOnce)
			list, err := m.state.ListOutsideGaps(g, r, l, priority, after, to, limit)
			if c.after[priority], c.Waiting = to, c.Waiting+uint64(len(list)); len(list) == limit {
				c.after[priority] = list[limit-1].Info.Seq
			}
			return err
		}
	}
	var inline state.RunCache
	inline.Reset(after + 1)
	if err := inline.AddInline(&r.Inline, priority); err != nil {
		return m.state.CorruptRepoError(r, err)
	}
	for i := range inline.Runs {
		c.Waiting += uint64(inline.Runs[i].IndexAbove(to))
	}
	// Use one scan for the whole step. A RunIterator would open a new scan every few packets, which costs far more than
	// counting them.
	m.state.SetRunBounds(r.ID, priority, after+1)
	c.after[priority] = to
	var x record.Run
	return state.ScanChecked(m.state.Reader.Scan, m.state.Lower, m.state.Upper, func(k, v []byte) (bool, error) {
		if err := x.Decode(v); err != nil {
			return false, state.Corrupt(k, err.Error())
		}
		c.Waiting += uint64(x.IndexAbove(to) - x.IndexAbove(after))
		if limit -= 1 + len(x.Packets)/state.PacketsPerRecord; limit <= 0 {
			c.after[priority] = min(x.Last(), to)
		}
		return limit > 0 && x.Last() < to, nil
	})
}

func (m *View) countDead(c *LaneCount, limit int) error {
	_, upper := state.DeadRange(m.state.Keys.GroupPrefix(record.TableDead, c.group), c.repo, nil)
	lower := c.deadFrom
	c.deadFrom = nil
	return m.state.ScanDead(m.state.Reader.Scan, c.group, lower, upper, func(k, v []byte) (bool, error) {
		if len(v) < 2 || v[0] != record.Version1 { // read only the reason: the failures after it may take kilobytes
			return false, state.Corrupt(k, "dead letter without a known version and a reason")
		}
		c.Dead++
		if record.Reason(v[1]) == record.ReasonParked {
			c.Parked++
		}
		if limit--; limit <= 0 {
			c.deadFrom = append(bytes.Clone(k), 0)
		}
		return limit > 0, nil
	})
}
