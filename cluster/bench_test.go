//go:build unix

package cluster_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// referenceMachine writes the minimum that a partition's state machine must write: one reference
// per repository and entry.
type referenceMachine struct {
	group storage.RaftGroupID
	state *storage.State
	repos int
	leads atomic.Uint64 // the term in which it leads, or 0
}

func (r *referenceMachine) key(kind byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(r.group)), kind)
}

func (r *referenceMachine) Applied() (uint64, []byte, error) { return r.AppliedIn(r.state) }

func (r *referenceMachine) AppliedIn(rd storage.Reader) (uint64, []byte, error) {
	applied, err := rd.Get(r.key('a'))
	if errors.Is(err, storage.ErrNotFound) {
		return 0, nil, nil
	}
	if err != nil {
		return 0, nil, err
	}
	conf, err := rd.Get(r.key('c'))
	if errors.Is(err, storage.ErrNotFound) {
		err = nil
	}
	return binary.BigEndian.Uint64(applied), conf, err
}

func (r *referenceMachine) ApplyConf(e storage.Entry, conf []byte) error {
	b := r.state.NewBatch()
	b.Set(r.key('c'), conf)
	b.Set(r.key('a'), binary.BigEndian.AppendUint64(nil, e.Index))
	return b.Commit()
}

func (r *referenceMachine) KeyRange() (lower, upper []byte) {
	return binary.BigEndian.AppendUint32(nil, uint32(r.group)), binary.BigEndian.AppendUint32(nil, uint32(r.group)+1)
}

func (r *referenceMachine) Installed() error { return nil }

func (r *referenceMachine) Apply(e storage.Entry) (any, error) {
	b := r.state.NewBatch()
	if len(e.Data) > 0 {
		packets := (len(e.Data) - envelope.Size) / 1024
		for i := range min(packets, r.repos) {
			k, v := b.SetDeferred(32, 40)
			binary.BigEndian.PutUint32(k, uint32(r.group))
			binary.BigEndian.PutUint32(k[4:], uint32(i))
			binary.BigEndian.PutUint64(k[24:], e.Index)
			binary.BigEndian.PutUint64(v, e.Index)
		}
	}
	k, v := b.SetDeferred(5, 8)
	binary.BigEndian.PutUint32(k, uint32(r.group))
	k[4] = 'a'
	binary.BigEndian.PutUint64(v, e.Index)
	return nil, b.Commit()
}

func (r *referenceMachine) SpillableIndex(upTo uint64, _ bool) (uint64, error) { return upTo, nil }

func (r *referenceMachine) SpilledView(state storage.Reader, _ func(uint64) ([]byte, error)) storage.Reader {
	return state
}

func (r *referenceMachine) Spill(upTo uint64, _ int, _ func(uint64) ([]byte, error)) (uint64, int, error) {
	return upTo, 0, nil
}

func (r *referenceMachine) Durable(rd storage.Reader, upTo uint64) (bool, error) {
	applied, _, err := r.AppliedIn(rd)
	return applied >= upTo, err
}

func (r *referenceMachine) LeaderStart(term uint64) { r.leads.Store(term) }
func (r *referenceMachine) LeaderStop(uint64)       { r.leads.Store(0) }

// noise returns incompressible data for entries.
func noise(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{7}).Read(b)
	return b
}

// BenchmarkEngine is the baseline for the layers above the engine: raft and Pebble on a disk,
// entries of 1 KiB packets, state writes the size of references, and one entry in flight per
// partition. The log is either in Pebble or in a node's segment files. Three nodes share this
// machine and its disk, and each leads a third of the groups. One operation is one entry.
func BenchmarkEngine(b *testing.B) {
	const groups = 16
	logs := []struct {
		name string
		open func(*testing.B) *raftlog.Log
	}{{"pebble", inPebble}, {"segments", inSegments}}
	for _, nodes := range []int{1, 3} {
		for _, log := range logs {
			b.Run(fmt.Sprintf("nodes=%d/log=%s", nodes, log.name), func(b *testing.B) {
				all := openBench(b, nodes, groups, log.open)
				// Warm up: files and memory cost more when they are first written.
				all.propose(b, groups, noise(256<<10), 1024)
				for _, size := range []struct{ groups, packets int }{{1, 256}, {groups, 1}, {groups, 256}} {
					b.Run(fmt.Sprintf("groups=%d/packets=%d", size.groups, size.packets), func(b *testing.B) {
						benchPackets(b, all, size.groups, size.packets)
					})
				}
			})
		}
	}
}

func inSegments(b *testing.B) *raftlog.Log {
	c := raftlog.DefaultLogConfig(b.TempDir())
	c.FS, c.Logger = vfs.Default, quiet()
	log, err := raftlog.OpenLog(c)
	if err != nil {
		b.Fatal(err)
	}
	return log
}

func benchPackets(b *testing.B, all benchNodes, groups, packets int) {
	payload := noise(packets * 1024)
	b.SetBytes(int64(len(payload)))
	b.ReportAllocs()
	cpu := host.CPUTime()
	b.ResetTimer()
	all.propose(b, groups, payload, b.N)
	b.StopTimer()
	b.ReportMetric(float64(b.N*packets)/b.Elapsed().Seconds(), "packets/s")
	b.ReportMetric(float64((host.CPUTime()-cpu).Nanoseconds())/1000/float64(b.N*packets), "cpu-µs/packet")
}

// propose proposes that many entries to the first groups, concurrently.
func (all benchNodes) propose(b *testing.B, groups int, payload []byte, entries int) {
	var left atomic.Int64
	left.Store(int64(entries))
	var wg sync.WaitGroup
	for g := range storage.RaftGroupID(groups) {
		wg.Go(func() { all.keepOneInFlight(b, g, payload, &left) })
	}
	wg.Wait()
}

// keepOneInFlight acts like a batcher: it builds the next entry while the last one is in flight,
// alternating between two buffers. On a busy machine the leader may change; the entry in flight is
// then proposed again.
func (all benchNodes) keepOneInFlight(b *testing.B, g storage.RaftGroupID, payload []byte, left *atomic.Int64) {
	done := make(chan error, 1)
	build := func(buf []byte) []byte {
		return append(append(buf[:0], make([]byte, envelope.Size)...), payload...)
	}
	e, term := all.leader(b, g)
	for next, spare := build(nil), []byte(nil); left.Add(-1) >= 0; {
		e.Propose(g, term, next, func(_ any, err error) { done <- err })
		next, spare = build(spare), next
		if err := <-done; retriable(err) {
			spare = nil // it may still be read
			left.Add(1)
			e, term = all.leader(b, g)
		} else if err != nil {
			b.Error(err)
			return
		}
	}
}

// BenchmarkEngineLatency is a single packet on an idle node.
func BenchmarkEngineLatency(b *testing.B) {
	const groups = 16
	all := openBench(b, 1, groups, inSegments)
	payload := noise(1024)
	took := make([]time.Duration, 0, b.N)
	done := make(chan error, 1)
	for i := range b.N {
		g := storage.RaftGroupID(i % groups)
		e, term := all.leader(b, g)
		data := append(make([]byte, envelope.Size), payload...)
		begin := time.Now()
		e.Propose(g, term, data, func(_ any, err error) { done <- err })
		if err := <-done; err != nil {
			b.Fatal(err)
		}
		took = append(took, time.Since(begin))
	}
	slices.Sort(took)
	b.ReportMetric(float64(took[len(took)/2].Microseconds()), "p50-µs")
	b.ReportMetric(float64(took[len(took)*99/100].Microseconds()), "p99-µs")
}
