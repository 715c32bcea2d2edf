package sim

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/mover"
	"github.com/waystation/waystation/internal/distance"
)

// zoned returns a copy of s that spreads the machines over several zones, with network delays between the zones.
func (s settings) zoned() settings {
	r := rand.New(rand.NewPCG(s.Seed, 20))
	s.Nodes, s.Zones, s.NearMs, s.FarMs = oneOf(r, 3, 5, 6, 6), oneOf(r, 3, 3, 3, 4), oneOf(r, 2, 20), oneOf(r, 20, 80, 150)
	s.Members, s.Replication = oneOf(r, 3, s.Nodes), oneOf(r, 3, 3, 5)
	return s
}

// zoneOf returns the number of a machine's zone. Zones are numbered from 1. If the run has no zones, it returns 0.
func (w *world) zoneOf(machine int) int {
	if w.settings.Zones == 0 {
		return 0
	}
	return 1 + (machine-1)%w.settings.Zones
}

// zoneName returns "a" for zone 1, and "" for 0.
func zoneName(zone int) string {
	if zone == 0 {
		return ""
	}
	return string(rune('a' + zone - 1))
}

// roundTrip returns the round-trip time between two machines. Zones a and b are near each other, and the others are far.
func (w *world) roundTrip(from, to int) time.Duration {
	switch x, y := w.zoneOf(from), w.zoneOf(to); {
	case x == y:
		return 0
	case max(x, y) == 2:
		return time.Duration(w.settings.NearMs) * time.Millisecond
	}
	return time.Duration(w.settings.FarMs) * time.Millisecond
}

// arrival returns the earliest delivery time for a message that is sent now.
func (w *world) arrival(from, to int) time.Duration { return w.now + w.roundTrip(from, to)/2 }

// The arrived method returns how many messages at the start of a queue can be delivered now.
func (w *world) arrived(q []raftMessage) (n int) {
	for n < len(q) && q[n].arrival <= w.now {
		n++
	}
	return n
}

// These are the kinds of zone fault. The operation opZoneFault carries the kind in its third argument, c.
const (
	zoneKilled = iota
	zoneCutOff
	zoneLinkCut // cuts only the link to the zone in argument b
	zoneMended  // restores the zone's links and restarts its nodes
	zoneFaultCount
)

func (w *world) zoneFault(zone, other, fault int, seed uint64) bool {
	for i := 1; i < len(w.nodes); i++ {
		if w.zoneOf(i) != zone {
			continue
		}
		for j := 1; j < len(w.nodes); j++ {
			switch there := w.zoneOf(j); {
			case there == zone:
			case fault == zoneMended:
				w.linkDown[w.linkIndex(i, j)], w.linkDown[w.linkIndex(j, i)] = false, false
			case fault == zoneCutOff, fault == zoneLinkCut && there == other:
				w.netStep(op{kind: opCut, a: i, b: j})
				w.netStep(op{kind: opCut, a: j, b: i})
			}
		}
		switch n := w.nodes[i]; {
		case fault == zoneMended:
			n.start()
		case fault == zoneKilled && n.proc != nil:
			n.crash(seed + uint64(i))
		}
	}
	return true
}

// setZones asks the meta raft group to set the preferred and the drained zones. In both arguments, each decimal digit is the number of one zone.
func (l *process) setZones(preferred, drained int) bool {
	names := func(digits int) (zones []string) {
		for _, d := range strconv.Itoa(digits) {
			if d != '0' {
				zones = append(zones, zoneName(int(d-'0')))
			}
		}
		return zones
	}
	cmd := l.store.View().PutZones(meta.ZoneSettings{Preferred: names(preferred), Drained: names(drained)})
	return l.startCall("zones", &cmd, func(meta.Result, error) {})
}

func (d *driver) fillZones(o *op) bool {
	r, zones := d.r, d.w.settings.Zones
	if o.kind == opSetZones {
		o.b, o.c = oneOf(r, 0, 1, 12, 12, 21, 3, 43), oneOf(r, 0, 0, 0, 1, 2, 13)
		return d.w.nodes[o.a].proc != nil
	}
	o.a, o.b, o.c, o.n = 1+r.IntN(zones), 1+r.IntN(zones), min(r.IntN(2*zoneFaultCount), zoneMended), r.Uint64()
	return true
}

// zoneState is a node's view of its links to the other nodes.
type zoneState struct {
	lapses          mover.Lapses
	avoid, unsteady []identity.NodeID
}

// ping simulates the transport's pings, and updates the node's view of its links.
func (l *process) ping() {
	const silentAfter = 400 * time.Millisecond
	w := l.w
	var contacts []mover.Contact
	l.avoid = nil
	for _, n := range w.nodes[1:] {
		if n == l.node || !n.member {
			continue
		}
		if n.proc != nil && !w.linkDown[w.linkIndex(n.id, l.id)] && !w.linkDown[w.linkIndex(l.id, n.id)] {
			l.observeClock(n.id)
		}
		c := mover.Contact{Node: n.ident, SinceHeard: -1, RoundTrip: w.roundTrip(l.id, n.id)}
		if heard, ok := l.peerClocks[n.id]; ok {
			c.SinceHeard = w.now - heard.at
		}
		if contacts = append(contacts, c); c.SinceHeard < 0 || c.SinceHeard > distance.Allow(silentAfter, c.RoundTrip) {
			l.avoid = append(l.avoid, n.ident)
		}
	}
	l.unsteady = l.lapses.Observe(contacts, w.now)
	for _, g := range l.groups {
		g.measureVoters()
	}
}

// measureVoters adapts the replica's election timeout to its farthest voter, as the engine does.
func (g *raftGroup) measureVoters() {
	var farthest time.Duration
	conf := g.core.Conf()
	for _, id := range slices.Concat(conf.Voters, conf.Outgoing) {
		if at := g.proc.resolve(g.id, id); at != 0 {
			farthest = max(farthest, g.w.roundTrip(g.proc.id, at))
		}
	}
	g.core.SetRoundTrip(farthest, engineConfig.Tick)
}
