package repository

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/state"
)

// applyCost is the work that entries cause in the state.
type applyCost struct {
	reads int // records read or visited; ten skipped tombstones count as one
	ops   int // writes
	bytes int // read and written
}

func (w *applyCost) add(x applyCost) {
	w.reads, w.ops, w.bytes = w.reads+x.reads, w.ops+x.ops, w.bytes+x.bytes
}

// entryShape is the size of the entries in a test.
type entryShape struct {
	each  int // packets per publish entry
	limit int // the limit of maintenance commands
}

// costMeter applies entries to one replica whose state keeps its tombstones, and counts their cost.
type costMeter struct {
	*testReplica
	index uint64
	log   [][]byte // log[i] has index i+1
	now   int64
	entryShape
	total applyCost
	most  applyCost // the maximum for one entry
}

func newMeter(t testing.TB, as entryShape, build func(*EntryBuilder)) *costMeter {
	m := &costMeter{testReplica: newReplica(t, Options{}), entryShape: as, now: 1_700_000_000_000}
	m.state.tombstones = newMemState()
	m.do(build)
	return m
}

func (m *costMeter) do(build func(*EntryBuilder)) *Results {
	m.t.Helper()
	m.index++
	m.now++
	s := m.state
	s.gets, s.scans, s.visits, s.skipped, s.bytes = 0, 0, 0, 0, 0
	m.log = append(m.log, entry(m.now, build))
	res := m.apply(m.index, m.log[m.index-1])
	x := applyCost{reads: s.gets + s.scans + s.visits + s.skipped/10, ops: m.eff.Len(), bytes: s.bytes + m.eff.Bytes()}
	m.total.add(x)
	m.most = applyCost{max(m.most.reads, x.reads), max(m.most.ops, x.ops), max(m.most.bytes, x.bytes)}
	return res
}

// reset clears the counts.
func (m *costMeter) reset() { m.total, m.most = applyCost{}, applyCost{} }

// publish sends n packets to a repository, m.each per entry.
func (m *costMeter) publish(repo string, n int, it *PublishPacket) {
	m.t.Helper()
	for ; n > 0; n -= m.each {
		items := make([]*PublishPacket, min(n, m.each))
		for i := range items {
			items[i] = it
		}
		for _, x := range m.do(publishOf(repo, items...)).Publish {
			if x.Code != OK {
				m.t.Fatalf("publish: %+v", x)
			}
		}
	}
}

// take grants a group its next packets of a repository and settles them.
func (m *costMeter) take(g GroupID, repo string, kind SettleKind) (n int) {
	m.t.Helper()
	x := m.do(grantOf(g, repo, 32)).Grants[0]
	if x.Code != OK {
		return 0
	}
	s := Settle{Group: g, Repo: []byte(repo), Token: x.Token, Kind: kind}
	if kind == SettleDead {
		s.Failed = x.Packets[0].Seq
	} else {
		s.Through = x.Packets[len(x.Packets)-1].Seq
	}
	if out := m.do(settleOf(s)).Settles[0]; out.Code != OK {
		m.t.Fatalf("settle: %+v", out)
	}
	return len(x.Packets)
}

func (m *costMeter) takeAll(g GroupID, repo string, n int) {
	m.t.Helper()
	for left := n; left > 0; {
		k := m.take(g, repo, SettleDone)
		if k == 0 {
			m.t.Fatalf("nothing is granted, and %d of %d are left", left, n)
		}
		left -= k
	}
}

// until repeats a command until it has nothing more to do.
func (m *costMeter) until(add func(e *EntryBuilder, limit uint32)) {
	m.t.Helper()
	for i := 0; ; i++ {
		if m.do(func(e *EntryBuilder) { add(e, uint32(m.limit)) }).WorkDone < m.limit {
			return
		}
		if i > 10_000 {
			m.t.Fatal("there is no end to it")
		}
	}
}

// dead applies an action to all dead letters of a group, in as many commands as needed.
func (m *costMeter) dead(g GroupID, action DeadAction) (n int) {
	m.t.Helper()
	f := DeadFilter{Group: g}
	for {
		out := m.do(func(e *EntryBuilder) { e.AddDeadLetters(action, &f, uint32(m.limit)) }).Dead[0]
		if n += out.Count; out.Next == nil {
			return n
		}
		f.After = out.Next
	}
}

// park fails the first packet of a repository, which parks all others.
func (m *costMeter) park(g GroupID, repo string, n int) {
	m.t.Helper()
	m.take(g, repo, SettleDead)
	m.until((*EntryBuilder).AddPark)
	if _, dead := m.depthOf(g); dead != uint64(n) {
		m.t.Fatalf("%d dead letters of %d", dead, n)
	}
}

func (m *costMeter) depthOf(g GroupID) (waiting [Priorities]uint64, dead uint64) {
	x := m.m.state.Group(g)
	return m.m.state.WaitingCounts(x), x.Dead
}

