package repository

import (
	"errors"
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
)

var errReadFault = errors.New("injected read fault")

// faultyReader fails its n-th read.
type faultyReader struct {
	Reader
	n int
}

func (r *faultyReader) Get(key []byte) ([]byte, bool, error) {
	if r.n--; r.n == 0 {
		return nil, false, errReadFault
	}
	return r.Reader.Get(key)
}

func (r *faultyReader) Scan(lower, upper []byte, visit func(k, v []byte) bool) error {
	if r.n--; r.n == 0 {
		return errReadFault
	}
	return r.Reader.Scan(lower, upper, visit)
}

// failEachRead runs call on a new machine once for each of its reads, which fails. The call must return that error.
func failEachRead(t *testing.T, what string, rep *testReplica, call func(*Machine) error) {
	t.Helper()
	for n := 1; ; n++ {
		r := &faultyReader{Reader: rep.state}
		m, err := New(rep.m.state.Keys.Partition, r, Options{CachedRepositories: 8, FilterBytes: 1 << 10})
		if err != nil {
			t.Fatal(err)
		}
		r.n = n
		if err = call(m); r.n > 0 {
			return
		}
		if !errors.Is(err, errReadFault) {
			t.Errorf("%s: read %d failed, and the error is %v", what, n, err)
		}
	}
}

// A replica that goes on after a failed read would differ from the others, and a query would answer "not there".
func TestEveryFailedReadIsReturned(t *testing.T) {
	for seed := range uint64(4) {
		x, rep := newModel(t, seed), newReplica(t, Options{})
		for range 400 {
			x.step()
		}
		for i, data := range x.log {
			index := uint64(i + 1)
			failEachRead(t, fmt.Sprint("seed ", seed, ", entry ", index), rep, func(m *Machine) error {
				return m.Apply(index, 1, data, &Effects{})
			})
			rep.eff.Reset()
			if err := rep.m.Apply(index, 1, data, &rep.eff); err != nil {
				t.Fatal(err)
			}
			rep.state.write(&rep.eff)
			if i%20 != 0 {
				continue
			}
			for name, query := range everyQuery([]byte(x.repos[0].name), GroupID(1+i%modelGroups), Seq(1+i/20)) {
				failEachRead(t, name, rep, query)
			}
		}
	}
}

func everyQuery(repo []byte, g GroupID, seq Seq) map[string]func(*Machine) error {
	last := func(results ...any) error { err, _ := results[len(results)-1].(error); return err }
	return map[string]func(*Machine) error{
		"New": func(m *Machine) error {
			return last(New(m.state.Keys.Partition, m.state.Reader, Options{CachedRepositories: 8}))
		},
		"Behind":      func(m *Machine) error { return last(m.SlowestGroup(repo)) },
		"Buried":      func(m *Machine) error { return last(m.FindDeadLetter(repo, seq)) },
		"Dead":        func(m *Machine) error { return last(m.DeadLetter(g, repo, seq)) },
		"DeadLetters": func(m *Machine) error { return last(m.DeadLetters(g, nil, nil, 9)) },
		"Due":         func(m *Machine) error { return last(m.MaintenanceDue(m.LogTime())) },
		"FindID":      func(m *Machine) error { return last(m.FindID(repo, []byte("id"), 0)) },
		"Lane":        func(m *Machine) error { return last(m.Lane(g, repo)) },
		"Leases":      func(m *Machine) error { return m.Leases(func(Lease) bool { return true }) },
		"Matched":     func(m *Machine) error { return last(m.MatchesVariant(g, repo)) },
		"NumericID":   func(m *Machine) error { return last(m.NumericID(repo, seq)) },
		"OpenGrant":   func(m *Machine) error { return last(m.OpenGrant(g, repo, &GrantResult{})) },
		"Packets":     func(m *Machine) error { return last(m.Packets(repo, seq, 9, nil)) },
		"Position":    func(m *Machine) error { return last(m.Position(repo, []byte("p"))) },
		"Receipt":     func(m *Machine) error { return last(m.Receipt(repo, []byte("p"), 1, 1)) },
		"References":  func(m *Machine) error { return m.References(func(Ref) error { return nil }) },
		"Repo":        func(m *Machine) error { return last(m.Repo(repo)) },
		"ResultOf":    func(m *Machine) error { return last(m.ResultOf(g, repo, seq, 0)) },
		"Runnable":    func(m *Machine) error { return last(m.ReadyLanes(g, nil, m.LogTime(), 9, nil)) },
		"Settled":     func(m *Machine) error { return last(m.SpillableIndex(m.Applied(), false)) },
		"Spelling":    func(m *Machine) error { return last(m.Spelling(repo)) },
		"Standing":    func(m *Machine) error { return last(m.PacketStatus(g, repo, seq, 0)) },
		"Count":       func(m *Machine) error { return last(counted(m, g, repo)) },
	}
}

