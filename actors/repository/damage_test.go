package repository

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// damagingReader replaces the n-th record that has a decoder by an unfinished number.
type damagingReader struct {
	Reader
	n     int
	table byte // of that record
	key   []byte
}

func (r *damagingReader) value(k, v []byte) []byte {
	decoded := []byte{
		record.TableMeta, record.TableGroup, record.TableRepo, record.TableProducer, record.TableLane, record.TableRun, record.TableID, record.TableLease, record.TableDead, record.TableResult, record.TableRedriven,
		record.TableGap, record.TableNewest, record.TableBorrower, record.TableOutput, record.TableFinished, record.TableTally,
	}
	if slices.Contains(decoded, k[2]) && (k[2] != record.TableMeta || k[3] != record.MetaNewRetention) { // that record holds a part of a key
		if r.n--; r.n == 0 {
			r.table, r.key = k[2], bytes.Clone(k)
			return []byte{0xff}
		}
	}
	return v
}

func (r *damagingReader) Get(key []byte) ([]byte, bool, error) {
	v, ok, err := r.Reader.Get(key)
	if ok {
		v = r.value(key, v)
	}
	return v, ok, err
}

func (r *damagingReader) Scan(lower, upper []byte, visit func(k, v []byte) bool) error {
	return r.Reader.Scan(lower, upper, func(k, v []byte) bool { return visit(k, r.value(k, v)) })
}

// damageEachRecord runs call once for each record that it reads. The call must report the damage, unless it does not need
// the value: then its writes must be the same as without the damage.
func damageEachRecord(t *testing.T, what string, rep *testReplica, keyOnly []byte, call func(*Machine, *Effects) error) {
	t.Helper()
	var sound Effects
	for n := 0; ; n++ {
		r := &damagingReader{Reader: rep.state}
		m := testkit.Must(New(rep.m.state.Keys.Partition, r, Options{CachedRepositories: 8, FilterBytes: 1 << 10}))
		if r.n = n; n == 0 {
			testkit.Equal(t, what, call(m, &sound), nil)
			continue
		}
		var eff Effects
		var corrupt *CorruptError
		switch err := call(m, &eff); {
		case r.n > 0:
			return
		case err == nil && slices.Contains(keyOnly, r.table):
			testkit.Equal(t, what+": writes", eff.overlay.Ops, sound.overlay.Ops)
		case !errors.As(err, &corrupt):
			t.Errorf("%s: a record of table %#x is damaged, and the error is %v", what, r.table, err)
		default:
			m.state.Keys.Repo("another key") // the error outlives the next key
			testkit.Equal(t, what+": the key in the error", corrupt.Key, r.key)
		}
	}
}

func TestEveryDamagedRecordIsReported(t *testing.T) {
	keyOnly := map[string][]byte{"Apply": {record.TableRepo, record.TableDead, record.TableRun, record.TableLease}, "New": {record.TableRepo}}
	for seed := range uint64(2) {
		x, rep := newModel(t, seed), newReplica(t, Options{})
		for range 300 {
			x.step()
		}
		for i, data := range x.log {
			index := uint64(i + 1)
			damageEachRecord(t, "Apply", rep, keyOnly["Apply"], func(m *Machine, eff *Effects) error { return m.Apply(index, 1, data, eff) })
			rep.apply(index, data)
			if i%40 != 0 {
				continue
			}
			for name, query := range everyQuery([]byte(x.repos[0].name), GroupID(1+i%modelGroups), Seq(1+i/40)) {
				damageEachRecord(t, name, rep, keyOnly[name], func(m *Machine, _ *Effects) error { return query(m) })
			}
		}
	}
}

func TestDamagedDeadLettersAndResultsAreReported(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.do(func(e *EntryBuilder) { e.AddFence([]byte("p"), 2) })
	c.publish("a", 2)
	c.fail(1, "a")
	c.finish(1, "id", "result")
	for name, seq := range map[string]Seq{"Dead": 1, "DeadLetters": 1, "Standing": 1, "ResultOf": 2, "FindID": 2} {
		damageEachRecord(t, name, c.replicas[0], nil, func(m *Machine, _ *Effects) error { return everyQuery([]byte("a"), 1, seq)[name](m) })
	}
	for _, table := range []byte{record.TableMeta, record.TableRepo, record.TableRun} {
		_, err := new(RetentionPreview).CountRecord([]byte{0, 3, table, record.MetaConfig}, []byte{0xff})
		testkit.Equal(t, fmt.Sprint("a copy with damage in table ", table, " is refused"), err != nil, true)
	}
}

