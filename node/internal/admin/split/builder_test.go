package split

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// builderRig is a node with the only replica of partition 0, whose log is truncated all the time.
type builderRig struct {
	t       *testing.T
	fs      *vfs.MemFS
	cfg     BuilderConfig
	relay   *actors.Relay
	log     *raftlog.Log
	close   func()
	noSpace atomic.Bool
}

var errNoSpace = errors.New("no space")

func newBuilderRig(t *testing.T) *builderRig {
	r := openBuilderRig(t, vfs.NewCrashableMem())
	testkit.Until(t, time.Minute, time.Millisecond, "a leader", func() bool { _, ok := r.relay.Partition(0).Leading(); return ok })
	settings, group := repository.DefaultConfig(), repository.DefaultGroupConfig("g")
	settings.FeatureLevel, group.ID, group.Version = feature.Oldest, 1, 1
	testkit.NoError(t, cadence.Await(t.Context(), func(done func(error)) {
		r.relay.Partition(0).Configure(&settings, func(_ *repository.Results, err error) { done(err) })
	}))
	r.do(func(e *repository.EntryBuilder) { e.AddSetGroup(&group) })
	for i := range 20 {
		r.publish(i)
	}
	return r
}

func openBuilderRig(t *testing.T, fs *vfs.MemFS) *builderRig {
	r, logger := &builderRig{t: t, fs: fs}, slog.New(slog.DiscardHandler)
	lc, sc := raftlog.DefaultLogConfig("log"), storage.DefaultStateConfig("state")
	lc.FS, lc.Logger, lc.SegmentBytes = fs, logger, 1<<20
	sc.FS, sc.Logger, sc.CacheBytes, sc.MemTableBytes = fs, logger, 1<<20, 1<<20
	log, state := testkit.Must(raftlog.OpenLog(lc)), testkit.Must(storage.OpenState(sc))
	r.log = log
	ec := cluster.DefaultConfig()
	ec.Log, ec.State, ec.Logger, ec.Registerer = log, state, logger, prometheus.NewRegistry()
	ec.Clock, ec.Fatal, ec.MayDetach = func() int64 { return time.Now().UnixMilli() }, func(err error) { t.Error(err) }, func() bool { return true }
	ec.GroupLogBytes, ec.TotalLogBytes, ec.CacheBytes = 32<<10, 96<<10, 16<<10
	engine, ac := testkit.Must(cluster.Open(ec)), actors.DefaultConfig()
	ac.Partitions = 1
	r.relay = testkit.Must(actors.NewRelay(ac, engine, state, logger, prometheus.NewRegistry()))
	r.cfg = BuilderConfig{Engine: engine, State: state, Layout: partition.Layout{Initial: 1}, Logger: logger, CheckSpace: func(int64) error {
		if r.noSpace.Load() {
			return errNoSpace
		}
		return nil
	}}
	r.close = sync.OnceFunc(func() { // the state reports any view that is still open
		ctx := context.WithoutCancel(t.Context())
		testkit.NoError(t, errors.Join(r.relay.Stop(ctx), engine.Stop(ctx), log.Close(), state.Close()))
	})
	t.Cleanup(r.close)
	testkit.NoError(t, engine.AddGroup(1, 7, r.relay.Partition(0)))
	engine.Start()
	return r
}

func (r *builderRig) crash() *builderRig {
	fs := r.fs.CrashClone(vfs.CrashCloneCfg{})
	r.close()
	return openBuilderRig(r.t, fs)
}

func (r *builderRig) do(add func(*repository.EntryBuilder)) {
	if err := cadence.Await(r.t.Context(), func(done func(error)) {
		r.relay.Partition(0).Command(add, func(_ *repository.Results, err error) { done(err) })
	}); err != nil {
		r.t.Error(err)
	}
}

// publish adds a packet to one of ten repositories.
func (r *builderRig) publish(n int) {
	raw := []byte(strings.Repeat(fmt.Sprintf("%8d", n), 500))
	crc := crc32.Checksum(raw, crc32.MakeTable(crc32.Castagnoli))
	packet := repository.PublishPacket{Raw: raw, RawCRC: crc, ContentCRC: crc}
	r.do(func(e *repository.EntryBuilder) {
		e.AddScheduled(&repository.Scheduled{ID: uint64(n + 1), Time: repository.ScheduleTime{AtMs: 1}, Repo: fmt.Append(nil, "r", n%10), Packet: packet})
	})
}

func (r *builderRig) advance(b *Builder) {
	testkit.Until(r.t, time.Minute, time.Millisecond, "caught up", func() bool { return testkit.Must(b.Advance(r.t.Context())) })
}

func (r *builderRig) seal() { testkit.NoError(r.t, r.relay.Partition(0).Seal(r.t.Context())) }

func builderConfs() [2][]byte {
	return [2][]byte{replica.Conf{Voters: []storage.ReplicaID{8}}.Marshal(), replica.Conf{Voters: []storage.ReplicaID{9}}.Marshal()}
}

func (r *builderRig) records(id partition.ID) map[string]string {
	all := map[string]string{}
	lower, upper := repository.KeyRange(id)
	testkit.NoError(r.t, r.cfg.State.Scan(lower, upper, func(k, v []byte) bool { all[string(k)] = string(v); return true }))
	return all
}

// emptyLog is the log of a new child.
type emptyLog struct{}

func (emptyLog) ReadAt(storage.RaftGroupID, uint64, int, int, []byte) ([]byte, error) {
	return nil, storage.ErrCompacted
}

