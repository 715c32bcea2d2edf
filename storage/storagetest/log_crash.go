package storagetest

import (
	"cmp"
	"encoding/binary"
	"flag"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

const crashGroups = 3

var seedsFlag = flag.Uint64("crash.seeds", 0, "the number of seeds for each crash test of the conformance suite; 0 means each test's default")

// crashSeeds returns the number of seeds for a crash test. Tests with -race use -short. They need only a few seeds, because all
// seeds have the same concurrency.
func crashSeeds(byDefault uint64) uint64 {
	if testing.Short() {
		return 2
	}
	return cmp.Or(*seedsFlag, byDefault)
}

// logModel is the expected content of a log. Copy it before changing it.
type logModel struct {
	groups [crashGroups]groupModel
}

type groupModel struct {
	truncated storage.LogPosition
	entries   []storage.Entry
	hard      storage.HardState
}

func (g *groupModel) last() uint64 { return g.truncated.Index + uint64(len(g.entries)) }

// testLogCrash commits random batches, with and without sync, and cuts the power between them. The recovered log must
// match one of the commits exactly. That commit must not be older than the last synced commit.
func testLogCrash(t *testing.T, d Disk, r *rand.Rand) {
	history := []logModel{{}}
	for range 4 {
		l := openLog(t, d)
		synced := len(history) - 1
		for range r.IntN(20) {
			next := history[len(history)-1]
			sync := r.IntN(2) == 0
			b := l.NewBatch()
			for range 1 + r.IntN(4) {
				next.mutate(r, b)
			}
			b.PutNodeRecord([]byte("commit"), number(uint64(len(history))))
			testkit.NoError(t, b.Commit(sync))
			history = append(history, next)
			if sync {
				synced = len(history) - 1
			}
		}
		history[len(history)-1].check(t, l)
		d.Crash(r.Uint64())
		history = recoverLog(t, d, history, synced)
	}
}

func recoverLog(t *testing.T, d Disk, history []logModel, synced int) []logModel {
	t.Helper()
	l := openLog(t, d)
	found := 0
	if v, err := l.NodeRecord([]byte("commit")); err == nil {
		found = int(binary.BigEndian.Uint64(v))
	} else if synced > 0 {
		t.Fatalf("commit %d was synced and is lost: %v", synced, err)
	}
	if found < synced {
		t.Fatalf("commit %d was synced, found only %d", synced, found)
	}
	history[found].check(t, l)
	testkit.NoError(t, l.Close())
	return history[:found+1]
}

func (m *logModel) mutate(r *rand.Rand, b *raftlog.LogBatch) {
	id := storage.RaftGroupID(r.IntN(crashGroups))
	g := &m.groups[id]
	switch r.IntN(6) {
	case 0, 1:
		g.append(r, id, b, g.last()+1)
	case 2: // another leader's entries over ours
		g.append(r, id, b, g.truncated.Index+1+r.Uint64N(uint64(len(g.entries))+1))
	case 3:
		g.truncate(r, id, b)
	case 4:
		from := g.truncated.Index + 1 + r.Uint64N(uint64(len(g.entries))+1)
		b.DeleteFrom(id, from, g.last())
		g.entries = slices.Clip(g.entries[:from-g.truncated.Index-1])
	case 5:
		g.hard = storage.HardState{Term: r.Uint64(), Vote: r.Uint64(), Commit: r.Uint64()}
		b.SetHardState(id, g.hard)
	}
}

func (g *groupModel) append(r *rand.Rand, id storage.RaftGroupID, b *raftlog.LogBatch, from uint64) {
	sizes := []int{0, 10, 5000, 32704, 40_000, 100_000}
	es := entries(from, from+r.Uint64N(4), r.Uint64N(1<<40), sizes[r.IntN(len(sizes))])
	b.Append(id, es)
	g.entries = append(slices.Clip(g.entries[:from-g.truncated.Index-1]), es...)
}

func (g *groupModel) truncate(r *rand.Rand, id storage.RaftGroupID, b *raftlog.LogBatch) {
	to := storage.LogPosition{Index: g.truncated.Index + r.Uint64N(uint64(len(g.entries))+3), Term: r.Uint64N(100)}
	b.Truncate(id, to)
	switch {
	case to.Index <= g.truncated.Index:
		return
	case to.Index >= g.last():
		g.entries = nil
	default:
		g.entries = g.entries[to.Index-g.truncated.Index:]
	}
	g.truncated = to
}

func (m *logModel) check(t *testing.T, l *raftlog.Log) {
	t.Helper()
	for id := range storage.RaftGroupID(crashGroups) {
		g := &m.groups[id]
		testkit.NoError(t, l.Damaged(id))
		wantBounds(t, l, id, g.truncated.Index+1, g.last())
		if len(g.entries) > 0 {
			wantEntries(t, l, id, g.entries)
		}
		testkit.Equal(t, "term at the truncation", testkit.Must(l.Term(id, g.truncated.Index)), g.truncated.Term)
		testkit.Equal(t, "hard state", testkit.Must(l.HardState(id)), g.hard)
	}
}
