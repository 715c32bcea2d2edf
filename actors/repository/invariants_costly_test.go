package repository

import (
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// laneRecords holds a lane's records from the tables that level 11 added.
type laneRecords struct {
	gaps     [Priorities][]record.Gap
	valued   map[Seq]record.Valued
	newest   map[record.ValueHash]record.Valued // only Priority and Seq are set
	metadata []Seq
	delayed  []record.Valued // only Hash, Priority and Seq are set
	due      []record.Valued // only Priority, Seq and DueMs are set
	outputs  map[Seq]record.Output
	pages    map[Seq]uint64 // the total size of each packet's output pages
}

func (c *stateRecount) recordsOf(g GroupID, repo string) *laneRecords {
	key := indexTarget{g: g, name: repo}
	if c.costly[key] == nil {
		c.costly[key] = &laneRecords{
			valued: map[Seq]record.Valued{}, newest: map[record.ValueHash]record.Valued{}, outputs: map[Seq]record.Output{}, pages: map[Seq]uint64{},
		}
	}
	return c.costly[key]
}

// costlyRecord collects a record from one of the tables that level 11 added.
func (c *stateRecount) costlyRecord(table byte, k, v []byte) {
	if table == record.TableExpiry {
		name, seq, _ := record.SplitSeq(k[12:])
		c.note(table, indexTarget{at: uint64(seq), g: GroupID(binary.BigEndian.Uint32(k[8:])), name: string(name)})
		return
	}
	if table == record.TableDue {
		name, priority, seq, _ := record.SplitPrioritySeq(k[12:])
		x := c.recordsOf(GroupID(binary.BigEndian.Uint32(k[8:])), string(name))
		x.due = append(x.due, record.Valued{Priority: priority, Seq: seq, ValuedExtras: record.ValuedExtras{DueMs: int64(binary.BigEndian.Uint64(k))}})
		return
	}
	id := GroupID(binary.BigEndian.Uint32(k))
	if c.m.state.Group(id) == nil {
		if c.m.state.DeletedGroup(id) == nil {
			c.t.Fatalf("table %x has %x of a removed group", table, k)
		}
		return
	}
	if table == record.TableBorrower {
		c.must(new(record.Borrower).Decode(v))
		return
	}
	name, rest, _ := record.SplitRepo(k[4:])
	if c.repos[string(name)] == nil {
		c.t.Fatalf("table %x has %x, and %q has no record", table, k, name)
	}
	switch x := c.recordsOf(id, string(name)); {
	case table == record.TableGap:
		gap := record.Gap{Last: record.LastSeqOf(rest)}
		c.must(gap.Decode(v))
		x.gaps[rest[0]] = append(x.gaps[rest[0]], gap)
	case table == record.TableOutput:
		var o record.Output
		c.must(o.Decode(v))
		x.outputs[record.LastSeqOf(rest)] = o
	case table == record.TableOutputPage:
		x.pages[record.LastSeqOf(rest[:8])] += uint64(len(v))
	case rest[0] == 'p':
		valued := record.Valued{Priority: Priority(rest[1]), Seq: record.LastSeqOf(rest)}
		c.must(valued.Decode(v))
		x.valued[valued.Seq] = valued
	case rest[0] == 'd':
		x.delayed = append(x.delayed, record.Valued{Hash: record.ValueHash(rest[1:]), Priority: Priority(rest[len(rest)-9]), Seq: record.LastSeqOf(rest)})
	case rest[0] == 'v':
		var place record.Valued
		c.must(place.DecodePlace(v))
		x.newest[record.ValueHash(rest[1:])] = place
	default:
		x.metadata = append(x.metadata, record.LastSeqOf(rest))
	}
}

func (c *stateRecount) isInGap(g *state.Group, repo string, priority Priority, seq Seq) bool {
	return slices.ContainsFunc(c.recordsOf(g.Cfg.ID, repo).gaps[priority], func(x record.Gap) bool { return x.First <= seq && seq <= x.Last })
}

// debouncedUntil returns when the debounce of a waiting packet ends, or 0.
func (c *stateRecount) debouncedUntil(g *state.Group, repo string, seq Seq) int64 {
	v, ok := c.recordsOf(g.Cfg.ID, repo).valued[seq]
	if !ok {
		return 0
	}
	r, l, err := c.m.state.LoadRepoLane(g, []byte(repo))
	c.must(err)
	p, _, err := c.m.state.FindPublished(r, seq)
	c.must(err)
	return testkit.Must(c.m.state.DebouncedUntil(g, r, l, v.Priority, seq, p.AcceptedMs))
}

// checkGaps checks that the lane's gap count is correct, and that the gaps are above the cursor and do not overlap.
func (c *stateRecount) checkGaps(g *state.Group, r *state.Repo, l *state.Lane) {
	for priority, gaps := range c.recordsOf(g.Cfg.ID, r.ID).gaps {
		below, valid := l.Cursors[priority], len(gaps) == int(l.Gaps[priority]) && (len(gaps) == 0 || !l.ByKind)
		for _, x := range gaps {
			below, valid = x.Last, valid && x.First > below && x.Last >= l.GapFloors[priority] && x.Last <= r.Priorities[priority].Last
		}
		if !valid {
			c.t.Fatalf("lane %d %q %d has the gaps %v: %+v", g.Cfg.ID, r.ID, priority, gaps, l.Lane)
		}
	}
}

// checkValues checks that only waiting packets have a stored NewestBy value, and that all other superseding records belong to such packets.
func (c *stateRecount) checkValues(g *state.Group, r *state.Repo, l *state.Lane) {
	x, oldest, delayed := c.recordsOf(g.Cfg.ID, r.ID), map[Seq]bool{}, 0
	for seq, v := range x.valued {
		stored := slices.ContainsFunc(c.items[r.ID][v.Priority], func(p record.RunPacket) bool { return p.Seq == seq })
		if oldest[v.Oldest] = true; !stored || !c.waitsIn(g, r.ID, l, v.Priority, seq) || v.Replaces == 0 && v.Oldest != seq {
			c.t.Fatalf("lane %d %q has the value %+v: %+v", g.Cfg.ID, r.ID, v, l.Lane)
		}
		if v.DueMs != 0 {
			byTime := record.Valued{Priority: v.Priority, Seq: seq, ValuedExtras: record.ValuedExtras{DueMs: v.DueMs}}
			if delayed++; !slices.Contains(x.delayed, record.Valued{Hash: v.Hash, Priority: v.Priority, Seq: seq}) || !slices.Contains(x.due, byTime) {
				c.t.Fatalf("lane %d %q does not list the delayed packet %+v: %+v", g.Cfg.ID, r.ID, v, x)
			}
			continue
		}
		mayStay := l.LeaseCovers(v.Priority, seq) || c.m.replayKeepsFailed(l, &v) || len(g.MarksFor(r, l)) > 0 || g.Cfg.NewestBy == ""
		peer := x.valued[x.newest[v.Hash].Seq]
		for peer.Seq > seq && !peer.Outdates(&v) && !v.Outdates(&peer) {
			peer = x.valued[peer.PeerSeq]
		}
		if peer.Seq != seq && v.HasValue() && !mayStay {
			c.t.Fatalf("lane %d %q: packet %d waits, and the newest with its value is %d", g.Cfg.ID, r.ID, seq, x.newest[v.Hash].Seq)
		}
	}
	for hash, place := range x.newest {
		if v := x.valued[place.Seq]; v.Hash != hash || v.Priority != place.Priority || v.DueMs != 0 {
			c.t.Fatalf("lane %d %q: the newest packet %d has the record %+v", g.Cfg.ID, r.ID, place.Seq, v)
		}
	}
	if len(x.valued) != int(l.Valued) || len(x.delayed) != delayed || len(x.due) != delayed || slices.ContainsFunc(x.metadata, func(seq Seq) bool { return !oldest[seq] }) {
		c.t.Fatalf("lane %d %q counts %d values, and has %+v", g.Cfg.ID, r.ID, l.Valued, x)
	}
}

// checkOutputs checks that each output has its pages, and will expire.
func (c *stateRecount) checkOutputs(g *state.Group, r *state.Repo, l *state.Lane) {
	x := c.recordsOf(g.Cfg.ID, r.ID)
	for seq, o := range x.outputs {
		if x.pages[seq] != o.Size || seq > l.OutputThrough || c.keys[record.TableExpiry][takenTarget(g.Cfg.ID, r.ID, seq)] == 0 {
			c.t.Fatalf("lane %d %q: the output %+v of packet %d has %d bytes: %+v", g.Cfg.ID, r.ID, o, seq, x.pages[seq], l.Lane)
		}
	}
	for seq := range x.pages {
		if x.outputs[seq].Run == 0 {
			c.t.Fatalf("lane %d %q: packet %d has pages, and no output", g.Cfg.ID, r.ID, seq)
		}
	}
}

// checkAccount compares a group's counts of leases and trials with its lanes.
func (c *stateRecount) checkAccount(g *state.Group) {
	var leases, trials uint64
	for name, l := range c.lanes[g.Cfg.ID] {
		if c.repos[name] == nil || l.Charge != nil && l.Token == 0 {
			c.t.Fatalf("lane %d %q has no repository, or a charge without a lease: %+v", g.Cfg.ID, name, l.Lane)
		}
		if l.Token != 0 {
			leases++
		}
		if l.Charge != nil && l.Charge.HoldEpoch != 0 && l.Charge.HoldEpoch == g.Account.Loan.Hold.Epoch {
			trials++
		}
	}
	if a := g.Account; a != nil && (a.Leases != leases || a.Trials != trials) {
		c.t.Fatalf("group %d has the account %+v, recounted %d leases and %d trials", g.Cfg.ID, *a, leases, trials)
	}
}

func (c *stateRecount) tallyRecord(k, v []byte) {
	var t record.Tally
	c.must(t.Decode(v))
	id := GroupID(binary.BigEndian.Uint32(k))
	name, _, _ := record.SplitRepo(k[4:])
	if id == 0 || c.m.state.Group(id) != nil {
		c.tallies[indexTarget{at: uint64(tallyCheck), g: id, name: string(name)}] = t.Leases
	} else if c.m.state.DeletedGroup(id) == nil {
		c.t.Fatalf("the removed group %d has the tally %q", id, name)
	}
}

// checkTallies checks that each tally counts the open leases that name its tenant, and that it will expire.
func (c *stateRecount) checkTallies() {
	leases := map[indexTarget]uint64{}
	for x := range c.tallies {
		if leases[x] = 0; c.keys[record.TableExpiry][x] == 0 {
			c.t.Fatalf("the tally %q of group %d has no expiry check", x.name, x.g)
		}
	}
	for g := range c.m.state.GroupsSetAfter(0) {
		for _, l := range c.lanes[g.Cfg.ID] {
			if l.Charge != nil && l.Charge.Tenant != "" {
				leases[indexTarget{at: uint64(tallyCheck), g: g.Cfg.ID, name: g.TallyName(l.Charge.Tenant)}]++
			}
		}
	}
	if !maps.Equal(c.tallies, leases) {
		c.t.Fatalf("the tallies count the leases %v, recounted %v", c.tallies, leases)
	}
}

// checkUnordered checks that every unordered repository is scheduled for deletion. A deleted repository may remain
// in the age index until the next sweep, if an earlier sweep has moved its record.
func (c *stateRecount) checkUnordered() {
	for name, r := range c.repos {
		checked := c.keys[record.TableExpiry][indexTarget{name: name}] > 0
		if (r.ForgetIdle || wire.IsUnorderedRepo(name)) && !c.isDropped(name) && (checked == r.Unchecked || r.Unchecked && r.RetainedPackets() == 0) {
			c.t.Fatalf("%q is in the expiry index: %v; its record is %+v", name, checked, r.Repo)
		}
	}
	c.checkFinished()
	for x := range c.keys[record.TableAge] {
		if c.m.state.MayForget([]byte(x.name)) && c.keys[record.TableAge|0x80][x] == 0 {
			delete(c.keys[record.TableAge], x)
		}
	}
}

// checkFinished checks that a finished repository has one record, and that only ids and results name it.
func (c *stateRecount) checkFinished() {
	for key := range c.rep.state.all() {
		if key[2] != record.TableFinished {
			continue
		}
		// A postponed deadline may remain for a minute, and so may the checks of an erase that came after the name was forgotten.
		allowed := []byte{record.TableID, record.TableResult, record.TableDeadline, record.TableCancelled, record.TableRecheck}
		// States, timers and sends are independent of their repository's other records.
		independent := func(k string) bool {
			return k[2] >= record.TableValue || k[2] == record.TableExpiry && (record.LastSeqOf([]byte(k)) == stateCheck || record.LastSeqOf([]byte(k)) != 0 && k[11:15] == "\x00\x00\x00\x00")
		}
		name := key[record.IDHashOffset:]
		for k := range c.rep.state.all() {
			if k != key && strings.Contains(k, name) && !slices.Contains(allowed, k[2]) && !independent(k) && (name[0] == 0xff || !strings.Contains(k[3:], "\xff\x00\xff\x00\xff")) {
				c.t.Fatalf("%q is finished, and has the record %x", name, k)
			}
		}
	}
}
