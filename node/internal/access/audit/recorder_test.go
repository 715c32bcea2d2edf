package audit

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeStore is meta's audit in memory.
type fakeStore struct {
	mu        sync.Mutex
	disabled  bool
	silent    chan struct{} // if set, Append waits until it is closed
	unsure    int           // so many calls of Append fail after they have stored the batch
	expiresMs int64
	appends   int
	batch     uint64
	seqs      []meta.AuditSeq
	records   []meta.AuditRecord
}

func (s *fakeStore) Enabled() bool                      { return !s.disabled }
func (s *fakeStore) AwaitBatch(context.Context, uint64) {}
func (s *fakeStore) AuditExpiresMs() (int64, error)     { return s.expiresMs, nil }

func (s *fakeStore) Append(ctx context.Context, batch uint64, records []meta.AuditRecord) error {
	if s.silent != nil {
		select {
		case <-s.silent:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if len(records) > meta.MaxAuditBatch {
		return meta.ErrInvalid
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.appends++; batch != s.batch {
		for _, r := range records {
			s.seqs, s.records = append(s.seqs, meta.AuditSeqAt(time.Now().UnixMilli())+meta.AuditSeq(len(s.seqs))), append(s.records, r)
		}
	}
	if s.batch, s.unsure = batch, s.unsure-1; s.unsure >= 0 {
		return errors.New("the outcome is unknown")
	}
	return nil
}

func (s *fakeStore) ScanAudit(from meta.AuditSeq, visit func(meta.AuditSeq, meta.AuditRecord) bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, _ := slices.BinarySearch(s.seqs, from); i < len(s.seqs) && visit(s.seqs[i], s.records[i]); {
		i++
	}
	return nil
}

func (s *fakeStore) ScanAuditBackward(r meta.AuditRange, visit func(meta.AuditSeq, meta.AuditRecord) bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, seq := range slices.Backward(s.seqs) {
		if r.From <= seq && seq <= r.Last && !visit(seq, s.records[i]) {
			break
		}
	}
	return nil
}

// fixture is a recorder that runs until the test ends.
func (s *fakeStore) appended() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.appends
}

type fixture struct {
	*Recorder
	t        *testing.T
	store    *fakeStore
	registry *prometheus.Registry
	log      testkit.Buffer
	stop     func()
}

func start(t *testing.T, store *fakeStore, file string) *fixture {
	t.Helper()
	f := &fixture{t: t, store: store, registry: prometheus.NewRegistry()}
	var err error
	if f.Recorder, err = New(Config{Node: "n1", File: file, Store: store, Logger: slog.New(slog.NewTextHandler(&f.log, nil)), Registerer: f.registry}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var run sync.WaitGroup
	run.Go(func() { f.Run(ctx) })
	f.stop = func() { f.Drain(ctx); cancel(); run.Wait(); f.Close() }
	t.Cleanup(f.stop)
	return f
}

func (f *fixture) change(ns namespace.ID, key, detail string) {
	f.Change(ns, &waystationv1.AuditRecord{At: timestamppb.Now(), Key: key, Address: "10.0.0.1", Action: "group create", Detail: detail, Outcome: "ok"})
}

// stored returns the store's records once the bubble is idle.
func (f *fixture) stored() (list []*waystationv1.AuditRecord) {
	synctest.Wait()
	_ = f.store.ScanAudit(0, func(_ meta.AuditSeq, stored meta.AuditRecord) bool {
		r := &waystationv1.AuditRecord{}
		if err := proto.Unmarshal(stored.Data, r); err != nil || stored.Summary == (r.GetKind() == KindChange) {
			f.t.Errorf("%v is in the queue %v: %v", r, stored.AuditQueue, err)
		}
		list = append(list, r)
		return true
	})
	return list
}

func (f *fixture) droppedTo(to string) int {
	families, _ := f.registry.Gather()
	for _, m := range families[0].GetMetric() {
		if m.GetLabel()[0].GetValue() == to {
			return int(m.GetCounter().GetValue())
		}
	}
	return -1
}

// pass lets the bubble's time pass.
func pass(d time.Duration) { <-time.After(d) }

func refusal(address string) Event {
	return Event{Namespace: namespace.Ref{ID: 1, Name: "acme"}, Kind: KindRefused, Key: "ci", Address: address, Action: "send", Detail: "permission"}
}

func TestRecordHasNoKeyAndALimitedSize(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := start(t, &fakeStore{}, "")
		f.change(1, "ci", "a "+apikey.New()+" b \xff")
		f.change(1, "ci", "x"+strings.Repeat("é", meta.MaxAuditRecordBytes))
		got := f.stored()
		testkit.Prints(t, "record", "change n1 1 a wsk_… b ?", got[0].GetKind(), got[0].GetNode(), got[0].GetCount(), got[0].GetDetail())
		testkit.Prints(t, "long detail", "x"+strings.Repeat("é", MaxDetailBytes/2-1)+"?…", got[1].GetDetail())
	})
}

func TestEqualEventsAreCountedTogether(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f, begin := start(t, &fakeStore{}, ""), time.Now()
		f.Count(refusal("a"))
		testkit.Prints(t, "the first is written at once", "1", len(f.stored()))
		const seconds = 3 * 60 * 60
		for range seconds {
			pass(time.Second)
			synctest.Wait()
			f.Count(refusal("a"))
		}
		pass(2 * maxPeriod)
		var counts []uint64
		for _, r := range f.stored() {
			counts = append(counts, r.GetCount())
		}
		testkit.Prints(t, "counts", "[1 9 60 360 2160 3600 3600 1011]", counts)
		r := f.stored()[2]
		testkit.Prints(t, "a summary", "10s 1m9s refused acme ci a send permission",
			r.GetFirstAt().AsTime().Sub(begin), r.GetAt().AsTime().Sub(begin), r.GetKind(), r.GetNamespace(), r.GetKey(), r.GetAddress(), r.GetAction(), r.GetDetail())
		f.Count(refusal("a"))
		testkit.Prints(t, "after a quiet period, at once again", "9", len(f.stored()))
	})
}

