package repository

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/testkit"
)

// Every field of every answer follows from the model, whether the replica caches much or little.
func TestQueriesAgainstModel(t *testing.T) {
	for i := range uint64(cmp.Or(*modelSeeds, 6)) {
		seed := *modelFirst + i
		m := newModel(t, seed)
		for step := 0; step < 400 && !t.Failed(); step++ {
			before := m.index()
			if m.step(); m.index() == before || m.index()%3 != 0 {
				continue
			}
			x := m.replicas[m.index()%2].m
			r := m.repos[int(m.index()/6)%len(m.repos)]
			m.checkTotals(x)
			m.checkRepoAnswers(x, r)
			m.checkProducerAnswers(x, r)
			m.checkDeadAnswers(x, r)
			for g := GroupID(1); g <= modelGroups; g++ {
				if r.lanes[g] != nil {
					m.checkLaneAnswers(x, r, g)
					m.checkPacketAnswers(x, r, g)
				}
			}
			checkCacheCosts(t, x)
			if t.Failed() {
				t.Fatalf("seed %d, entry %d, repository %q", seed, m.index(), r.name)
			}
		}
	}
}

func (m *referenceModel) checkTotals(x *Machine) {
	var packets, size, dead uint64
	var leases, got []Lease
	for g := GroupID(1); g <= modelGroups; g++ {
		for _, r := range m.repos {
			if l := r.lanes[g]; l != nil {
				if dead += uint64(len(l.dead)); l.lease != 0 {
					leases = append(leases, Lease{Group: g, Repo: r.name, Token: l.lease, LeaseMs: 30 * second, Session: fmt.Sprint("w", g)})
				}
			}
		}
	}
	for _, r := range m.repos {
		info := r.info()
		packets, size = packets+info.Backlog, size+info.BacklogBytes
	}
	gotPackets, gotSize := x.Retained()
	testkit.Equal(m.t, "packets, bytes, dead letters", []uint64{gotPackets, gotSize, x.DeadLetterTotal()}, []uint64{packets, size, dead})
	testkit.Equal(m.t, "error", x.Leases(func(l Lease) bool { got = append(got, l); return len(got) < 3 }), nil)
	testkit.Equal(m.t, "first leases", got, leases[:min(len(leases), 3)])
}

func (r *modelRepo) info() RepoInfo {
	info := RepoInfo{Head: Seq(len(r.packets))}
	for _, p := range r.packets {
		if !p.gone && p.only == 0 {
			info.Backlog++
			info.BacklogBytes += uint64(len(p.content))
			info.Counts[p.priority]++
		}
	}
	return info
}

func (m *referenceModel) checkRepoAnswers(x *Machine, r *modelRepo) {
	name := []byte(r.name)
	testkit.Equal(m.t, "repository", answer(x.Repo(name)), answer(r.info(), len(r.packets) > 0, nil))

	from, limit := Seq(m.index()%uint64(len(r.packets)+1)), 1+int(m.index()%7)
	want, got := []Seq{999}, []Seq(nil)
	for _, p := range r.packets {
		if !p.gone && p.only == 0 && p.seq >= from && len(want) <= limit {
			want = append(want, p.seq)
		}
	}
	for _, p := range testkit.Must(x.Packets(name, from, limit, []RetainedPacket{{Seq: 999}})) {
		got = append(got, p.Seq)
	}
	testkit.Equal(m.t, "page of packets", got, want)

	for id, known := range r.ids {
		for _, now := range []int64{known.until - 1, known.until} {
			want := answer(Seq(0), uint32(0), false, nil)
			if m.knows(r, known, max(now, m.now)) {
				want = answer(known.seq, r.packets[known.seq-1].crc, true, nil)
			}
			if !r.cancels.retired[id] {
				testkit.Equal(m.t, id, idAnswer(x.FindID(name, []byte(id), now)), want)
			}
		}
	}
}