func TestDamagedIndexKeysAreReported(t *testing.T) {
	for _, table := range []byte{record.TableDeadline, record.TableDeadAge, record.TableIdleProducer, record.TableParking, record.TableAge, record.TableExpiry} {
		for _, tail := range []string{"x", "a name without an end"} {
			c := newCluster(t)
			c.do(settings(nil, nil))
			rep := c.replicas[0]
			rep.state.set(append(record.AppendU64([]byte{0, 3, table}, 1), tail...), []byte{0xff})
			rep.restart()
			data := entry(c.now, func(e *EntryBuilder) { e.AddExpire(9); e.AddSweep(9); e.AddHousekeep(9); e.AddPark(9) })
			var corrupt *CorruptError
			testkit.Equal(t, fmt.Sprint("reported in table ", table), errors.As(rep.m.Apply(2, 1, data, &Effects{}), &corrupt), true)
		}
	}
}

func TestTruncatedCommandsStopTheReplica(t *testing.T) {
	refused := func(data []byte) bool {
		r := newReplica(t, Options{CachedRepositories: 8, FilterBytes: 1 << 10})
		r.apply(1, entry(1, settings(nil)))
		return r.m.Apply(2, 1, data, &Effects{}) != nil
	}
	for i, add := range []func(*EntryBuilder){
		publishOf("a", withID("id")),
		grantOf(1, "a", 1),
		dropOf(300),
		sweepOf(300),
		settleOf(Settle{Group: 1, Repo: []byte("a"), Results: []SettleResult{leftWith(1, "x")}}),
		func(e *EntryBuilder) { e.AddDormant(300) },
		func(e *EntryBuilder) { e.AddBackfill(1, 9) },
		func(e *EntryBuilder) { e.AddFence([]byte("p"), 2) },
		func(e *EntryBuilder) { e.AddDeadLetters(DeadDiscard, &DeadFilter{Group: 1}, 9) },
		settleOf(Settle{Group: 1, Repo: []byte("a"), Cost: new(uint32(300))}),
		func(e *EntryBuilder) { e.AddGrant(&Grant{Group: 1, Cost: 300, CostOf: 1}) },
		func(e *EntryBuilder) { e.AddGrant(&Grant{Group: 1, Grows: 300, After: 1}) },
		lendOf(Lend{Group: 1}),
		borrowOf(Borrow{Group: 1}),
		func(e *EntryBuilder) { e.AddRecharge(1, []byte("a"), 1) },
		outputOf(OutputWrite{Group: 1, Data: []byte("x")}),
		cancelInOf(1, "a", 1),
		walkOf(&WalkStep{Group: 1, Comparison: state.Comparison{Index: 300, By: "kind"}}),
	} {
		whole := entry(1, add)
		testkit.Equal(t, "whole", refused(whole), false)
		for n := envelope.Size + 1; n < len(whole); n++ {
			data := bytes.Clone(whole[:n])
			testkit.Equal(t, fmt.Sprint("entry ", i, " cut at ", n), refused(data), true)
			if body := n - envelope.Size - commandHeader; body > 0 {
				binary.LittleEndian.PutUint32(data[envelope.Size+2:], uint32(body))
				testkit.Equal(t, fmt.Sprint("command ", i, " without bytes: ", len(whole)-n), refused(data), true)
			}
		}
	}
	testkit.Equal(t, "unknown action", refused(entry(1, func(e *EntryBuilder) { e.AddDeadLetters(3, &DeadFilter{}, 9) })), true)
	testkit.Equal(t, "unknown priority", refused(entry(1, publishOf("a", prioritized(Priorities)))), true)
}

