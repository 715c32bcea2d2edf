package repository

import (
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// sealRecords returns the golden records of a seal.
func sealRecords() []goldenRecord {
	keys := record.Keys{Partition: 258}
	return []goldenRecord{
		{"key/seal", keys.Meta(record.MetaSealed)},
		{"value/seal", (&record.Seal{Index: 1000, Term: 7}).Append(nil)},
		{"entry/seal", entry(1, (*EntryBuilder).AddSeal)},
	}
}

func clusterToSeal(t *testing.T) *testCluster {
	c, cfg := newCluster(t), DefaultConfig()
	c.do(func(e *EntryBuilder) { e.AddConfigure(&cfg) })
	return c
}

func TestSealedPartitionChangesOnlyItsAppliedIndex(t *testing.T) {
	c := clusterToSeal(t)
	c.do(publishOf("r", packet("before")))
	testkit.Equal(t, "the seal's entry is void", c.do((*EntryBuilder).AddSeal).Void, false)
	want, logTime := storage.LogPosition{Index: c.index(), Term: 1}, c.now
	c.replicas[1].restart()
	for _, build := range []func(*EntryBuilder){publishOf("r", packet("after")), (*EntryBuilder).AddSeal, func(e *EntryBuilder) { e.AddSweep(10) }} {
		c.now += 1 << 40
		testkit.Equal(t, "void", c.do(build).Void, true)
		for _, r := range c.replicas {
			at, _ := r.m.Sealed()
			testkit.Equal(t, "seal, writes, applied index, log time", []any{at, r.eff.Len(), r.m.Applied(), r.m.LogTime()}, []any{want, 1, c.index(), logTime})
		}
	}

	var conf, spill Effects
	testkit.NoError(t, c.first().ApplyConf(c.index()+1, []byte("conf"), &conf))
	testkit.Equal(t, "writes of a configuration change", conf.Len(), 2)
	for index := uint64(1); index <= c.index(); index++ {
		testkit.NoError(t, c.first().Spill(index, func() ([]byte, error) { return c.log[index-1], nil }, &spill))
	}
	spilled := 0
	spill.Each(func(_ OpKind, key, _ []byte) {
		if key[2] == record.TableSpill {
			spilled++
		}
	})
	testkit.Equal(t, "spilled runs", spilled, 1)
}