func TestSummariesOfANamespaceAreBounded(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := start(t, &fakeStore{}, "")
		read := refusal("a")
		read.Kind = KindRead
		for i := range 5000 {
			f.Count(refusal(fmt.Sprint(i)))
			read.Detail = fmt.Sprint("repo", i)
			f.Count(read)
		}
		f.Count(Event{Kind: KindRefused, Address: "of another namespace"})
		f.Drain(t.Context())
		var sum uint64
		rest := map[string]uint64{}
		for i, r := range f.stored() {
			if sum += r.GetCount(); i >= maxSummaries {
				rest[r.GetAddress()+" "+r.GetDetail()] += r.GetCount()
			}
		}
		testkit.Prints(t, "records, events", fmt.Sprint(maxSummaries+5, 10_001), len(f.stored()), sum)
		testkit.Prints(t, "beyond the bound", "map[(several) (several):4872 (several) permission:4872 of another namespace :1]", rest)
		pass(2 * time.Minute)
		synctest.Wait()
		testkit.Prints(t, "remembered", "0 0", len(f.summaries.byEvent), len(f.summaries.inNamespace))
	})
}

func TestStopStoresTheCounts(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := start(t, &fakeStore{}, "")
		for range 4 {
			f.Count(refusal("a"))
		}
		f.stop()
		testkit.Prints(t, "records, count", "2 3", len(f.stored()), f.stored()[1].GetCount())
	})
}

func TestRetriedBatchIsStoredOnce(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := start(t, &fakeStore{unsure: 3}, "")
		f.change(1, "ci", "a")
		f.change(1, "ci", "b")
		pass(time.Minute)
		testkit.Prints(t, "records, appends", "2 5", len(f.stored()), f.store.appended())
	})
}

func TestSilentMetaDelaysAChangeForASecondAtMost(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f, begin := start(t, &fakeStore{silent: make(chan struct{})}, ""), time.Now()
		for i := range maxQueued {
			f.Count(Event{Namespace: namespace.Ref{ID: namespace.ID(i)}, Kind: KindRefused})
		}
		testkit.Prints(t, "summaries use half of the queue, and do not wait", fmt.Sprint(maxQueued/2, " 0s"), f.droppedTo("cluster"), time.Since(begin))
		var calls sync.WaitGroup
		for range maxQueued/2 + 3 {
			calls.Go(func() { f.change(1, "ci", "") })
		}
		calls.Wait()
		testkit.Prints(t, "changes use the rest", fmt.Sprint(maxQueued/2+3, " 1s"), f.droppedTo("cluster"), time.Since(begin))
		testkit.Prints(t, "warned", "true", strings.Contains(f.log.String(), "audit records are dropped"))
		close(f.store.silent)
		testkit.Prints(t, "stored once meta answers", fmt.Sprint(maxQueued), len(f.stored()))
	})
}

func TestSilentMetaBlocksNeitherAListNorTheStop(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f, begin := start(t, &fakeStore{silent: make(chan struct{})}, ""), time.Now()
		f.Count(refusal("a"))
		_, err := f.ListAudit(t.Context(), &waystationv1.ListAuditRequest{})
		f.stop()
		testkit.Prints(t, "list and stop", "<nil> 2s", err, time.Since(begin))
	})
}

func TestIdleNodeWritesToMetaOnlyToExpireRecords(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := start(t, &fakeStore{expiresMs: time.Now().Add(150 * time.Minute).UnixMilli()}, "")
		pass(179 * time.Minute)
		testkit.Prints(t, "before", "0 0", len(f.stored()), f.store.appended())
		pass(2 * time.Minute)
		testkit.Prints(t, "after", "0 1", len(f.stored()), f.store.appended())
	})
}

func TestClusterThatCannotStoreYetGetsNoRecords(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f, begin := start(t, &fakeStore{disabled: true}, ""), time.Now()
		f.change(1, "ci", "")
		f.Count(refusal("a"))
		f.stop()
		testkit.Prints(t, "appends, delay", "0 0s", f.store.appended(), time.Since(begin))
	})
}