func TestEachPacketSkipsAndReportsDamage(t *testing.T) {
	data := entry(1, func(e *EntryBuilder) {
		e.AddSweep(1)
		publishOf("a", packet("first"), packet("second"), packet("third"))(e)
		e.AddPark(1)
	})
	data[bytes.Index(data, []byte("second"))]++
	var got []string
	others, err := EachPacket(data, func(_ namespace.ID, offset int, p []byte) error {
		got = append(got, string(p))
		testkit.Equal(t, "offset", offset, bytes.Index(data, p))
		return nil
	})
	testkit.Equal(t, "outcome", []any{got, others, errors.Is(err, storage.ErrCorrupt)}, []any{[]string{"first", "third"}, 2, true})
	_, err = EachPacket(data, func(namespace.ID, int, []byte) error { return errReadFault })
	testkit.Equal(t, "the visitor's error", err, errReadFault)
}

// A key with the wrong shape is reported by each call that interprets it.
func TestMalformedKeysAreReported(t *testing.T) {
	apply := func(commands ...func(*EntryBuilder)) func(*Machine) error {
		return func(m *Machine) error {
			return m.Apply(m.Applied()+1, 1, entry(m.LogTime(), together(commands...)), &Effects{})
		}
	}
	query := func(name string) func(*Machine) error { return everyQuery([]byte("a"), 1, 1)[name] }
	const group, early, eight = "\x00\x00\x00\x01", "\x00\x00\x00\x00\x00\x00\x00\x01", "12345678"
	remove := apply(dropOf(1), removeOf(99))
	discard := apply(func(e *EntryBuilder) { e.AddDeadLetters(DeadDiscard, &DeadFilter{Group: 1}, 9) })
	unblock := apply(settings(nil, func(g *GroupConfig) { g.Version = 2 }), parkOf(9))
	dead, redriven := (&record.Dead{}).Append(nil), (&record.Redriven{}).Append(nil)
	oneRun := (&record.Run{Packets: []record.RunPacket{{Seq: 1}}}).Append(nil)
	for i, x := range []struct {
		table byte
		tails []string
		value []byte
		calls []func(*Machine) error
	}{
		{record.TableRepo, []string{"x", "x\x00\x01y"}, nil, []func(*Machine) error{apply(backfillOf(1, 9)), remove}},
		{record.TableDead, []string{group + "x", group + "x\x00\x01y"}, dead, []func(*Machine) error{query("DeadLetters"), discard, remove}},
		{record.TableDead, []string{group + "x"}, dead, []func(*Machine) error{unblock}},
		{record.TableRedriven, []string{group + "x", group + "x\x00\x01\x00", group + "x\x00\x01\x03" + eight}, redriven, []func(*Machine) error{remove}},
		{record.TableRun, []string{"x", "x\x00\x01\x00", "x\x00\x01\x03" + eight}, oneRun, []func(*Machine) error{query("References")}},
		{record.TableReady, []string{group + "\x01" + early + "x", group + "\x01" + early + "x\x00\x01y", group + "\x01\x00\x00\x00\x01"}, nil, []func(*Machine) error{query("Runnable")}},
		{record.TableReady, []string{group + "\x01" + early + "x"}, nil, []func(*Machine) error{query("Due"), apply(expireOf(9))}},
		{record.TableLease, []string{"x", group + "x"}, new(record.Lane).AppendLease(nil), []func(*Machine) error{query("Leases")}},
		{record.TableDeadline, []string{early + "x\x00\x01\x00", early + "x\x00\x01\x03" + eight}, nil, []func(*Machine) error{apply(expireOf(9))}},
		{record.TableDeadAge, []string{early + group + "x\x00\x01y" + eight}, nil, []func(*Machine) error{apply(sweepOf(9))}},
		{record.TableParking, []string{group + "x\x00\x01y"}, nil, []func(*Machine) error{apply(parkOf(9))}},
	} {
		for _, tail := range x.tails {
			c := newCluster(t)
			c.do(settings(nil, func(g *GroupConfig) { g.OrderPolicy, g.TimeToLiveMs = OrderBlock, hour }))
			c.publish("a", 1)
			c.fail(1, "a")
			key := append([]byte{0, 3, x.table}, tail...)
			rep := c.replicas[0]
			rep.state.set(key, x.value)
			for k, call := range x.calls {
				rep.restart()
				var corrupt *CorruptError
				if err := call(rep.m); !errors.As(err, &corrupt) || !bytes.Equal(corrupt.Key, key) {
					t.Errorf("case %d, call %d, key %x: %v", i, k, key, err)
				}
			}
		}
	}
}