// checkChildren reads all payloads of the complete children, and returns their number.
func (r *builderRig) checkChildren() (payloads uint64) {
	seal, _ := r.relay.Partition(0).Sealed()
	for half, id := range r.cfg.Layout.Children(0) {
		index, conf, err := applied.IndexIn(r.cfg.State, id)
		testkit.Equal(r.t, "start", testkit.Values(index, conf, err), testkit.Values(seal.Index, builderConfs()[half], nil))
		child := testkit.Must(applied.Open(id, r.cfg.State, applied.Config{Log: emptyLog{}}))
		payloads += testkit.Must(child.Check(r.cfg.State, func(int) error { return nil }))
	}
	return payloads
}

func TestBuilderCatchesUpUnderLoad(t *testing.T) {
	r := newBuilderRig(t)
	b := NewBuilder(r.cfg)
	var load sync.WaitGroup
	var published atomic.Int64
	load.Go(func() {
		for i := 20; i < 300; i++ {
			r.publish(i)
			published.Store(int64(i))
		}
	})
	for published.Load() < 280 {
		testkit.Must(b.Advance(t.Context()))
	}
	load.Wait()
	r.advance(b)
	copied, total := b.Progress()
	testkit.Equal(t, "all is copied", copied > 0 && copied == total, true)
	index, _, err := applied.IndexIn(r.cfg.State, 1)
	testkit.Prints(t, "a prepared child's applied index", "0 <nil>", index, err)
	testkit.Equal(t, "finished before the seal", b.Finish(t.Context(), builderConfs()) == nil, false)

	r.publish(300)
	r.seal()
	r.noSpace.Store(true)
	testkit.NoError(t, errors.Join(b.Finish(t.Context(), builderConfs()), b.Discard()))
	caughtUp := [2]map[string]string{r.records(1), r.records(2)}

	r = r.crash()
	testkit.Until(t, time.Minute, time.Millisecond, "the seal", func() bool { _, ok := r.relay.Partition(0).Sealed(); return ok })
	testkit.Equal(t, "payloads after a crash", r.checkChildren(), 301)
	testkit.NoError(t, NewBuilder(r.cfg).Finish(t.Context(), builderConfs()))
	testkit.Equal(t, "children built from scratch", [2]map[string]string{r.records(1), r.records(2)}, caughtUp)
}

func TestBuilderLeavesASkippedChildAlone(t *testing.T) {
	r := newBuilderRig(t)
	r.seal()
	batch := r.cfg.State.NewBatch()
	batch.Set([]byte{0, 1, 3}, []byte("mine"))
	testkit.NoError(t, batch.Commit())
	r.noSpace.Store(true) // a small copy may use the reserve
	testkit.NoError(t, NewBuilder(r.cfg).Finish(t.Context(), [2][]byte{1: builderConfs()[1]}))
	testkit.Equal(t, "the lower child", r.records(1), map[string]string{"\x00\x01\x03": "mine"})
	testkit.Equal(t, "the upper child exists", len(r.records(2)) > 0, true)
	testkit.NoError(t, Wipe(r.cfg.State, 2))
	testkit.Equal(t, "records after Wipe", len(r.records(2)), 0)
}

func TestBuilderStartsOver(t *testing.T) {
	for name, x := range map[string]struct {
		disturb  func(*builderRig)
		err      error
		payloads uint64
	}{
		"erase": {payloads: 19, disturb: func(r *builderRig) {
			r.do(func(e *repository.EntryBuilder) { e.AddErase(&repository.Withdraw{Repo: []byte("r1"), Seq: 1}) })
		}},
		"snapshot": {payloads: 20, disturb: func(r *builderRig) { // replaces a range that has no records
			stage := testkit.Must(r.cfg.State.NewStage(1))
			testkit.NoError(r.t, errors.Join(stage.Seal(), r.cfg.State.Install(1, []byte{0, 0, 0xf0}, []byte{0, 0, 0xf1})))
		}},
		"full disk": {payloads: 420, err: errNoSpace, disturb: func(r *builderRig) {
			for i := range 400 {
				r.publish(20 + 10*i)
			}
			r.noSpace.Store(true)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newBuilderRig(t)
			b := NewBuilder(r.cfg)
			r.advance(b)
			x.disturb(r)
			caughtUp, err := b.Advance(t.Context())
			testkit.Prints(t, "caught up, expected error, records", "false true 0", caughtUp, errors.Is(err, x.err), len(r.records(1))+len(r.records(2)))
			r.noSpace.Store(false)
			r.advance(b)
			r.seal()
			testkit.NoError(t, b.Finish(t.Context(), builderConfs()))
			testkit.Equal(t, "payloads", r.checkChildren(), x.payloads)
		})
	}
}

// A round reads payloads from the log, while the engine spills and truncates it.
func TestPinnedViewKeepsItsEntries(t *testing.T) {
	r := newBuilderRig(t)
	view := testkit.Must(r.cfg.Engine.PinnedView(1))
	for unspilled := false; !unspilled; {
		view.Close()
		r.publish(1000 + int(view.At.Index))
		view = testkit.Must(r.cfg.Engine.PinnedView(1))
		unspilled = repository.Read(r.relay.Partition(0), (*repository.View).Spilled) < view.At.Index
	}
	defer view.Close()
	testkit.IsError(t, "a second view", testkit.ErrorOf(r.cfg.Engine.PinnedView(1)), cluster.ErrBusy)
	for i := range 200 {
		r.publish(20 + i)
	}
	testkit.Must(view.ReadEntry(view.At.Index))
	view.ReleaseEntries()
	testkit.Until(t, time.Minute, time.Millisecond, "a truncation", func() bool { return r.cfg.Engine.Status(1).First > view.At.Index })
}
