package query

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// stubPartition answers with what a test has set. Its state has the group 1 and the repository "r".
type stubPartition struct {
	Partition
	state   *applied.State
	store   *actorstest.FaultyStore
	db      *storage.State
	reads   []repository.Ref // of payloads
	parked  string
	index   uint64
	views   int
	laterMs int64 // added to the log time
	follows bool
	onView  func(n int) error
	barrier func(done func(error))
	payload func() ([]byte, error)
	command func(data []byte) (*repository.Results, error)

	beforeWatch func()
}

func (p *stubPartition) ID() repository.PartitionID { return 3 }

func (p *stubPartition) WorkersRefusal(int) *refuse.Refusal { return nil }

func (p *stubPartition) KeyScope(string, repository.Ref) uint64 { return 0 }

func (p *stubPartition) Parked(repo string) bool { return repo == p.parked }

func (p *stubPartition) Barrier(done func(error)) { p.barrier(done) }

func (p *stubPartition) Payload(ref repository.Ref, _ []byte) ([]byte, error) {
	p.reads = append(p.reads, ref)
	return p.payload()
}

func (p *stubPartition) View(f func(*repository.View) error) error {
	if p.views++; p.onView != nil {
		if err := p.onView(p.views); err != nil {
			return err
		}
	}
	return p.state.View(f)
}

func (p *stubPartition) ViewSnapshot(f func(*repository.View) error) error { return p.state.View(f) }

func (p *stubPartition) Command(add func(*repository.EntryBuilder), done func(*repository.Results, error)) {
	done(p.command(encode(add)))
}

func encode(add func(*repository.EntryBuilder)) []byte {
	var e repository.EntryBuilder
	e.Reset(nil)
	add(&e)
	return e.Bytes()
}

func (p *stubPartition) applyData(data []byte) (*repository.Results, error) {
	p.index++
	envelope.Envelope{Version: envelope.Version1, Term: 1, Proposal: p.index, TimeMs: 1000*int64(p.index) + p.laterMs}.Put(data)
	return &testkit.Must(p.state.Apply(storage.Entry{Index: p.index, Term: 1, Data: data})).(*applied.Result).Effects.Results, nil
}

func (p *stubPartition) apply(add func(*repository.EntryBuilder)) {
	testkit.Must(p.applyData(encode(add)))
}

// publish adds n packets of the given size.
func (p *stubPartition) publish(n, size int, ttlMs uint64) {
	p.publishTo("r", slices.Repeat([]repository.PublishPacket{{Raw: make([]byte, size), TTLMs: ttlMs}}, n)...)
}

func (p *stubPartition) publishTo(repo string, packets ...repository.PublishPacket) {
	p.apply(func(e *repository.EntryBuilder) {
		e.BeginPublish()
		e.BeginRepo([]byte(repo))
		for i := range packets {
			e.AddPacket(&packets[i])
		}
		e.EndRepo()
		e.EndPublish()
	})
}

// addDeadLetters lets n packets expire.
func (p *stubPartition) addDeadLetters(n int) {
	p.publish(n, 10, 1)
	p.apply(func(e *repository.EntryBuilder) { e.AddExpire(uint32(2 * n)) })
}

// addGroup adds a group that is named after its id, and starts at the earliest packet.
func (p *stubPartition) addGroup(id repository.GroupID) {
	group := repository.DefaultGroupConfig(fmt.Sprint("g", id))
	group.ID = id
	p.apply(func(e *repository.EntryBuilder) {
		e.AddSetGroup(&group)
		e.AddBackfill(id, 9)
	})
}

// stubDelivery knows every group but "missing" as the group 1, and a lease on every lane.
type stubDelivery struct {
	groupErr func() error // if set, it decides whether the group exists
	stopping chan struct{}
	describe func([]diagnosis.Facts)
}

func (d stubDelivery) GroupID(name string) (repository.GroupID, error) {
	if d.groupErr != nil {
		return 1, d.groupErr()
	}
	if name == "missing" {
		return 0, refuse.Invalid("group", "is missing")
	}
	return 1, nil
}

