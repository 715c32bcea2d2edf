package view

import (
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// LanePacket describes one sequence of a repository, as one group sees it. Times are log time.
type LanePacket struct {
	// Status has StateUnknown if there is no such group.
	Status state.PacketStatus
	// Ref, Priority and AcceptedMs are set only if the packet is stored under this sequence.
	Ref        record.Ref
	Priority   record.Priority
	AcceptedMs int64
	// FirstSeq is the sequence under which a redriven packet was published, or 0.
	FirstSeq record.Seq
	// These fields hold the ends of the packet's delivery delay, debounce and retry back-off. Each is 0 if it does not apply.
	DeliverAtMs, DebounceMs, RetryMs int64
	Leased, Blocks                   bool
	Attempts                         uint32
	Failures                         []record.Failure
}

// LanePackets appends a LanePacket to dst for each sequence in [first, last]. It reads each run only once.
func (m *View) LanePackets(id record.GroupID, repo []byte, first, last record.Seq, now int64, dst []LanePacket) ([]LanePacket, error) {
	m.state.ListsLane = true
	defer func() { m.state.ListsLane, m.state.ScratchOwner = false, state.RunOwner{} }()
	for seq := first; seq <= last; seq++ {
		x, err := m.LanePacket(id, repo, seq, now)
		if err != nil {
			return nil, err
		}
		dst = append(dst, x)
	}
	return dst, nil
}

// LanePacket describes one packet as a group sees it. It checks a result's expiry at the given time, or at the log time if that is later.
func (m *View) LanePacket(id record.GroupID, repo []byte, seq record.Seq, now int64) (x LanePacket, err error) {
	if x.Status, err = m.KnownStatus(id, repo, seq, now); err != nil {
		return x, err
	}
	defer m.state.Repos.Trim()
	r, err := m.state.LoadRepo(repo)
	if err != nil {
		return x, err
	}
	published, priority, err := m.state.FindPublished(r, seq)
	x.setStored(&published, priority)
	g := m.state.Group(id)
	if err != nil || g == nil || x.Status.State == state.StateNotTaken || x.Status.Seq != seq {
		return x, err
	}
	l, err := m.state.LoadLane(g, r)
	if err != nil {
		return x, err
	}
	switch x.Status.State {
	case state.StateWaiting:
		err = m.describeWaiting(g, r, l, &x)
	case state.StateDead:
		var dead record.Dead
		dead, _, err = m.state.LoadDead(id, r.ID, seq)
		x.setStored(dead.Packet(seq), dead.Priority)
		x.Attempts, x.Failures, x.Blocks = dead.Attempts, dead.Failures, l.BlockedSeq == seq
	default:
		err = m.describeEndedRedrive(r, &x)
	}
	return x, err
}

func (x *LanePacket) setStored(p *record.Packet, priority record.Priority) {
	x.Ref, x.Priority, x.AcceptedMs, x.DeliverAtMs = p.Ref, priority, p.AcceptedMs, p.Info.DeliverAtMs
	x.FirstSeq = record.FirstSeq(p.RedriveOf, p.EarlierSeqs)
}

func (m *View) describeWaiting(g *state.Group, r *state.Repo, l *state.Lane, x *LanePacket) (err error) {
	seq, priority := x.Status.Seq, x.Status.Priority
	if x.Ref == (record.Ref{}) {
		redriven, err := m.state.LoadRedriven(g, r, priority, seq)
		if err != nil || redriven == nil {
			return err
		}
		x.setStored(new(redriven.Packet()), priority)
	}
	x.DeliverAtMs = l.EndedWait.Limit(seq, x.DeliverAtMs)
	head := l.Heads[priority].ForPacket(seq)
	x.Attempts, x.Failures, x.RetryMs = head.Attempts, head.Failures, head.NotBeforeMs
	x.Leased = m.state.IsInFlight(l, priority, seq)
	x.DebounceMs, err = m.state.DebouncedUntil(g, r, l, priority, seq, x.AcceptedMs)
	return err
}

// describeEndedRedrive completes x for a packet that no longer waits, if it got its sequence from a redrive.
func (m *View) describeEndedRedrive(r *state.Repo, x *LanePacket) error {
	first, err := m.PublishedSeq([]byte(r.ID), x.Status.Seq)
	if first != x.Status.Seq {
		x.FirstSeq = first
	}
	return err
}

// A restore makes the sequences jump (SeqFloor). An era is the range of sequences between two jumps. The state
// does not record the end of an earlier era, so the era's last page ends at its last stored packet.

// LanePage is a range of sequences, [First, Last].
type LanePage struct {
	First, Last record.Seq
	// Earlier is the first sequence of the previous page, or 0 if there is no such page.
	Earlier record.Seq
}

func eraStart(seq record.Seq) record.Seq { return state.SeqFloor(uint64(seq)) + 1 }

// StepBack returns seq-n, but no less than the first sequence of seq's era. Each restore starts a new era.
func StepBack(seq, n record.Seq) record.Seq {
	start := eraStart(seq)
	return max(seq, start+n) - n
}

// LanePage selects a page of a lane's sequences, with the given start and maximum size. The size must be positive.
func (m *View) LanePage(id record.GroupID, repo []byte, from, size record.Seq) (page LanePage, err error) {
	r, err := m.state.LoadRepo(repo)
	if err != nil {
		return page, err
	}
	defer m.state.Repos.Trim()
	from, end := max(min(from, r.LastSeq+1), r.BaseSeq+1), r.LastSeq
	if current := eraStart(end); from < current {
		first, err := m.nextStored(id, r, from)
		if err != nil {
			return page, err
		}
		if first == 0 || first >= current {
			from = current
		} else {
			from = max(from, eraStart(first))
			if end, err = m.lastStored(id, r, eraStart(first)+wire.RecoveryIndexGap-2); err != nil {
				return page, err
			}
		}
	}
	page.First, page.Last = from, min(end, from+size-1)
	previous := from - 1
	if from == eraStart(from) {
		previous, err = m.lastStored(id, r, previous)
	}
	if previous > r.BaseSeq {
		page.Earlier = max(StepBack(previous, size-1), r.BaseSeq+1)
	}
	return page, err
}

// nextStored returns the lowest sequence >= from under which a lane stores a packet, or 0.
func (m *View) nextStored(id record.GroupID, r *state.Repo, from record.Seq) (next record.Seq, err error) {
	lowest := func(list []StoredPayload, failed error) {
		if failed != nil {
			err = failed
		} else if len(list) > 0 && (next == 0 || list[0].Seqs[0] < next) {
			next = list[0].Seqs[0]
		}
	}
	for priority := range record.Priority(record.Priorities) {
		lowest(m.redrivenPayloads(id, r, priority, from, 1))
	}
	lowest(m.deadPayloads(id, r, from, 1))
	lowest(m.retainedPayloads([]byte(r.ID), from, 1))
	return next, err
}

// lastStored returns the lane's highest stored sequence <= through, or 0. It uses binary search, because the state cannot be scanned backwards.
func (m *View) lastStored(id record.GroupID, r *state.Repo, through record.Seq) (last record.Seq, err error) {
	for probe := record.Seq(1); last < through; probe = through - (through-last)/2 {
		switch next, err := m.nextStored(id, r, probe); {
		case err != nil:
			return 0, err
		case next != 0 && next <= through:
			last = next
		default:
			through = probe - 1
		}
	}
	return last, nil
}
