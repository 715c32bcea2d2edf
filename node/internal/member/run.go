package member

import (
	"context"
	"time"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
)

const (
	// reconcileInterval is how often the local replicas are compared with the map without a
	// notification. metaTimeout limits one meta command.
	reconcileInterval = time.Second
	metaTimeout       = 5 * time.Second
	// startRetryInterval is the time between two attempts to record the start.
	startRetryInterval = 200 * time.Millisecond
)

// Attach connects the transport to the engine, and routes raft messages by meta's view. It precedes
// Run because a restarted node may need the other nodes to recover its state. The engine must
// already have the meta replica, but need not be running.
func (m *Member) Attach(e *cluster.Engine, store *meta.Store, calls *meta.Calls) {
	m.components.Store(&Components{Engine: e, Meta: store, Calls: calls})
	m.forwardPendingAcks(e)
	m.gate.Open(e)
	m.tasks.Go(func() { m.endStartupHold(e, store) })
}

// Run starts the peer server and the background loops, which run until Stop. It does not block. The
// engine must be running.
func (m *Member) Run(w Callbacks) {
	p := *m.components.Load()
	p.Callbacks = w
	m.components.Store(&p)
	m.serve(&p)
	m.keepJoining(*m.seeds.Load()) // from now on this includes the addresses in meta
	p.Meta.Watch(func(*meta.View) {
		cadence.Wake(m.mapChanged)
		m.NotifyLeaderChanged(meta.MetaGroup)
	})
	for _, loop := range []func(){m.recordStart, m.watchForeignNodes, m.reconcileLoop, m.leaderTableLoop, m.moverLoop, m.placementLoop, m.watchOutages} {
		m.tasks.Go(loop)
	}
}

// callMeta runs one meta command with metaTimeout.
func (m *Member) callMeta(f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(m.ctx, metaTimeout)
	defer cancel()
	return f(ctx)
}

// recordStart records this start in meta, and then activates the node. It retries while meta has no
// quorum; the replicas run in the meantime.
func (m *Member) recordStart() {
	p := m.components.Load()
	for {
		err := m.callMeta(func(ctx context.Context) error { return p.Calls.StartNode(ctx, m.Self()) })
		refused := permanentRefusal(err)
		switch {
		case err == nil:
			m.startRecorded.Store(true)
			cadence.Wake(m.mapChanged)
			m.activate()
			return
		case refused != nil:
			m.failRefused(refused)
			return
		case m.ctx.Err() != nil:
			return
		}
		m.log.Debug("start not recorded yet", "err", err)
		if !cadence.Sleep(m.ctx, startRetryInterval) {
			return
		}
	}
}

// activate moves a joining node to NodeActive, so that it is assigned replicas.
func (m *Member) activate() {
	p := m.components.Load()
	for {
		n, ok := p.Meta.View().Node(m.cfg.Identity.Node)
		if ok && n.State != meta.NodeJoining {
			return
		}
		err := m.callMeta(func(ctx context.Context) error {
			return p.Calls.SetNodeState(ctx, m.cfg.Identity.Node, meta.NodeActive)
		})
		if err == nil || !cadence.Sleep(m.ctx, startRetryInterval) {
			return
		}
	}
}
