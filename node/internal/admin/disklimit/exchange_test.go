package disklimit

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// noState is a state that stays empty. The Machine's caches hold all that these tests need.
type noState struct{}

func (noState) Get([]byte) ([]byte, bool, error)                 { return nil, false, nil }
func (noState) Scan(_, _ []byte, _ func(k, v []byte) bool) error { return nil }

type testPartition struct {
	t           *testing.T
	m           *repository.Machine
	led         bool
	unreachable bool
}

func (p *testPartition) Leading() (uint64, bool)                   { return 1, p.led }
func (p *testPartition) View(f func(*repository.View) error) error { return f(&p.m.View) }

func (p *testPartition) Command(add func(*repository.EntryBuilder), done func(*repository.Results, error)) {
	done(p.apply(add), nil)
}

func (p *testPartition) apply(add func(*repository.EntryBuilder)) *repository.Results {
	var e repository.EntryBuilder
	e.Reset(nil)
	add(&e)
	data, eff := e.Bytes(), &repository.Effects{}
	envelope.Envelope{Version: envelope.Version1, Term: 1, Proposal: 1, TimeMs: 1000}.Put(data)
	if err := p.m.Apply(p.m.Applied()+1, 1, data, eff); err != nil {
		p.t.Fatal(err)
	}
	return &eff.Results
}

const limited = namespace.ID(7)

func (p *testPartition) publish(bytes int) repository.Code {
	return p.apply(func(e *repository.EntryBuilder) {
		e.BeginPublish()
		e.BeginRepo([]byte(limited.Qualify("r")))
		e.AddPacket(&repository.PublishPacket{Raw: make([]byte, bytes)})
		e.EndRepo()
		e.EndPublish()
	}).Publish[0].Code
}

// testNode leads the first two of three partitions.
type testNode struct {
	*Exchange
	p     []*testPartition
	calls atomic.Int64
}

func newTestNode(t *testing.T, limit uint64) *testNode {
	n := &testNode{}
	for i := range 3 {
		m, err := repository.New(repository.PartitionID(i), noState{}, repository.Options{})
		if err != nil {
			t.Fatal(err)
		}
		p, c := &testPartition{t: t, m: m, led: i < 2}, repository.DefaultConfig()
		c.FeatureLevel = feature.Oldest
		p.apply(func(e *repository.EntryBuilder) {
			e.AddConfigure(&c)
			e.AddSetNamespace(&repository.NamespaceConfig{ID: limited, Version: 1, Limits: repository.Limits{DiskBytes: limit}})
		})
		n.p = append(n.p, p)
	}
	n.restart()
	return n
}

func (n *testNode) restart() {
	layout := func() partition.Layout { return partition.Layout{Initial: 3, Splits: (len(n.p) - 3) / 2} }
	n.Exchange = NewExchange(layout, func(id partition.ID) Partition { return n.p[id] }, func(_ context.Context, q *peerv1.StoredBytesRequest) (*peerv1.StoredBytesResponse, error) {
		if n.calls.Add(1); n.p[q.GetPartition()].unreachable {
			return nil, errors.New("unreachable")
		}
		return Report(n.p[q.GetPartition()], q.GetKnownIndex())
	})
}

// round runs a round, and checks what each partition then knows about the others.
func (n *testNode) round(t *testing.T, what string, want ...uint64) {
	t.Helper()
	if err := n.Round(t.Context()); (err != nil) != n.p[2].unreachable {
		t.Fatalf("%s: %v", what, err)
	}
	var got []uint64
	for _, p := range n.p {
		got = append(got, p.m.NamespaceUsage(limited).Elsewhere)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

func TestLeadersLearnTheOtherPartitionsBytes(t *testing.T) {
	n := newTestNode(t, 10_000)
	n.p[0].publish(1000)
	n.p[2].publish(3000)
	n.round(t, "first", 3000, 4000, 0)
	n.p[2].publish(10)
	n.round(t, "a small change far from the limit", 3000, 4000, 0)
	n.p[1].publish(5900)
	n.round(t, "near the limit", 8910, 4010, 0)
	if a, b := n.p[0].publish(91), n.p[0].publish(90); a != repository.NamespaceFull || b != repository.OK {
		t.Errorf("one byte above the limit got code %d, and the limit itself %d", a, b)
	}
	n.round(t, "full", 8910, 4100, 0)
	applied := n.p[0].m.Applied() + n.p[1].m.Applied()
	n.round(t, "idle", 8910, 4100, 0)
	if n.p[0].m.Applied()+n.p[1].m.Applied() != applied {
		t.Error("an idle round wrote an entry")
	}
	n.p[2].apply(func(e *repository.EntryBuilder) { e.AddDropNamespace(limited) })
	n.round(t, "freed", 5900, 1090, 0)
}

func TestUnreachablePartitionStillCounts(t *testing.T) {
	n := newTestNode(t, 10_000)
	n.p[2].publish(3000)
	n.round(t, "first", 3000, 3000, 0)
	n.p[2].unreachable = true
	n.p[0].publish(1000)
	n.round(t, "its last report is used", 3000, 4000, 0)
	n.restart()
	n.round(t, "without a report nothing is lowered", 3000, 4000, 0)
	n.p[1].publish(5000)
	n.round(t, "but figures are raised", 5000, 4000, 0)
}

func TestNoCallsWithoutALimit(t *testing.T) {
	n := newTestNode(t, 0)
	n.p[2].publish(3000)
	if n.round(t, "no limit", 0, 0, 0); n.calls.Load() != 0 {
		t.Errorf("%d calls", n.calls.Load())
	}
}

func TestASplitPartitionCountsOnce(t *testing.T) {
	n := newTestNode(t, 10_000)
	n.p[0].publish(3000)
	n.p[2].publish(500)
	n.round(t, "before", 500, 3500, 0)
	n.p[0].led, n.p = false, append(n.p, newTestNode(t, 10_000).p[:2]...)
	n.p[3].publish(1000)
	n.p[4].publish(2000)
	n.p[2].unreachable = true // its report must survive the change
	n.round(t, "afterwards", 500, 3500, 0, 2500, 1500)
}
