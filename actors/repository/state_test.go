package repository

import (
	"hash/crc32"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// testReplica is a machine with its state and the log that it applied.
type testReplica struct {
	t     testing.TB
	state *memState
	m     *Machine
	eff   Effects
	opt   Options

	lesson  *FilterLoader
	planned map[uint64][]byte // see planEntries
	inFiles map[uint64]bool   // the entries that are detached
}

func newReplica(t testing.TB, opt Options) *testReplica {
	r := &testReplica{t: t, state: newMemState(), opt: opt, inFiles: map[uint64]bool{}}
	r.restart()
	return r
}

func (r *testReplica) restart() {
	m, err := New(3, r.state, r.opt)
	if err != nil {
		r.t.Fatal(err)
	}
	r.m = m
}

func (r *testReplica) apply(index uint64, data []byte) *Results {
	r.t.Helper()
	r.eff.Reset()
	if err := r.m.Apply(index, 1, data, &r.eff); err != nil {
		r.t.Fatalf("apply %d: %v", index, err)
	}
	r.state.write(&r.eff)
	r.loadFilterStep()
	return &r.eff.Results
}

// loadFilterStep loads a few of the ids from before a restart. It runs between any two entries.
func (r *testReplica) loadFilterStep() {
	if r.lesson == nil {
		if r.lesson = r.m.NextFilterLoader(); r.lesson == nil {
			return
		}
	}
	more, err := r.lesson.Read(r.state, 5)
	if err != nil {
		r.t.Fatal(err)
	}
	if !more {
		r.m.InstallFilter(r.lesson)
		r.lesson = nil
	}
}

// entry builds an entry with the given log time.
func entry(timeMs int64, build func(e *EntryBuilder)) []byte {
	var e EntryBuilder
	e.Reset(nil)
	build(&e)
	b := e.Bytes()
	envelope.Envelope{Version: envelope.Version1, Term: 1, Proposal: 1, TimeMs: timeMs}.Put(b)
	return b
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func packet(content string) *PublishPacket {
	c := crc32.Checksum([]byte(content), castagnoli)
	return &PublishPacket{Raw: []byte(content), RawCRC: c, ContentCRC: c, Priority: PriorityNormal}
}

// packed compresses each packet for which compression saves enough bytes, as a leader does before it proposes an entry.
func packed(items []*PublishPacket) (all []*PublishPacket) {
	for _, it := range items {
		x := *it
		if b, ok := wire.Pack(nil, it.Raw); ok {
			x.Raw, x.RawCRC = b, crc32.Checksum(b, castagnoli)
		}
		all = append(all, &x)
	}
	return all
}

func publishOf(repo string, items ...*PublishPacket) func(*EntryBuilder) {
	return func(e *EntryBuilder) {
		e.BeginPublish()
		e.BeginRepo([]byte(repo))
		for _, it := range items {
			e.AddPacket(it)
		}
		e.EndRepo()
		e.EndPublish()
	}
}

// testCluster is a log with replicas that must stay identical, whatever they cache and whenever
// they restart.
type testCluster struct {
	t        testing.TB
	log      [][]byte // log[i] has index i+1
	now      int64
	replicas []*testReplica
}

func newCluster(t testing.TB) *testCluster {
	c := &testCluster{t: t, now: 1_700_000_000_000}
	c.replicas = []*testReplica{newReplica(t, Options{}), newReplica(t, Options{CachedRepositories: 1, ExpandedNamespaces: 1, RecordCacheBytes: state.ShardBytes})}
	return c
}

func (c *testCluster) index() uint64 { return uint64(len(c.log)) }

func (c *testCluster) do(build func(*EntryBuilder)) *Results {
	c.t.Helper()
	c.log = append(c.log, entry(c.now, build))
	var res *Results
	for i := len(c.replicas) - 1; i >= 0; i-- {
		res = c.replicas[i].apply(c.index(), c.log[len(c.log)-1])
	}
	c.compare()
	return res // the first replica's
}

func (c *testCluster) first() *Machine { return c.replicas[0].m }

// payload resolves a reference as a node does: in the log or its detached entries, else in the spill.
func (c *testCluster) payload(r *testReplica, ref Ref) string {
	c.t.Helper()
	if r.inFiles[ref.Index] || ref.Index > r.m.Spilled() {
		return c.unpacked(ref, c.log[ref.Index-1][ref.Offset:ref.Offset+ref.Length])
	}
	b, ok, err := r.m.ReadSpill(ref)
	if err != nil || !ok {
		c.t.Fatalf("payload %+v: found %v, %v", ref, ok, err)
	}
	return c.unpacked(ref, b)
}

func (c *testCluster) unpacked(ref Ref, stored []byte) string {
	c.t.Helper()
	if ref.Saved == 0 {
		return string(stored)
	}
	b, err := wire.Unpack(nil, stored)
	if err != nil || len(b) != int(ref.Size()) {
		c.t.Fatalf("payload %+v has %d bytes: %v", ref, len(b), err)
	}
	return string(b)
}

// compare compares the replicas byte by byte, except for their local keys: the spill, the spilled
// index and the manifests.
func (c *testCluster) compare() {
	c.t.Helper()
	if len(c.replicas) == 1 {
		return
	}
	a, b := c.replicas[0].state.first(), c.replicas[1].state.first()
	for a = a.logical(); a != nil; a = a.next[0].logical() {
		if b = b.logical(); b == nil || a.key != b.key || string(a.value) != string(b.value) {
			break
		}
		b = b.next[0]
	}
	if b = b.logical(); a == nil && b == nil {
		return
	}
	for i, n := range []*skipNode{a, b} {
		if n != nil {
			c.t.Errorf("replicas differ: %d has %x: %x", i, n.key, n.value)
		}
	}
	c.t.Fatalf("at entry %d", c.index())
}
