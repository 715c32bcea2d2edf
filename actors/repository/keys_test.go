package repository

import (
	"bytes"
	"fmt"
	"maps"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/testkit"
)

func TestRepositoryNamesInKeys(t *testing.T) {
	var previous []byte
	for _, name := range []string{"", "\x00", "\x00\x00", "a", "a\x00", "a\x00\x01", "a\x00b\x00c", "a\x01", "b"} {
		key := append(record.AppendRepo(nil, name), "\xff\x00rest"...)
		got, rest, ok := record.SplitRepo(key)
		testkit.Equal(t, "name", answer(string(got), string(rest), ok), answer(name, "\xff\x00rest", true))
		testkit.Equal(t, "sorts after the previous name", bytes.Compare(key, previous), 1)
		previous = key
	}
	for _, damaged := range []string{"", "a", "a\x00", "a\x00\x02\x00\x01", "a\x00\xff", "a\x00\xffb", "a\x00\xff\x00"} {
		_, _, ok := record.SplitRepo([]byte(damaged))
		testkit.Equal(t, fmt.Sprintf("%q is a name", damaged), ok, false)
	}
}

func TestWhichKeysAreLocal(t *testing.T) {
	for table := range byte(record.TableCount) {
		testkit.Equal(t, fmt.Sprint("table ", table), IsLocalKey([]byte{0, 3, table, 0}), bytes.Contains([]byte("\x0f\x10\x2d\x2e"), []byte{table}))
	}
	for tail, want := range map[string]bool{"": false, "\x01": false, "\x01x": true, "\x01xy": false, "\x01a": false, "\x02x": false} {
		testkit.Equal(t, fmt.Sprintf("%q", tail), IsLocalKey([]byte("\x00\x03"+tail)), want)
	}
}

func TestRaftConfigurationIsAppliedInOrder(t *testing.T) {
	r := newReplica(t, Options{})
	testkit.Equal(t, "error", r.m.ApplyConf(7, []byte("voters"), &r.eff), nil)
	r.state.write(&r.eff)
	applied, conf := RaftStateKeys(3)
	testkit.Equal(t, "keys", [][]byte{r.m.AppliedKey(), conf, r.m.SpilledKey()}, [][]byte{applied, {0, 3, record.TableMeta, record.MetaRaftConf}, {0, 3, record.TableMeta, record.MetaSpilled}})
	key, value := EmptyPartitionRecord(3, 7)
	testkit.Equal(t, "records", maps.Collect(r.state.all()), map[string][]byte{string(key): value, string(conf): []byte("voters")})
	var eff Effects
	err := r.m.ApplyConf(9, []byte("others"), &eff)
	testkit.Equal(t, "after a gap: refused, writes", answer(err != nil, eff.Len()), answer(true, 0))
}

func TestNamesInTheAPI(t *testing.T) {
	for want, values := range map[string][]any{
		"[high normal low priority(3)]":                                 {PriorityHigh, PriorityNormal, PriorityLow, Priority(3)},
		"[reason(0) attempts expired rejected retention poison parked]": {Reason(0), ReasonAttempts, ReasonExpired, ReasonRejected, ReasonRetention, ReasonPoison, ReasonParked},
		"[skip block park block-unless-rejected policy(4)]":             {OrderSkip, OrderBlock, OrderPark, OrderBlockUnlessRejected, OrderPolicy(4)},
		"[earliest latest time start(3)]":                               {StartEarliest, StartLatest, StartTime, Start(3)},
		"[least-loaded round-robin random weighted sticky strategy(5)]": {LeastLoaded, RoundRobin, Random, Weighted, Sticky, Strategy(5)},
		"[damaged record 00ff: lease]":                                  {&CorruptError{Key: []byte{0, 255}, What: "lease"}},
	} {
		testkit.Equal(t, "names", fmt.Sprint(values), want)
	}
	for r := ReasonAttempts; r <= ReasonBudget; r++ {
		testkit.Equal(t, "reason by name", ReasonOf(r.String()), r)
	}
	testkit.Equal(t, "name of an unknown reason", Reason(8).String(), "reason(8)")
	testkit.Equal(t, "unknown reason", ReasonOf("reason(8)"), 0)
	for enum, priority := range map[uint8]Priority{0: PriorityNormal, 1: PriorityHigh, 2: PriorityLow} {
		testkit.Equal(t, "priority and enum", answer(PriorityOf(enum), priority.Enum()), answer(priority, enum))
	}
}
