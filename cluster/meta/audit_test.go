package meta

import (
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

const (
	dayMs = 24 * 60 * 60 * 1000
	// largeRecord is a size of which each limit is a multiple.
	largeRecord = 16 << 10
)

// auditRunner applies commands to a store at a log time that the test sets.
type auditRunner struct {
	*Store
	t     *testing.T
	nowMs int64
	index uint64
}

func newAuditRunner(t *testing.T) *auditRunner {
	r, c := &auditRunner{Store: memoryStore(t), t: t, nowMs: 1000 * dayMs}, initCommand()
	c.FeatureLevel, c.Node.Features = feature.Keys, Supported()
	r.must(c)
	return r
}

func (r *auditRunner) apply(c Command) (any, error) {
	r.index++
	e := entryOf(c, r.index, 6)
	envelope.Envelope{Version: envelope.Version1, Kind: c.kind(), Term: 6, TimeMs: r.nowMs}.Put(e.Data)
	return r.Apply(e)
}

func (r *auditRunner) must(c Command) {
	r.t.Helper()
	if result, err := r.apply(c); err != nil || result.(Result).Err != nil {
		r.t.Fatal(result, err)
	}
}

// add appends n records that each count for size bytes.
func (r *auditRunner) add(q AuditQueue, n, size int) {
	r.t.Helper()
	for batch := range slices.Chunk(slices.Repeat([]AuditRecord{{q, make([]byte, size-auditOverhead)}}, n), MaxAuditBatch) {
		r.must(&AppendAudit{Batch: r.index, Records: batch})
	}
}

func (r *auditRunner) records(lower, upper []byte) (list []Record) {
	r.t.Helper()
	testkit.Prints(r.t, "scan", "<nil>", r.state.Scan(lower, upper, func(k, v []byte) bool {
		list = append(list, Record{slices.Clone(k), slices.Clone(v)})
		return true
	}))
	return list
}

// kept returns the numbers of each queue's records. It checks the index and all counters against them.
func (r *auditRunner) kept() map[AuditQueue][]AuditSeq {
	r.t.Helper()
	kept, index, all := map[AuditQueue][]AuditSeq{}, map[string]bool{}, string(tablePrefix(tableAuditUsage))
	sizes := map[string]uint64{all: 0}
	testkit.Prints(r.t, "scan", "<nil>", r.ScanAudit(0, func(seq AuditSeq, x AuditRecord) bool {
		kept[x.AuditQueue], index[string(auditQueueKey(x.AuditQueue, seq))] = append(kept[x.AuditQueue], seq), true
		for _, key := range []string{all, string(x.AuditQueue.append([]byte(all)))} {
			if u, err := readAuditUsage(r.state, []byte(key)); err != nil || seq < u.first || seq > u.last {
				r.t.Fatalf("record %d is outside of %+v: %v", seq, u, err)
			}
			sizes[key] += x.size()
		}
		return true
	}))
	indexed, counted := map[string]bool{}, map[string]uint64{}
	for _, x := range r.records(tablePrefix(tableAuditQueue), tableEnd(tableAuditQueue)) {
		indexed[string(x.Key)] = true
	}
	for _, x := range r.records([]byte(all), tableEnd(tableAuditUsage)) {
		counted[string(x.Key)] = newDecoder(x.Value).Uint64()
	}
	if !maps.Equal(index, indexed) || !maps.Equal(sizes, counted) {
		r.t.Fatalf("%d records have %d index entries; sizes %x are counted as %x", len(index), len(indexed), sizes, counted)
	}
	return kept
}

func TestGoldenAudit(t *testing.T) {
	const writer, queue, seq = "aa000000000000000000000000000000", "00000005" + "01", "0000000000000c00"
	c := &AppendAudit{identity.NodeID{0xaa}, 4, []AuditRecord{{AuditQueue{5, true}, []byte{6}}}}
	testkit.Prints(t, "command", "17"+"01"+writer+"0000000000000004"+"01"+queue+"0000000106", hex.EncodeToString(c.append([]byte{c.kind()})))
	r := newAuditRunner(t)
	r.nowMs = 3
	r.must(c)
	var got []string
	for _, x := range r.records(tablePrefix(tableAudit), tableEnd(tableAuditWriter)) {
		got = append(got, dump(x))
	}
	const usage = "=01" + "0000000000000031" + "0000000000000000" + seq
	testkit.Prints(t, "records", strings.Join([]string{
		"ffff10" + seq + "=01" + queue + "0000000106", "ffff11" + queue + seq + "=01" + "00000031",
		"ffff12" + usage, "ffff12" + queue + usage, "ffff13" + writer + "=01" + "0000000000000004",
	}, " "), strings.Join(got, " "))
}

func TestAuditBatchIsStoredOnce(t *testing.T) {
	r := newAuditRunner(t)
	view := r.View()
	for _, x := range [][2]byte{{1, 7}, {1, 7}, {2, 7}, {1, 7}, {1, 8}} { // writer, batch
		r.must(&AppendAudit{identity.NodeID{x[0]}, uint64(x[1]), []AuditRecord{{Data: x[:]}}})
	}
	var got [][]byte
	err := r.ScanAudit(AuditSeqAt(r.nowMs), func(_ AuditSeq, x AuditRecord) bool { got = append(got, x.Data); return true })
	last, lastErr := r.LastAuditBatch(identity.NodeID{1})
	testkit.Prints(t, "records, last batch, same view", "[[1 7] [2 7] [1 8]] 8 true <nil>", got, last, r.View() == view, errors.Join(err, lastErr))
}

func TestAuditIsKeptFor90Days(t *testing.T) {
	r, q := newAuditRunner(t), AuditQueue{Namespace: 1}
	begin := r.nowMs
	stateAt := func(ms int64) string {
		r.nowMs = begin + ms
		r.must(&AppendAudit{Batch: r.index})
		expires, err := r.AuditExpiresMs()
		return fmt.Sprint(len(r.kept()[q]), max(expires-begin, 0)/dayMs, err)
	}
	r.add(q, 2, 100)
	r.nowMs += dayMs
	r.add(q, 1, 100)
	testkit.Prints(t, "after 90 days", "3 90 <nil>", stateAt(90*dayMs))
	testkit.Prints(t, "a moment later", "1 91 <nil>", stateAt(90*dayMs+1))
	testkit.Prints(t, "a day later", "0 0 <nil>", stateAt(91*dayMs+1))

	r.add(q, maxAuditExpiries+5, 100)
	testkit.Prints(t, "one command deletes a limited number", "5 181 <nil>", stateAt(200*dayMs))
	testkit.Prints(t, "the next deletes the rest", "0 0 <nil>", stateAt(200*dayMs))
}

func TestFloodDisplacesOnlyItsOwnQueue(t *testing.T) {
	r := newAuditRunner(t)
	changes, summaries, other, cluster := AuditQueue{1, false}, AuditQueue{1, true}, AuditQueue{2, false}, AuditQueue{AuditOfCluster, false}
	r.add(changes, 3, 100)
	r.add(cluster, 2, 100)
	r.add(summaries, 200, largeRecord)
	r.add(other, 600, largeRecord)
	kept := r.kept()
	testkit.Prints(t, "kept", "3 2 128 512", len(kept[changes]), len(kept[cluster]), len(kept[summaries]), len(kept[other]))
	testkit.Prints(t, "the oldest that are kept", "77 293", kept[summaries][0]-kept[changes][0], kept[other][0]-kept[changes][0])
}

func TestFullAuditLosesItsOldestRecords(t *testing.T) {
	r, older, newer := newAuditRunner(t), AuditQueue{Namespace: 1}, AuditQueue{Namespace: 2}
	r.add(older, 5, 100)
	shift := func(bytes int64) { // stands for records that would take the test long to write
		u, _ := readAuditUsage(r.state, tablePrefix(tableAuditUsage))
		u.bytes += uint64(bytes)
		putRecords(t, r.Store, u.record(tablePrefix(tableAuditUsage)))
	}
	shift(MaxAuditBytes - 600)
	r.add(newer, 4, 100)
	shift(600 - MaxAuditBytes)
	kept := r.kept()
	testkit.Prints(t, "kept", "2 4 2", len(kept[older]), len(kept[newer]), kept[newer][0]-kept[older][0])
}

// Records leave by age and by size in the same command.
func TestAuditCountersStayExact(t *testing.T) {
	r, random, data := newAuditRunner(t), rand.New(rand.NewPCG(1, 2)), make([]byte, MaxAuditRecordBytes)
	for range 40 {
		c := &AppendAudit{Batch: r.index}
		for range 32 + random.IntN(33) {
			q := AuditQueue{namespace.ID(random.IntN(8) / 7), random.IntN(8) > 0}
			c.Records = append(c.Records, AuditRecord{q, data[random.IntN(len(data)/2):]})
		}
		r.nowMs += random.Int64N(3) * 18 * dayMs
		r.must(c)
		r.kept()
	}
}

func TestRebootstrapKeepsTheAudit(t *testing.T) {
	r, q := newAuditRunner(t), AuditQueue{Namespace: 1}
	r.add(q, 3, 100)
	made, err := Rebootstrap(r.records(r.KeyRange()), RebootstrapOptions{Cluster: ClusterID{7}, Node: node(2, 1, 12)})
	next := &auditRunner{Store: memoryStore(t), t: t, nowMs: r.nowMs - dayMs} // with a clock that is behind
	putRecords(t, next.Store, made.Records...)
	testkit.Prints(t, "reload", "<nil>", errors.Join(err, next.Installed()))
	next.add(q, 1, 100)
	old := r.kept()[q]
	testkit.Prints(t, "numbers", fmt.Sprint(append(old, old[2]+1)), next.kept()[q])
}

func TestDamagedAuditRecordIsNamed(t *testing.T) {
	for _, key := range [][]byte{auditKey(1), tablePrefix(tableAuditUsage), AuditQueue{}.append(tablePrefix(tableAuditUsage)), auditWriterKey(identity.NodeID{})} {
		r := newAuditRunner(t)
		putRecords(t, r.Store, Record{key, []byte{version1, 0}})
		_, err := r.apply(&AppendAudit{Batch: 1, Records: []AuditRecord{{}}})
		if corrupt, ok := errors.AsType[*storage.CorruptError](err); !ok || !slices.Equal(corrupt.Key, key) {
			t.Errorf("%x: %v", key, err)
		}
	}
}