// eventfulLog builds a log with what the model lacks: deleted groups, variants, a sweep by bytes,
// and a feature level that rises at the end.
func eventfulLog(t *testing.T, level uint64) *testCluster {
	c := newCluster(t)
	configure := func(version, level, retentionBytes uint64) func(*Config) {
		return func(c *Config) { c.Version, c.FeatureLevel, c.RetentionBytes = version, level, retentionBytes }
	}
	redrive := func(g GroupID) { c.endDead(DeadRedrive, DeadFilter{Group: g}, 2) }
	mixed := func(repo string) {
		c.do(publishOf(repo, withID("id"), expiringPacket(), packet("x"), expiringPacket(), prioritized(PriorityLow), tagged("tag", "canary")))
		c.do(publishOf(repo, prioritized(PriorityLow, func(p *PublishPacket) { p.DeliverAfterMs = minute }), positioned("p", 1, 1), positioned("q", 1, 1)))
	}
	c.do(settings(configure(1, level, 0)))
	mixed("a")
	mixed("b")
	start := c.now
	c.do(settings(configure(1, level, 0), ordered(OrderBlock), parks, canary,
		func(g *GroupConfig) { g.TimeToLiveMs = hour },
		func(g *GroupConfig) { g.Start, g.StartMs = StartTime, start },
		func(g *GroupConfig) { g.Start, g.StartMs = StartTime, start+1 },
		func(g *GroupConfig) { g.Start = StartLatest }))
	c.do(together(backfillOf(1, 9), backfillOf(4, 9), backfillOf(5, 1)))
	c.do(backfillOf(5, 3))
	c.publishRun("b", 20)
	mixed("c")
	for _, repo := range []string{"a", "b", "c"} {
		c.fail(1, repo)
		c.fail(2, repo)
		c.fail(3, repo)
	}
	c.finish(4, "id", "result")
	redrive(2)
	redrive(3)
	c.publish("a", 1)
	c.now += second
	c.do(expireOf(3))
	c.mustGrant(5, "b", 9)
	c.do(together(expireOf(9), parkOf(2)))
	c.finish(2, "id", "result of a redriven packet")
	c.fail(2, "a")
	c.reorder(OrderPark)
	c.do(parkOf(2))
	c.do(parkOf(99))
	redrive(1)
	c.now += hour
	c.grant(4, "c", 1)
	c.do(expireOf(9))
	c.do(settings(configure(2, level, 150)))
	c.do(sweepOf(9))
	c.do(together(publishOf("c", packet("x")), dropOf(3), dropOf(4), dropOf(5)))
	c.do(together(publishOf("c", packet("x")), removeOf(3)))
	c.do(settings(configure(3, level, 0)))
	c.now += 8 * day
	c.do(sweepOf(5))
	c.do(together(expireOf(9), housekeepOf(9)))
	c.do(settings(configure(4, feature.Newest, 0)))
	c.do(parkOf(9))
	c.do(dropOf(2))
	c.now += 31 * day
	c.do(sweepOf(30))
	c.removeAll(30)
	checkState(t, c.replicas[0])
	return c
}

func TestFailedReadsAndDamageStopRareCommands(t *testing.T) {
	for _, level := range []uint64{under(legacy.BlocksStay), feature.Newest} {
		rep, log := newReplica(t, Options{}), eventfulLog(t, level).log
		keyOnly := []byte{record.TableRepo, record.TableDead, record.TableRun, record.TableLane, record.TableLease, record.TableResult}
		if level == feature.Newest { // housekeeping lists the redriven packets to update their deadlines
			keyOnly = append(keyOnly, record.TableRedriven)
		}
		for i, data := range log {
			index, what := uint64(i+1), fmt.Sprint("level ", level, ", entry ", i+1)
			failEachRead(t, what, rep, func(m *Machine) error { return m.Apply(index, 1, data, &Effects{}) })
			damageEachRecord(t, what, rep, keyOnly, func(m *Machine, eff *Effects) error {
				return m.Apply(index, 1, data, eff)
			})
			rep.apply(index, data)
		}
	}
}