func (m *referenceModel) checkProducerAnswers(x *Machine, r *modelRepo) {
	for _, id := range []string{"p0", "p1"} {
		name, p, fenced := []byte(r.name), r.producers[id], m.fences[id].Epoch
		position := answer(x.Position(name, []byte(id)))
		receipt := func(epoch, n uint64, seq Seq, code Code) {
			testkit.Equal(m.t, fmt.Sprint("receipt of ", id, epoch, n), answer(x.Receipt(name, []byte(id), epoch, n)), answer(seq, code, nil))
		}
		switch {
		case p == nil || p.seen+modelIdle <= m.now:
			testkit.Equal(m.t, "unknown producer", position, answer(fenced, uint64(0), false, nil))
			receipt(fenced+1, 2, 0, OK)
		case fenced > p.epoch:
			testkit.Equal(m.t, "fenced producer", position, answer(fenced, uint64(0), true, nil))
			receipt(p.epoch, 1, 0, Fenced)
		default:
			last := uint64(len(p.accepted))
			testkit.Equal(m.t, "producer", position, answer(p.epoch, last, true, nil))
			receipt(p.epoch, 1, p.accepted[0], Duplicate)
			receipt(p.epoch, last, p.accepted[last-1], Duplicate)
			receipt(p.epoch, last+1, 0, OK)
			receipt(p.epoch, last+2, 0, OK)
			receipt(p.epoch-1, 1, 0, Fenced)
		}
	}
}

// latestCopy follows a packet through its redrives in a group.
func (r *modelRepo) latestCopy(p *modelPacket, g GroupID) *modelPacket {
	for _, next := range r.packets[p.seq:] {
		if next.of == p.seq && next.only == g {
			p = next
		}
	}
	return p
}

// recent returns the packets that are checked one by one.
func (r *modelRepo) recent() []*modelPacket { return r.packets[max(len(r.packets)-30, 0):] }

func (m *referenceModel) checkDeadAnswers(x *Machine, r *modelRepo) {
	for _, p := range r.recent() {
		want := answer("", Seq(0), nil)
		for g := GroupID(modelGroups); g > 0; g-- { // the lowest id wins
			if l, last := r.lanes[g], r.latestCopy(p, g); l != nil && l.dead[last.seq].reason != 0 {
				want = answer(fmt.Sprint("g", g), last.seq, nil)
			}
		}
		testkit.Equal(m.t, fmt.Sprint("dead letter of ", p.seq), answer(x.FindDeadLetter([]byte(r.name), p.seq)), want)
	}
	for g, l := range r.lanes {
		var got []Seq
		for cursor, more := []byte(nil), true; more; more = cursor != nil {
			page, next, err := x.DeadLetters(g, []byte(r.name), cursor, 4)
			testkit.Equal(m.t, "error", err, nil)
			for _, d := range page {
				got = append(got, d.Seq)
				testkit.Equal(m.t, "accepted", d.AcceptedMs, r.packets[d.Seq-1].acceptAt)
			}
			if cursor = next; next != nil {
				testkit.Equal(m.t, "size and cursor of a full page", answer(len(page), next), answer(4, page[len(page)-1].Cursor()))
			}
		}
		testkit.Equal(m.t, "dead letters by pages", got, slices.Sorted(maps.Keys(l.dead)))
	}
}

func (m *referenceModel) checkPacketAnswers(x *Machine, r *modelRepo, g GroupID) {
	name, l := []byte(r.name), r.lanes[g]
	for _, seq := range []Seq{0, Seq(len(r.packets) + 1)} {
		testkit.Equal(m.t, "never assigned", testkit.Must(x.PacketStatus(g, name, seq, 0)), PacketStatus{})
	}
	for _, p := range r.recent() {
		if p.only != 0 && p.only != g {
			continue
		}
		got, last := testkit.Must(x.PacketStatus(g, name, p.seq, 0)), r.latestCopy(p, g)
		want := PacketStatus{State: StateDone, Seq: p.seq}
		switch {
		case l.dead[last.seq].reason != 0:
			want = PacketStatus{State: StateDead, Seq: last.seq}
			want.Dead, _, _ = x.DeadLetter(g, name, last.seq)
		case !last.gone && l.settled[last.seq] == "":
			want = PacketStatus{State: StateWaiting, Seq: last.seq, Priority: p.priority}
			if last.only != 0 {
				want.Ref, want.AcceptedMs = got.Ref, last.acceptAt
				testkit.Equal(m.t, "payload", m.payload(m.replicas[0], got.Ref), p.content)
			}
		case m.checkLoss(l, p, &got):
			want.State, want.Skipped = StateCancelled, SkippedByDiscard
		}
		testkit.Equal(m.t, fmt.Sprint("status of ", p.seq), got, want)
	}
}

