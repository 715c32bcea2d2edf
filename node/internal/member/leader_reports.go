package member

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/storage"
)

// A node learns the leader of a partition of which it has no replica from the nodes that have one. It keeps one stream open to each of
// those nodes. A stream carries a message only when a leader changes, so an idle cluster sends none.
//
// All replicas are watched, because the one that is cut off may be the leader. With only one stream for a partition, the watcher would
// have to notice the silence first, and would learn of the election late.

const (
	// A broken stream is opened again after a delay that grows from firstWatchRetry to maxWatchRetry.
	firstWatchRetry, maxWatchRetry = 10 * time.Millisecond, 300 * time.Millisecond
	// silenceCheckInterval is how often a node whose report is ignored is checked for a sign of life.
	silenceCheckInterval = 50 * time.Millisecond
)

// leaderFeed holds the leaders that this node's replicas know, for the nodes that watch it. leaderTableLoop is its only writer.
type leaderFeed struct {
	mu      sync.Mutex
	groups  []*peerv1.GroupReport
	changed chan struct{} // nil while nobody waits
}

// leadersOfReplicas omits meta. Every node has a replica of it, and an election there would make every node notify all others.
func leadersOfReplicas(e *cluster.Engine) (groups []*peerv1.GroupReport) {
	for _, g := range e.Groups() {
		if st := e.Status(g); g != meta.MetaGroup && st.Leader != 0 {
			groups = append(groups, &peerv1.GroupReport{Group: uint32(g), Leader: uint64(st.Leader), Term: st.Term})
		}
	}
	return groups
}

func (f *leaderFeed) set(groups []*peerv1.GroupReport) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if sameLeaders(f.groups, groups) {
		return
	}
	if f.changed != nil {
		close(f.changed)
	}
	f.groups, f.changed = groups, nil
}

// current returns the leaders, which must not be modified, and a channel that is closed when they change.
func (f *leaderFeed) current() ([]*peerv1.GroupReport, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.changed == nil {
		f.changed = make(chan struct{})
	}
	return f.groups, f.changed
}

func sameLeaders(a, b []*peerv1.GroupReport) bool {
	return slices.EqualFunc(a, b, func(x, y *peerv1.GroupReport) bool {
		return x.GetGroup() == y.GetGroup() && x.GetLeader() == y.GetLeader() && x.GetTerm() == y.GetTerm()
	})
}

// leaderWatches holds the running watches. Only leaderTableLoop uses the map.
type leaderWatches map[identity.NodeID]*leaderWatch

// leaderWatch follows the leaders that one other node knows.
type leaderWatch struct {
	m      *Member
	node   identity.NodeID
	addr   string
	stop   context.CancelFunc
	latest atomic.Pointer[leaderReport] // never nil
}

// leaderReport is a node's last message. It has no groups after a failed call.
type leaderReport struct {
	groups    []*peerv1.GroupReport
	arrivedAt time.Time
}

// updateWatches starts a watch for each source, and stops the other watches. A source with a new address gets a new watch.
func (m *Member) updateWatches(watches leaderWatches, sources map[identity.NodeID]bool, nodes []nodeAddresses) {
	for _, n := range nodes {
		if w := watches[n.node]; w != nil && w.addr != n.peer {
			w.stop()
			delete(watches, n.node)
		}
		if sources[n.node] && watches[n.node] == nil {
			watches[n.node] = m.startWatch(n)
		}
	}
	for n, w := range watches {
		if !sources[n] {
			w.stop()
			delete(watches, n)
		}
	}
}

// reportedLeaders returns the leaders that the watched nodes know. It ignores silent nodes, because a cut does not end a stream at once.
// ignored is true if it has left out a report.
func (m *Member) reportedLeaders(v *meta.View, watches leaderWatches) (leaders map[storage.RaftGroupID]leadership, ignored bool) {
	reports, limit := make([][]*peerv1.GroupReport, 0, len(watches)), m.Allow(ReportTimeout)
	for n, w := range watches {
		r := w.latest.Load()
		if silence, known := m.transport.SinceHeard(n); !known || min(silence, time.Since(r.arrivedAt)) < limit {
			reports = append(reports, r.groups)
		} else if len(r.groups) > 0 {
			ignored = true
		}
	}
	return newestLeaders(v, reports), ignored
}

func (m *Member) startWatch(n nodeAddresses) *leaderWatch {
	ctx, stop := context.WithCancel(m.ctx)
	w := &leaderWatch{m: m, node: n.node, addr: n.peer, stop: stop}
	w.latest.Store(&leaderReport{})
	m.tasks.Go(func() { w.run(ctx) })
	return w
}

// run does not log errors, because watchOutages logs unreachable nodes.
func (w *leaderWatch) run(ctx context.Context) {
	retry := cadence.Backoff{Min: firstWatchRetry, Max: maxWatchRetry}
	for {
		began := time.Now()
		if peer, err := w.m.Client(w.node); err == nil {
			w.receive(ctx, peer)
		}
		w.store(nil)
		if time.Since(began) > maxWatchRetry {
			retry.Reset()
		}
		if !cadence.Sleep(ctx, retry.Next()) {
			return
		}
	}
}

// receive stores the node's messages until the stream fails.
func (w *leaderWatch) receive(ctx context.Context, peer peerv1.PeerClient) {
	stream, err := peer.WatchLeaders(ctx, &peerv1.WatchLeadersRequest{})
	for err == nil {
		var r *peerv1.WatchLeadersResponse
		if r, err = stream.Recv(); err == nil {
			w.store(r.GetGroups())
		}
	}
}

func (w *leaderWatch) store(groups []*peerv1.GroupReport) {
	if before := w.latest.Swap(&leaderReport{groups, time.Now()}); !sameLeaders(before.groups, groups) {
		cadence.Wake(w.m.leaderChanged)
	}
}