// queriesWithAnswers returns calls that change nothing. The last of their results is the error.
func queriesWithAnswers(repo []byte, g GroupID, log [][]byte) map[string]func(*Machine) []any {
	queries := map[string]func(*Machine) []any{
		"DeadLetters":    func(m *Machine) []any { return answer(m.DeadLetters(g, nil, nil, 3)) },
		"LaneDetail":     func(m *Machine) []any { return answer(counted(m, g, repo)) },
		"MaintenanceDue": func(m *Machine) []any { return answer(m.MaintenanceDue(m.LogTime() + hour)) },
		"Packets":        func(m *Machine) []any { return answer(m.Packets(repo, 2, 9, nil)) },
		"Position":       func(m *Machine) []any { return answer(m.Position(repo, []byte("q"))) },
		"Receipt":        func(m *Machine) []any { return answer(m.Receipt(repo, []byte("q"), 1, 1)) },
		"ReadyLanes":     func(m *Machine) []any { return answer(m.ReadyLanes(g, nil, m.LogTime(), 9, nil)) },
		"SpillableIndex": func(m *Machine) []any {
			return answer(m.SpillableIndex(min(m.Applied(), state.SurveyMaxEntries), true))
		},
		"OpenGrant": func(m *Machine) []any {
			var res GrantResult
			session, err := m.OpenGrant(g, repo, &res)
			return answer(res, session, err)
		},
		"PlanSpill": func(m *Machine) []any {
			var ranges [][]any
			reached, err := m.PlanSpill(min(m.Applied(), 12), 1<<20, func(index uint64, from, to int) { ranges = append(ranges, answer(index, from, to)) })
			return answer(ranges, reached, err)
		},
		"SpilledView": func(m *Machine) []any {
			n, view := 0, SpilledView{Partition: 3, State: m.state.Reader, Read: func(index uint64) ([]byte, error) { return log[index-1], nil }}
			err := view.Scan(nil, []byte{0, 3, record.TableSpill, 0, 0, 0, 0, 0, 0, 0, 4}, func(_, _ []byte) bool { n++; return true })
			return answer(n, err)
		},
	}
	for seq := range Seq(3) {
		queries[fmt.Sprint("PacketStatus ", seq+1)] = func(m *Machine) []any { return answer(m.PacketStatus(g, repo, seq+1, 0)) }
		queries[fmt.Sprint("FindDeadLetter ", seq+1)] = func(m *Machine) []any { return answer(m.FindDeadLetter(repo, seq+1)) }
	}
	return queries
}

// A failed read must not leave a cache or a scan floor that hides records from the next query.
func TestQueryIsRightAfterAFailedRead(t *testing.T) {
	log, rep := eventfulLog(t, feature.Newest).log, newReplica(t, Options{})
	for i, data := range log {
		if rep.apply(uint64(i+1), data); i%3 != 0 {
			continue
		}
		for name, query := range queriesWithAnswers([]byte{"ab"[i%2]}, GroupID(1+i/3%5), log) {
			if name == "SpilledView" && i != 12 { // it makes many reads
				continue
			}
			var want []any
			for n := 0; ; n++ {
				r := &faultyReader{Reader: rep.state}
				m := testkit.Must(New(3, r, Options{CachedRepositories: 8}))
				r.n = n
				got := query(m)
				if n == 0 {
					want = got
					continue
				}
				if r.n > 0 {
					break
				}
				what := fmt.Sprintf("%s after entry %d, read %d", name, i+1, n)
				err, _ := got[len(got)-1].(error)
				testkit.Equal(t, what+" fails", errors.Is(err, errReadFault), true)
				testkit.Equal(t, what, query(m), want)
			}
		}
	}
}

// These commands read only when a lane has delayed or redriven packets, or a run is rewritten.
func TestFailedReadsAndDamageStopCommandsOnUnusualLanes(t *testing.T) {
	c := newCluster(t)
	delayed := prioritized(PriorityLow, func(p *PublishPacket) { p.DeliverAfterMs = hour })
	c.do(together(settings(nil, nil, nil, func(g *GroupConfig) { g.TimeToLiveMs = day }), backfillOf(1, 1)))
	c.publishRun("a", 4)
	c.do(publishOf("b", delayed, delayed))
	c.do(together(publishOf("b", packet("x")), backfillOf(2, 9), backfillOf(3, 9)))
	for _, command := range []func(*EntryBuilder){expireOf(9), dropOf(3), removeOf(1)} {
		c.do(together(publishOf("b", packet("x")), command))
	}
	c.fail(1, "a")
	c.do(dropOf(2))
	c.finish(1, "", "") // the deleted group's packet stays below it in the run
	c.endDead(DeadRedrive, DeadFilter{Group: 1}, 9)
	c.got(1, "b")
	c.finish(1, "", "")
	c.finish(1, "", "")
	c.reorder(OrderBlock)
	c.fail(1, "a")
	c.endDead(DeadRedrive, DeadFilter{Group: 1}, 9)
	c.finish(1, "id", "result")
	c.do(together(dropOf(1), publishOf("c", livingFor(1), livingFor(1)), publishOf("c", packet("x"), livingFor(2))))
	c.now += second
	c.do(expireOf(9))
	c.removeAll(99)
	rep := newReplica(t, Options{})
	for i, data := range c.log {
		apply := func(m *Machine, eff *Effects) error { return m.Apply(uint64(i+1), 1, data, eff) }
		failEachRead(t, fmt.Sprint("entry ", i+1), rep, func(m *Machine) error { return apply(m, &Effects{}) })
		damageEachRecord(t, fmt.Sprint("entry ", i+1), rep, []byte{record.TableRepo, record.TableLane, record.TableResult}, apply)
		rep.apply(uint64(i+1), data)
	}
}
