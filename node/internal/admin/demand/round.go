package demand

import (
	"context"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/node/internal/member/peers"
)

const (
	// roundTimeout is how long the other nodes have to answer.
	roundTimeout = 2 * time.Second
	// handoverWait is the time for a partition's leadership to move, before a round asks again.
	handoverWait = 200 * time.Millisecond
)

// query is a comparable form of a request for a group's demand.
type query struct {
	group      repository.GroupID
	onlyActive bool
}

// round is a batch of queries. Meter.mu guards it until done is closed; after that it is immutable.
type round struct {
	queries []*peerv1.DemandQuery
	index   map[query]int // in queries
	done    chan struct{}
	tally   *tally
	endedAt time.Time
}

func newRound() *round {
	return &round{index: map[query]int{}, done: make(chan struct{})}
}

func (r *round) add(q query) {
	r.index[q] = len(r.queries)
	r.queries = append(r.queries, &peerv1.DemandQuery{Group: uint32(q.group), OnlyActive: q.onlyActive})
}

func (r *round) isStale() bool { return r.tally != nil && time.Since(r.endedAt) >= maxAge }

// count asks all leaders. With retry, it asks a second time if a partition is missing, so that a handover causes
// no error in KEDA. Run turns that off during an outage, in which it would only delay every answer.
func (m *Meter) count(ctx context.Context, queries []*peerv1.DemandQuery, retry bool) *tally {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	request := &peerv1.CountDemandRequest{Queries: queries}
	t := m.askLeaders(ctx, request)
	if retry && t.missing() > 0 && cadence.Sleep(ctx, handoverWait) {
		if again := m.askLeaders(ctx, request); again.missing() < t.missing() {
			return again
		}
	}
	return t
}

func (m *Meter) askLeaders(ctx context.Context, request *peerv1.CountDemandRequest) *tally {
	t := newTally(m.layout(), len(request.GetQueries()))
	answers, _ := peers.Ask(ctx, m.cluster.Leaders(), peerv1.PeerClient.CountDemand, m.CountDemand, request)
	for _, response := range answers {
		t.add(response)
	}
	return t
}

// CountDemand implements peerv1.PeerServer.
func (m *Meter) CountDemand(_ context.Context, request *peerv1.CountDemandRequest) (*peerv1.CountDemandResponse, error) {
	return m.counter.CountDemands(request.GetQueries()), nil
}