// A record of a newer build may decode without an error, and mean something else.
func TestNewerRecordsAreRefused(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.do(publishOf("a", packet("x"), withID("id"), packet("x")))
	c.fail(1, "a")
	c.finish(1, "id", "result")
	c.mustGrant(1, "a", 1)
	state := c.replicas[0].state
	for _, x := range []struct {
		table byte
		at    int
		query string
	}{{record.TableID, 0, "FindID"}, {record.TableLease, 0, "Leases"}, {record.TableResult, 0, "ResultOf"}, {record.TableResult, 1, "ResultOf"}, {record.TableDead, 0, "Count"}} {
		flip := func() {
			for k, v := range state.all() {
				if k[2] == x.table {
					v[x.at] ^= 0x40
				}
			}
		}
		flip()
		testkit.Equal(t, fmt.Sprint(x), isCorrupt(everyQuery([]byte("a"), 1, 2)[x.query](c.first())), true)
		flip()
	}
	count := testkit.Must(c.first().LaneDetail(1, []byte("a"), c.now)).Count
	for _, value := range [][]byte{{record.Version1}, {record.Version1 + 1, 1}} {
		state.set(c.first().DeadKey(1, []byte("a"), 1), value)
		rest := count
		testkit.Equal(t, "counting dead letters", isCorrupt(c.first().Count(&rest, 9)), true)
	}
	for table, query := range map[byte]string{record.TableID: "FindID", record.TableLease: "Leases", record.TableResult: "ResultOf"} {
		for k, v := range state.all() {
			if k[2] == table {
				state.set([]byte(k), v[:2])
			}
		}
		testkit.Equal(t, "a short record in "+query, isCorrupt(everyQuery([]byte("a"), 1, 2)[query](c.first())), true)
	}
	stats := c.first().appendStats(nil)
	testkit.Equal(t, "short statistics", new(Machine).decodeStats(stats[:len(stats)-1]) != nil, true)
	stats[0]++
	testkit.Equal(t, "newer statistics", new(Machine).decodeStats(stats) != nil, true)
}

func TestMalformedCommandsStopTheReplica(t *testing.T) {
	command := func(kind byte, body ...byte) []byte {
		return entry(1, func(e *EntryBuilder) {
			e.beginCommand(kind)
			e.b = append(e.b, body...)
			e.endCommand()
		})
	}
	settle := func(s Settle) []byte {
		s.Group, s.Repo, s.Token = 1, []byte("a"), 3
		return entry(1, settleOf(s))
	}
	for what, data := range map[string][]byte{
		"envelope":                    {1, 2, 3},
		"settings":                    command(cmdConfigure, 0x80),
		"group":                       command(cmdSetGroup, 1),
		"kind of a settlement":        settle(Settle{Kind: 7}),
		"result":                      settle(Settle{Through: 1, Results: []SettleResult{{Seq: 1, Result: []byte{record.ResultRedirect, 0}}}}),
		"position without a producer": command(cmdPublish, 1, 'a', 1, 0, 0, 0, record.PacketHasPosition|record.PacketSameProducer, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0),
	} {
		c := newCluster(t)
		c.do(settings(nil, nil))
		c.publish("a", 1)
		c.mustGrant(1, "a", 1)
		err := c.first().Apply(4, 1, data, &Effects{})
		testkit.Equal(t, what+": refused, and last applied", answer(err != nil, c.first().Applied()), answer(true, uint64(3)))
	}
}

func TestDamagedRecordsOfThePartitionStopItsStart(t *testing.T) {
	c := newCluster(t)
	c.do(together(settings(nil, nil), func(e *EntryBuilder) { e.AddFence([]byte("p"), 2) }))
	c.spillAll(c.replicas[0])
	start := everyQuery(nil, 0, 0)["New"]
	failEachRead(t, "New", c.replicas[0], start)
	damageEachRecord(t, "New", c.replicas[0], nil, func(m *Machine, _ *Effects) error { return start(m) })
}