// spill copies the referenced payloads out of the log, as before a truncation.
func (m *costMeter) spill() {
	m.t.Helper()
	for i := m.m.Spilled() + 1; i <= m.index; i++ {
		m.eff.Reset()
		if err := m.m.Spill(i, func() ([]byte, error) { return m.log[i-1], nil }, &m.eff); err != nil {
			m.t.Fatal(err)
		}
		m.state.write(&m.eff)
	}
}

// expiringPacket returns a packet with a time to live of one second.
func expiringPacket() *PublishPacket {
	it := packet("x")
	it.TTLMs = second
	return it
}

func parks(g *GroupConfig) { g.OrderPolicy = OrderPark }

// TestGrowth repeats each operation on ten times the data. The total cost may grow tenfold, but the
// cost of one entry must not grow.
func TestGrowth(t *testing.T) {
	for _, c := range []growthCase{
		{"redriven, and the first fails again", func(t testing.TB, n int, as entryShape) *costMeter {
			m := newMeter(t, as, settings(nil, parks))
			m.publish("a", n, packet("x"))
			m.park(1, "a", n)
			m.reset()
			m.dead(1, DeadRedrive)
			m.park(1, "a", n)
			return m
		}},
		{"redriven, and done", func(t testing.TB, n int, as entryShape) *costMeter {
			m := newMeter(t, as, settings(nil, parks))
			m.publish("a", n, packet("x"))
			m.park(1, "a", n)
			m.reset()
			m.dead(1, DeadRedrive)
			m.takeAll(1, "a", n)
			return m
		}},
		{"parked", func(t testing.TB, n int, as entryShape) *costMeter {
			m := newMeter(t, as, settings(nil, parks))
			m.publish("a", n, packet("x"))
			m.reset()
			m.park(1, "a", n)
			return m
		}},
		{"parked after a restart", func(t testing.TB, n int, as entryShape) *costMeter {
			m := newMeter(t, as, settings(nil, parks))
			m.publish("a", n, packet("x"))
			m.take(1, "a", SettleDead)
			m.restart()
			m.reset()
			m.until((*EntryBuilder).AddPark)
			return m
		}},
		{"parked, and their entries are no longer in the log", func(t testing.TB, n int, as entryShape) *costMeter {
			m := newMeter(t, as, settings(nil, parks))
			m.publish("a", n, packet("x"))
			m.spill()
			m.reset()
			m.park(1, "a", n)
			return m
		}},
		{"discarded", func(t testing.TB, n int, as entryShape) *costMeter {
			m := newMeter(t, as, settings(nil, parks))
			m.publish("a", n, packet("x"))
			m.park(1, "a", n)
			m.reset()
			m.dead(1, DeadDiscard)
			return m
		}},
		{"dead letters past their retention", func(t testing.TB, n int, as entryShape) *costMeter {
			m := newMeter(t, as, settings(nil, parks))
			m.publish("a", n, packet("x"))
			m.park(1, "a", n)
			m.now += 31 * day
			m.reset()
			m.until((*EntryBuilder).AddSweep)
			return m
		}},
		{"redriven packets past their retention", func(t testing.TB, n int, as entryShape) *costMeter {
			m := newMeter(t, as, settings(nil, parks))
			m.publish("a", n, packet("x"))
			m.park(1, "a", n)
			m.dead(1, DeadRedrive)
			m.now += 8 * day
			m.reset()
			m.until((*EntryBuilder).AddExpire)
			return m
		}},
		{"redriven packets before one that is past its retention", func(t testing.TB, n int, as entryShape) *costMeter {
			m := newMeter(t, as, settings(nil, parks))
			m.publish("a", n, packet("x"))
			m.park(1, "a", n)
			m.dead(1, DeadRedrive)
			m.publish("a", 1, packet("x"))
			m.now += 8 * day
			m.reset()
			m.until((*EntryBuilder).AddSweep)
			return m
		}},
		{"packets past their retention", func(t testing.TB, n int, as entryShape) *costMeter {
			m := newMeter(t, as, settings(nil, nil))
			m.publish("a", n, packet("x"))
			m.now += 8 * day
			m.reset()
			m.until((*EntryBuilder).AddSweep)
			return m
		}},
		{"packets past their retention, without a group", func(t testing.TB, n int, as entryShape) *costMeter {
			m := newMeter(t, as, settings(nil))
			m.publish("a", n, packet("x"))
			m.now += 8 * day
			m.reset()
			m.until((*EntryBuilder).AddSweep)
			return m
		}},
		{"packets past their time to live", func(t testing.TB, n int, as entryShape) *costMeter {
			m := newMeter(t, as, settings(nil, nil))
			m.publish("a", n, expiringPacket())
			m.now += minute
			m.reset()
			m.until((*EntryBuilder).AddExpire)
			return m
		}},
		{"packets past their time to live, without a group", func(t testing.TB, n int, as entryShape) *costMeter {
			m := newMeter(t, as, settings(nil))
			m.publish("a", n, expiringPacket())
			m.now += minute
			m.reset()
			m.until((*EntryBuilder).AddExpire)
			return m
		}},
		{"packets past their time to live, and a worker asks", func(t testing.TB, n int, as entryShape) *costMeter {
			m := newMeter(t, as, settings(nil, nil))
			m.publish("a", n, expiringPacket())
			m.now += minute
			m.reset()
			for range 10 {
				m.take(1, "a", SettleDone)
			}
			m.until((*EntryBuilder).AddExpire)
			return m
		}},
		{"packets past their time to live, behind one that is at work", func(t testing.TB, n int, as entryShape) *costMeter {
			m := newMeter(t, as, settings(nil, nil))
			m.publish("a", 1, packet("x"))
			m.publish("a", n, expiringPacket())
			m.do(grantOf(1, "a", 1))
			m.now += minute
			m.reset()
			m.until((*EntryBuilder).AddExpire)
			return m
		}},
		{"packets past the group's time to live", func(t testing.TB, n int, as entryShape) *costMeter {
			m := newMeter(t, as, settings(nil, func(g *GroupConfig) { g.TimeToLiveMs = second }))
			m.until(func(e *EntryBuilder, limit uint32) { e.AddBackfill(1, limit) })
			m.publish("a", n, packet("x"))
			m.now += minute
			m.reset()
			m.until((*EntryBuilder).AddExpire)
			return m
		}},
		{"a deleted group", func(t testing.TB, n int, as entryShape) *costMeter {
			m := newMeter(t, as, settings(nil, parks))
			m.publish("a", n, packet("x"))
			m.park(1, "a", n)
			m.dead(1, DeadRedrive)
			m.publish("b", n, packet("x"))
			m.take(1, "b", SettleDead)
			m.until((*EntryBuilder).AddPark)
			m.publish("b", n, packet("x"))
			if list, _, err := m.m.DeadLetters(1, nil, nil, 1); len(list) != 1 || err != nil { // only the first listing steps over the redriven ones
				t.Fatal(list, err)
			}
			m.reset()
			m.do(dropOf(1))
			m.until((*EntryBuilder).AddRemove)
			return m
		}},
		{"a new group that starts at a time", func(t testing.TB, n int, as entryShape) *costMeter {
			m := newMeter(t, as, settings(nil))
			m.publish("a", n, packet("x"))
			m.reset()
			m.do(settings(nil, func(g *GroupConfig) { g.Start, g.StartMs = StartTime, m.now-1 }))
			m.until(func(e *EntryBuilder, limit uint32) { e.AddBackfill(1, limit) })
			return m
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.compare(t, entryShape{50, 100}, entryShape{50, 100})
			c.compare(t, entryShape{400, 100}, entryShape{4000, 1000}) // all packets in one run, and the same number of entries
		})
	}
}

