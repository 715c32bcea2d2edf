package repository

import (
	"maps"
	"testing"
)

func TestRaftConfigurationIsAppliedInOrder(t *testing.T) {
	r := newReplica(t, Options{})
	equal(t, "error", r.m.ApplyConf(7, []byte("voters"), &r.eff), nil)
	r.state.write(&r.eff)
	applied, conf := RaftStateKeys(3)
	equal(t, "keys", [][]byte{r.m.AppliedKey(), r.m.ConfKey(), r.m.SpilledKey()}, [][]byte{applied, conf, {0, 3, tableMeta, metaSpilled}})
	key, value := EmptyPartitionRecord(3, 7)
	equal(t, "records", maps.Collect(r.state.all()), map[string][]byte{string(key): value, string(conf): []byte("voters")})
	var eff Effects
	err := r.m.ApplyConf(9, []byte("others"), &eff)
	equal(t, "after a gap: refused, writes", answer(err != nil, eff.Len()), answer(true, 0))
}

func TestKeyRanges(t *testing.T) {
	m := must(New(0x01ff, newMemState(), Options{}))
	equal(t, "partition", answer(m.KeyRange()), answer([]byte{1, 0xff}, []byte{2}))
	equal(t, "spill", answer(SpillRange(0x01ff)), answer([]byte{1, 0xff, tableSpill}, []byte{1, 0xff, tableSpill + 1}))
	equal(t, "ids", answer(m.IDRange()), answer([]byte{1, 0xff, tableID}, []byte{1, 0xff, tableID + 1}))
}
