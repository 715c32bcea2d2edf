package member

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/transport"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/event"
)

// outageAfter is how long a node must be silent, or a partition leaderless, before an event is
// logged. It is longer than an election.
const outageAfter = 5 * time.Second

// outageMonitor logs when nodes or leaders disappear and return. It measures time with
// Engine.UnpausedTime, so that a pause of this process does not count as silence of other nodes.
type outageMonitor struct {
	log    *slog.Logger
	self   string
	nodes  map[identity.NodeID]outage
	leader outage
}

// outage tracks one condition that is reported only after it has lasted for some time.
type outage struct {
	since            time.Duration
	active, reported bool
}

// update records the condition's state. began is true when the condition reaches the duration
// limit, and ended is true when a reported condition ends.
func (o *outage) update(active bool, now, limit time.Duration) (began, ended bool) {
	if active && !o.active {
		o.since = now
	}
	was := o.reported
	o.active, o.reported = active, active && now-o.since >= limit
	return o.reported && !was, was && !o.reported
}

func (m *Member) watchOutages() {
	p := m.components.Load()
	o := outageMonitor{log: m.log, self: m.cfg.Settings.Name}
	for cadence.Next(m.ctx, reconcileInterval, nil) {
		v, now := p.Meta.View(), p.Engine.UnpausedTime()
		unreachable := o.checkNodes(v, m.transport.Peers(), now)
		o.checkLeaders(m.summarizePartitions(p, v).leaderless, v.Cluster.Layout().Count(), unreachable, now)
	}
}

// checkNodes returns the names of the members that are silent.
func (o *outageMonitor) checkNodes(v *meta.View, peers []transport.PeerStatus, now time.Duration) (unreachable []string) {
	next := make(map[identity.NodeID]outage, len(peers))
	for i := range peers {
		p := &peers[i]
		n, ok := v.Node(p.Node)
		if !ok || n.State == meta.NodeRemoved {
			continue
		}
		x, before := o.nodes[n.ID], downAfter // a silence is first detected after downAfter
		if p.SinceHeard < 0 {
			before = 0
		}
		began, ended := x.update(!heardRecently(p), now, outageAfter-before)
		lasted := (now - x.since + before).Round(time.Second)
		switch {
		case began:
			cause := fmt.Sprintf("%s has heard nothing from it for %v", o.self, lasted)
			if p.Err != nil {
				cause += ": " + p.Err.Error()
			}
			o.log.Warn("node is unreachable", slog.String("node", n.Name), event.NodeUnreachable.OfNode(n.Name, cause))
		case ended:
			o.log.Info("node is reachable again", slog.String("node", n.Name),
				event.NodeReachable.OfNode(n.Name, fmt.Sprintf("%s hears from it again after about %v", o.self, lasted)))
		}
		if next[n.ID] = x; x.active {
			unreachable = append(unreachable, n.Name)
		}
	}
	o.nodes = next
	slices.Sort(unreachable)
	return unreachable
}

func (o *outageMonitor) checkLeaders(leaderless, partitions int, unreachable []string, now time.Duration) {
	switch began, ended := o.leader.update(leaderless > 0, now, outageAfter); {
	case began:
		cause := fmt.Sprintf("it knows no leader for %d of %d partitions", leaderless, partitions)
		if len(unreachable) > 0 {
			cause += ", and cannot reach " + strings.Join(unreachable, ", ")
		}
		o.log.Warn("partitions have no leader", event.NoLeader.Because(cause))
	case ended:
		o.log.Info("all partitions have a leader again",
			event.LeadersOK.Because(fmt.Sprintf("all partitions have a leader again after about %v", (now-o.leader.since).Round(time.Second))))
	}
}

func heardRecently(p *transport.PeerStatus) bool {
	return p.SinceHeard >= 0 && p.SinceHeard < downAfter
}