type growthCase struct {
	name string
	run  func(t testing.TB, n int, as entryShape) *costMeter
}

// compare runs the case with 400 packets and with 4,000.
func (c *growthCase) compare(t *testing.T, few, many entryShape) {
	t.Helper()
	a, b := c.run(t, 400, few), c.run(t, 4000, many)
	entry := 2 * many.limit / few.limit
	for _, x := range []struct {
		what             string
		few, many, times int
	}{
		{"reads", a.total.reads, b.total.reads, 15},
		{"writes", a.total.ops, b.total.ops, 12},
		{"bytes", a.total.bytes, b.total.bytes, 12},
		{"reads of one entry", a.most.reads, b.most.reads, entry},
		{"writes of one entry", a.most.ops, b.most.ops, entry},
		{"bytes of one entry", a.most.bytes, b.most.bytes, entry},
	} {
		if x.many > x.times*x.few {
			t.Errorf("published %d at once: %d %s for 400, and %d for 4,000", many.each, x.few, x.what, x.many)
		}
	}
}

// TestGrowthOfGroups lets 10 groups, and then 100, settle the same packets. The cost per group must
// not grow.
func TestGrowthOfGroups(t *testing.T) {
	const repos = 40
	for name, next := range map[string]func(i, groups int) (group, repo int){
		"one after the other":  func(i, _ int) (group, repo int) { return i / repos, i % repos },
		"the last one first":   func(i, groups int) (group, repo int) { return groups - 1 - i/repos, i % repos },
		"at the same time":     func(i, groups int) (group, repo int) { return i % groups, i / groups },
		"in any order at once": nil,
	} {
		t.Run(name, func(t *testing.T) {
			perGroup := func(groups int) int {
				m := newMeter(t, entryShape{each: 50}, settings(nil, make([]func(*GroupConfig), groups)...))
				m.opt = Options{CachedRepositories: 4, RecordCacheBytes: state.ShardBytes}
				m.restart()
				for i := range repos {
					m.publish(fmt.Sprint(i), 5, packet("x"))
				}
				m.reset()
				order := rand.New(rand.NewPCG(1, 1)).Perm(groups * repos)
				for i := range groups * repos {
					group, repo := order[i]%groups, order[i]/groups
					if next != nil {
						group, repo = next(i, groups)
					}
					m.takeAll(GroupID(group+1), fmt.Sprint(repo), 5)
				}
				return m.total.reads / groups
			}
			if few, many := perGroup(10), perGroup(100); many > 2*few {
				t.Errorf("%d reads a group with 10 groups, %d with 100", few, many)
			}
		})
	}
}
