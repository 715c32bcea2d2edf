package repository

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/waystation/waystation/messages/envelope"
	"github.com/waystation/waystation/storage"
)

// damagingReader replaces the n-th record that has a decoder by an unfinished number.
type damagingReader struct {
	Reader
	n     int
	table byte // of that record
}

func (r *damagingReader) value(k, v []byte) []byte {
	decoded := []byte{tableMeta, tableGroup, tableRepo, tableProducer, tableLane, tableRun, tableID, tableLease, tableDead, tableResult, tableRedriven}
	if slices.Contains(decoded, k[2]) {
		if r.n--; r.n == 0 {
			r.table = k[2]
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
		m := must(New(rep.m.partition, r, Options{CachedRepositories: 8, FilterBytes: 1 << 10}))
		if r.n = n; n == 0 {
			equal(t, what, call(m, &sound), nil)
			continue
		}
		var eff Effects
		var corrupt *CorruptError
		switch err := call(m, &eff); {
		case r.n > 0:
			return
		case err == nil && slices.Contains(keyOnly, r.table):
			equal(t, what+": writes", eff.ops, sound.ops)
		case !errors.As(err, &corrupt):
			t.Errorf("%s: a record of table %#x is damaged, and the error is %v", what, r.table, err)
		}
	}
}

func TestEveryDamagedRecordIsReported(t *testing.T) {
	keyOnly := map[string][]byte{"Apply": {tableRepo, tableDead, tableRun}, "New": {tableRepo}}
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
	for _, table := range []byte{tableMeta, tableRepo, tableRun} {
		_, err := new(RetentionPreview).CountRecord([]byte{0, 3, table, metaConfig}, []byte{0xff})
		equal(t, fmt.Sprint("a copy with damage in table ", table, " is refused"), err != nil, true)
	}
}

func TestDamagedIndexKeysAreReported(t *testing.T) {
	for _, table := range []byte{tableDeadline, tableDeadAge, tableIdleProducer, tableParking, tableAge} {
		for _, tail := range []string{"x", "a name without an end"} {
			c := newCluster(t)
			c.do(settings(nil, nil))
			rep := c.replicas[0]
			rep.state.set(append(appendU64([]byte{0, 3, table}, 1), tail...), []byte{0xff})
			rep.restart()
			data := entry(c.now, func(e *EntryBuilder) { e.AddExpire(9); e.AddSweep(9); e.AddHousekeep(9); e.AddPark(9) })
			var corrupt *CorruptError
			equal(t, fmt.Sprint("reported in table ", table), errors.As(rep.m.Apply(2, 1, data, &Effects{}), &corrupt), true)
		}
	}
}

func TestTruncatedCommandsStopTheReplica(t *testing.T) {
	refused := func(data []byte) bool {
		return must(New(3, newMemState(), Options{CachedRepositories: 8, FilterBytes: 1 << 10})).Apply(1, 1, data, &Effects{}) != nil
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
	} {
		whole := entry(1, add)
		equal(t, "whole", refused(whole), false)
		for n := envelope.Size + 1; n < len(whole); n++ {
			data := bytes.Clone(whole[:n])
			equal(t, fmt.Sprint("entry ", i, " cut at ", n), refused(data), true)
			if body := n - envelope.Size - commandHeader; body > 0 {
				binary.LittleEndian.PutUint32(data[envelope.Size+2:], uint32(body))
				equal(t, fmt.Sprint("command ", i, " without bytes: ", len(whole)-n), refused(data), true)
			}
		}
	}
	equal(t, "unknown action", refused(entry(1, func(e *EntryBuilder) { e.AddDeadLetters(3, &DeadFilter{}, 9) })), true)
	equal(t, "unknown priority", refused(entry(1, publishOf("a", prioritized(Ranks)))), true)
}

func TestEachPacketSkipsAndReportsDamage(t *testing.T) {
	data := entry(1, func(e *EntryBuilder) {
		e.AddSweep(1)
		publishOf("a", packet("first"), packet("second"), packet("third"))(e)
		e.AddPark(1)
	})
	data[bytes.Index(data, []byte("second"))]++
	var got []string
	others, err := EachPacket(data, func(offset int, p []byte) error {
		got = append(got, string(p))
		equal(t, "offset", offset, bytes.Index(data, p))
		return nil
	})
	equal(t, "outcome", []any{got, others, errors.Is(err, storage.ErrCorrupt)}, []any{[]string{"first", "third"}, 2, true})
	_, err = EachPacket(data, func(int, []byte) error { return errReadFault })
	equal(t, "the visitor's error", err, errReadFault)
}

func TestSpillRefusesGapsAndShortEntries(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil))
	c.publishRun("a", 2)
	refused := func(index uint64, data []byte) bool {
		return c.first().Spill(index, func() ([]byte, error) { return data, nil }, &Effects{}) != nil
	}
	got := []bool{refused(2, c.log[1]), refused(1, nil), refused(1, nil), refused(2, c.log[1][:envelope.Size]), refused(2, c.log[1])}
	equal(t, "refused", got, []bool{true, false, true, true, false})
}