func (d stubDelivery) Stopping() <-chan struct{} { return d.stopping }

func (stubDelivery) DescribeLease(f *diagnosis.Facts) float64 {
	f.LeasedUntilMs, f.Lane.Holder.Name = 77, "holder"
	return 2.5
}

func (d stubDelivery) DescribeWorkers(_ context.Context, lanes []diagnosis.Facts) {
	if d.describe != nil {
		d.describe(lanes)
	}
}

// newStubHandler returns a Handler whose partitions are n times the same one.
func newStubHandler(n int) (*Handler, *stubPartition, *testkit.Buffer) {
	p, log := &stubPartition{}, &testkit.Buffer{}
	p.db, p.store = actorstest.NewFaultyState()
	p.state = testkit.Must(applied.Open(3, p.db, applied.Config{Leading: func() bool { return !p.follows }, Reloaded: func() {}}))
	p.barrier, p.command = func(done func(error)) { done(nil) }, p.applyData
	p.payload = func() ([]byte, error) { return actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "id"}), nil }
	cluster, group, cfg := repository.DefaultConfig(), repository.DefaultGroupConfig("g"), DefaultConfig()
	group.ID = 1
	p.apply(func(e *repository.EntryBuilder) {
		e.AddConfigure(&cluster)
		e.AddSetGroup(&group)
		e.AddBackfill(1, 9)
	})
	cfg.NowMs, cfg.Mono = func() int64 { return 1000 }, func() time.Duration { return 0 }
	return testkit.Must(New(cfg, slices.Repeat(actorstest.Partitions[Partition]{p}, n), stubDelivery{}, slog.New(slog.NewTextHandler(log, nil)), prometheus.NewRegistry())), p, log
}

func (p *stubPartition) Leading() (uint64, bool) { return 1, !p.follows }

func (p *stubPartition) Watch(g repository.GroupID, repo string, priority repository.Priority, seq repository.Seq) (*applied.Watch, error) {
	if p.beforeWatch != nil {
		p.beforeWatch()
	}
	return p.state.Watch(g, repo, priority, seq)
}

func (p *stubPartition) Unwatch(w *applied.Watch) { p.state.Unwatch(w) }

func (p *stubPartition) NextApply() <-chan struct{} { return p.state.NextApply() }

// grant leases the next packet, a minute after the last entry so that no back-off is left.
func (p *stubPartition) grant() repository.Token {
	p.laterMs += 60_000
	p.apply(func(e *repository.EntryBuilder) {
		e.AddGrant(&repository.Grant{Group: 1, Repo: []byte("r"), Session: []byte("w"), MaxPackets: 1, MaxBytes: 99})
	})
	return repository.Token(p.index)
}

// settle leases the next packet, and settles it with s.
func (p *stubPartition) settle(s repository.Settle) {
	s.Group, s.Repo, s.Token = 1, []byte("r"), p.grant()
	p.apply(func(e *repository.EntryBuilder) { e.AddSettle(&s) })
}

// addEveryState adds five packets: done with a result, done, dead, leased after a failure, and waiting.
func (p *stubPartition) addEveryState() {
	p.publish(5, 10, 0)
	result := repository.WorkerResult{Data: []byte("result")}
	p.settle(repository.Settle{Through: 1, Results: []repository.SettleResult{{Seq: 1, Result: result.Append(nil)}}})
	p.settle(repository.Settle{Through: 2})
	p.settle(repository.Settle{Kind: repository.SettleDead, Failed: 3, Error: []byte("no")})
	p.settle(repository.Settle{Kind: repository.SettleRetry, Failed: 4, Error: []byte("later")})
	p.grant()
}

func (p *stubPartition) WatchOutput(g repository.GroupID, repo string, priority repository.Priority, seq repository.Seq) (*applied.Watch, error) {
	if p.beforeWatch != nil {
		p.beforeWatch()
	}
	return p.state.WatchOutput(g, repo, priority, seq)
}