// nextOf returns the packet that is leased, blocks the lane, backs off, or is delivered first.
func (m *referenceModel) nextOf(r *modelRepo, l *modelLane) (next *modelPacket) {
	switch {
	case l.lease != 0:
		return l.held[0]
	case l.blocked != 0:
		return r.packets[l.blocked-1]
	}
	for priority := range Priority(Priorities) {
		switch list := r.next(l, priority); {
		case len(list) == 0:
		case l.hold() > m.now && l.heads[priority].notBefore == l.hold():
			return list[0]
		case next == nil || max(l.readyAt(list[0]), m.now) < l.readyAt(next):
			next = list[0]
		}
	}
	return next
}

func (m *referenceModel) checkLaneAnswers(x *Machine, r *modelRepo, g GroupID) {
	l, got := r.lanes[g], testkit.Must(counted(x, g, []byte(r.name)))
	want := LaneInfo{Cursors: got.Cursors, Blocked: l.blocked, Parking: l.parkTo != 0, AwaitsWalk: len(m.groups[g].marksFor(r.name)) > 0}
	readyMs, priorities := int64(math.MaxInt64), 0
	for priority := range Priority(Priorities) {
		if list := r.next(l, priority); len(list) > 0 {
			readyMs, priorities = min(readyMs, max(l.readyAt(list[0]), l.hold())), priorities+1
			testkit.Equal(m.t, "the cursor is below the head", got.Cursors[priority] < list[0].seq, true)
		}
		if h := l.heads[priority]; h.attempts > 0 || h.failures > 0 {
			want.Heads[priority] = HeadInfo{Seq: h.seq, Attempts: h.attempts, LastError: got.Heads[priority].LastError}
			testkit.Equal(m.t, "has an error", got.Heads[priority].LastError != "", h.failures > 0)
		}
	}
	want.MixedPriorities, want.Tenant = priorities > 1, l.tenant
	if want.Waiting = priorities > 0 && l.blocked == 0 && l.parkTo == 0; want.Waiting && readyMs > m.now {
		want.ReadyMs = readyMs
	}
	if l.lease != 0 {
		want.Token, want.Priority, want.Last, want.LeaseMs, want.Session = l.lease, l.priority, l.last, 30*second, fmt.Sprint("w", g)
	}
	var next NextPacket
	if p := m.nextOf(r, l); p != nil {
		next = NextPacket{Seq: p.seq, AcceptedMs: p.acceptAt, DebounceMs: l.debouncedUntil(p), ReadyIndexMs: got.Next.ReadyIndexMs}
		if p.readyAt > p.acceptAt {
			next.DeliverAtMs = l.delayedUntil(p)
		}
		if h := l.heads[p.priority]; h.seq == p.seq {
			next.Attempts, next.RetryMs, next.Failure = h.attempts, h.notBefore, got.Next.Failure
			next.Failure.Worker, next.Failure.Error = h.worker, got.Heads[p.priority].LastError
		}
		if h := want.Heads[p.priority]; want.Waiting {
			want.HeadSeq, want.Attempts, want.LastError = h.Seq, h.Attempts, h.LastError
		}
	}
	testkit.Equal(m.t, "lane", got.LaneInfo, want)
	testkit.Equal(m.t, "next packet", got.Next, next)

	first, parked := l.blocked, uint64(0)
	for seq, d := range l.dead {
		if l.blocked == 0 && (first == 0 || seq < first) {
			first = seq
		}
		if d.reason == ReasonParked {
			parked++
		}
	}
	testkit.Equal(m.t, "dead letter, parked", answer(got.DeadLetter.Seq, got.Count.Parked), answer(first, parked))

	var open GrantResult
	testkit.Must(x.OpenGrant(g, []byte(r.name), &open))
	if h := l.heads[l.priority]; l.lease != 0 && h.failures <= record.MaxFailuresKept {
		testkit.Equal(m.t, "suspect", open.Suspect, h.seq == l.held[0].seq && h.suspect)
	}
}
