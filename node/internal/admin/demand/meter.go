// Package demand measures the demand of consumer groups in the whole cluster, for autoscalers.
//
// Thousands of autoscalers may poll one node, so they share the work. A call of [Meter.Measure] joins the next
// round, unless a recent round has its answer. A round sends all its queries in one call to each node that leads a
// partition (round.go). One round runs at a time, and none while nobody asks.
package demand

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/node/internal/member/peers"
)

const (
	// maxAge is how long an answer is reused. KEDA asks twice for each poll.
	maxAge = 500 * time.Millisecond
	// roundPause is the time between two rounds. It is short, because Kubernetes evaluates only a few
	// autoscalers at a time.
	roundPause = 10 * time.Millisecond
)

// Counter counts in the partitions that this node leads. *delivery.Service implements it.
type Counter interface {
	CountDemands(queries []*peerv1.DemandQuery) *peerv1.CountDemandResponse
}

// Cluster is what a Meter needs from the rest of the node.
type Cluster interface {
	// GroupID returns the id of a group in the namespace of ctx, or a refusal.
	GroupID(ctx context.Context, name string) (repository.GroupID, error)
	// Leaders returns this node and every other node that leads a partition.
	Leaders() peers.Nodes
}

// Meter implements api.DemandMeter, and serves the Meters of other nodes. It is safe for concurrent use.
type Meter struct {
	counter Counter
	cluster Cluster
	layout  func() partition.Layout
	wake    chan struct{} // capacity 1
	stopped chan struct{} // closed when Run has returned

	mu      sync.Mutex
	next    *round
	latest  map[query]*round // may be next, or the round in progress
	sweptAt time.Time
}

// New returns the Meter of a node. It measures only while Run runs.
func New(c Counter, cluster Cluster, layout func() partition.Layout) *Meter {
	return &Meter{
		counter: c, cluster: cluster, layout: layout, wake: make(chan struct{}, 1), stopped: make(chan struct{}),
		next: newRound(), latest: map[query]*round{},
	}
}

// Measure returns the demand of a group in the namespace of ctx. If some partitions do not answer, it
// estimates their demand from the others. If those have none, it returns an UNAVAILABLE refusal instead of 0.
func (m *Meter) Measure(ctx context.Context, group string, onlyActive bool) (*peerv1.GroupDemand, error) {
	id, err := m.cluster.GroupID(ctx, group)
	if err != nil {
		return nil, err
	}
	q := query{id, onlyActive}
	r := m.join(q)
	select {
	case <-r.done:
		return r.tally.estimate(r.index[q])
	case <-m.stopped:
		return nil, refuse.Stopping
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// join returns the round that answers q.
func (m *Meter) join(q query) *round {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r := m.latest[q]; r != nil && !r.isStale() {
		return r
	}
	m.next.add(q)
	m.latest[q] = m.next
	cadence.Wake(m.wake)
	return m.next
}

// Run runs the rounds until ctx ends.
func (m *Meter) Run(ctx context.Context) {
	defer close(m.stopped)
	for wasComplete := true; ctx.Err() == nil; {
		time.Sleep(roundPause) // too short to delay a stop
		if !cadence.Receive(ctx, m.wake) {
			return
		}
		if r := m.beginRound(); len(r.queries) > 0 {
			t := m.count(ctx, r.queries, wasComplete)
			m.endRound(r, t)
			wasComplete = t.missing() == 0
		}
	}
}

func (m *Meter) beginRound() *round {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.next
	m.next = newRound()
	return r
}

func (m *Meter) endRound(r *round, t *tally) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r.tally, r.endedAt = t, time.Now()
	close(r.done)
	if time.Since(m.sweptAt) >= maxAge {
		maps.DeleteFunc(m.latest, func(_ query, r *round) bool { return r.isStale() })
		m.sweptAt = time.Now()
	}
}
