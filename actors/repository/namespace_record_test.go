package repository

import (
	"encoding/hex"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/internal/testkit"
)

// namespaceRecords returns one sample of each durable format of namespaces.
func namespaceRecords() []goldenRecord {
	m := &Machine{state: state.Partition{Keys: record.Keys{Partition: 0x0102}}}
	cfg := NamespaceConfig{ID: 300, Version: 2, Limits: Limits{RetentionMs: hour, DedupWindowMs: minute, PacketBytes: 3, BacklogPackets: 4, BacklogBytes: 5, DiskBytes: 6, KeepMs: 7}}
	ns := record.Namespace{
		Cfg: cfg, Usage: record.DiskUsage{Dead: 8, Elsewhere: 9}, OldestMs: 1000, Buckets: []uint32{200, 203},
		Counts: &record.PacketCounts{Retained: [Priorities]uint64{1, 2, 3}, Accepted: [Priorities]uint64{4, 5, 6}, Bytes: 70},
	}
	dropped, standard := ns, ns
	dropped.Removal = record.NamespaceRemoval{Since: 77, AtMs: 2000, Step: record.RemoveByPrefix, Found: record.FoundProducers, After: []byte("k")}
	standard.Cfg.ID, standard.Buckets = 0, nil
	lowered := standard
	lowered.Lowered = record.LoweredLimits{AtMs: 1000, Packets: 5, Bytes: 6}
	ageKey := state.CloneKey(m.state.Keys.NamespaceAge(300, record.AppendU32(record.AppendU64(record.AppendU64(nil, 1000), 77), 1)))
	commands := entry(1, func(e *EntryBuilder) { e.AddSetNamespace(&cfg); e.AddDropNamespace(300); e.AddNamespaceUsage(300, 9) })
	return []goldenRecord{
		{"value/namespace", ns.Append(nil)},
		{"value/namespace-dropped", dropped.Append(nil)},
		{"value/namespace-default", standard.Append(nil)},
		{"value/namespace-lowered", lowered.Append(nil)},
		{"value/shared-bucket", (&record.Bucket{ClassMs: minute, StartMs: 1, EndMs: 2, UntilMs: 3}).AppendShared(nil)},
		{"key/namespace", state.CloneKey(m.state.Keys.Namespace(300))},
		{"key/namespace-age", ageKey},
		{"key/age-order", state.CloneKey(m.state.Keys.AgeOrder(ageKey))},
		{"key/shared-bucket", state.CloneKey(m.state.Keys.SharedBucket(200))},
		{"key/repository", state.CloneKey(m.state.Keys.Repo(cfg.ID.Qualify("r")))},
		{"commands", commands[envelope.Size:]},
	}
}

func TestNamespaceGoldenBytes(t *testing.T) {
	const limits, counts = "02" + "80dddb01" + "e0d403" + "0304050607", "010402050306" + "46" + "e807" + "02c80103"
	want := map[string]string{
		"value/namespace":         "01ac02" + limits + "0809" + counts + "00",
		"value/namespace-dropped": "01ac02" + limits + "0809" + counts + "4d" + "d00f" + "0101" + "016b",
		"value/namespace-default": "0100" + limits + "0809",
		"value/namespace-lowered": "0100" + limits + "0809" + "000000" + "03" + "e8070506",
		"value/shared-bucket":     "01e0d403010203",
		"key/namespace":           "0102150000012c",
		"key/namespace-age":       "0102160000012c" + "00000000000003e8" + "000000000000004d" + "00000001",
		"key/age-order":           "010217" + "00000000000003e8" + "000000000000004d" + "00000001",
		"key/shared-bucket":       "010218000000c8",
		"key/repository":          "010203" + "ff00ff00ff012c" + "72" + "0001",
		"commands":                "11010f000000ac02" + limits + "120102000000ac02" + "130103000000ac0209",
	}
	for _, x := range namespaceRecords() {
		testkit.Equal(t, x.name, hex.EncodeToString(x.bytes), want[x.name])
	}
}

func TestNamespaceRecordsRoundTrip(t *testing.T) {
	for _, x := range namespaceRecords()[:3] {
		var ns state.Namespace
		testkit.Equal(t, x.name, ns.Decode(x.bytes), nil)
		testkit.Equal(t, x.name, ns.Append(nil), x.bytes)
		for n := range x.bytes {
			if (&record.Namespace{}).Decode(x.bytes[:n]) == nil {
				t.Errorf("%s cut at %d decodes", x.name, n)
			}
		}
	}
}

func TestDamagedNamespaceRecordsStopTheStart(t *testing.T) {
	for name, damage := range map[string]func(*Machine, *memState){
		"namespace":         func(m *Machine, s *memState) { s.set(m.state.Keys.Namespace(nsA), []byte{record.Version1, 1}) },
		"under another key": func(m *Machine, s *memState) { s.set(m.state.Keys.Namespace(nsB), m.state.Namespace(nsA).Append(nil)) },
		"group without it":  func(m *Machine, s *memState) { s.delete(m.state.Keys.Namespace(nsA)) },
		"bucket": func(m *Machine, s *memState) {
			s.set(m.state.Keys.SharedBucket(0), []byte{record.Version1, 0, 0, 0, 0})
		},
		"bucket's short key": func(m *Machine, s *memState) {
			s.set(m.state.Keys.Table(record.TableSharedBucket), []byte{record.Version1, 1, 0, 0, 0})
		},
	} {
		rep := replicaWithNamespaces(t, 1)
		damage(rep.m, rep.state)
		_, err := New(3, rep.state, Options{})
		testkit.Equal(t, name, isCorrupt(err), true)
	}
}

// FuzzNamespaceCommands applies arbitrary commands to a partition with namespaces, which must then
// start again.
func FuzzNamespaceCommands(f *testing.F) {
	repo := nsA.Qualify("r")
	for _, seed := range []func(*EntryBuilder){
		together(setNamespaceOf(nsA, 2, Limits{RetentionMs: 1, DedupWindowMs: 1, DiskBytes: 9}), publishOf(repo, withID("x")), sweepOf(9)),
		together(grantOf(1, repo, 1), dropNamespaceOf(nsA), removeOf(99), publishOf(repo, packet("x")), housekeepOf(9)),
		func(e *EntryBuilder) { e.AddNamespaceUsage(nsA, 5); e.AddFence([]byte(nsB.Qualify("p")), 1) },
	} {
		f.Add(entry(1, seed)[envelope.Size:])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		rep := replicaWithNamespaces(t, 2)
		data := append(entry(rep.m.LogTime()+1, together()), body...)
		rep.eff.Reset()
		if rep.m.Apply(rep.m.Applied()+1, 1, data, &rep.eff) == nil {
			rep.state.write(&rep.eff)
			rep.restart()
		}
	})
}
