package server

import (
	"context"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/storage"
)

const (
	// admissionInterval is how often it is looked at what packets are refused for.
	admissionInterval = 300 * time.Millisecond // with every other heartbeat
	// diskFullRetryAfter is when a packet may come again that the disk had no room for.
	diskFullRetryAfter = 5 * time.Second
	// throttlePeriod is divided into a part in which packets are refused and one in
	// which they are taken. At most brakeMost of it is refused: publishing slows
	// down, and never stops, for a replica that catches up.
	throttlePeriod   = 200 * time.Millisecond
	maxThrottleShare = 0.875
)

// admissionControl hold partitions' packets back: all of them while no majority of the voters
// has room on disk, some of them while a replica must catch up with what comes.
type admissionControl struct {
	partitions []*actors.Partition
	// voters are the nodes on which a group's voters lie.
	voters func(g storage.GroupID) []identity.NodeID
	// headroom is how many bytes a node may write until its disk's reserve begins,
	// negative under it, and whether that was heard lately.
	headroom func(n identity.NodeID) (bytes int64, known bool)
	// logPressure is how near the log kept for a snapshot is to its limit, 0 to 1.
	logPressure func(g storage.GroupID) float64
	// nodeName is for refusals; nil: they nodeName no node.
	nodeName identity.Names
}

// watch looks until ctx ends.
func (a *admissionControl) watch(ctx context.Context) {
	tick := time.NewTimer(cadence.Until(time.Now(), admissionInterval))
	defer tick.Stop()
	for {
		a.update()
		tick.Reset(cadence.Until(time.Now(), admissionInterval))
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func (a *admissionControl) update() {
	for _, p := range a.partitions {
		p.Hold(a.refusalFor(p.Group()))
	}
}

// refusalFor is what a partition's packets are refused for, nil for nothing.
func (a *admissionControl) refusalFor(g storage.GroupID) func() *refuse.Refusal {
	if a.majorityLacksDisk(a.voters(g)) {
		r := refuse.DiskFull(diskFullRetryAfter, a.slowestGroup(g), a.votersLowOnDisk(g)...)
		return func() *refuse.Refusal { return r }
	}
	pressure := a.logPressure(g)
	if pressure <= 0 {
		return nil
	}
	return func() *refuse.Refusal {
		if wait := throttleDelay(pressure, time.Now()); wait > 0 {
			return refuse.SnapshotThrottle(wait)
		}
		return nil
	}
}

// votersLowOnDisk names a group's voters that are under their disks' reserves.
func (a *admissionControl) votersLowOnDisk(g storage.GroupID) (names []string) {
	for _, n := range a.voters(g) {
		if left, known := a.headroom(n); known && left < 0 && a.nodeName != nil {
			names = append(names, a.nodeName(n))
		}
	}
	return names
}

// slowestGroup is the consumer group that has the most to settle in a partition.
func (a *admissionControl) slowestGroup(g storage.GroupID) string {
	for _, p := range a.partitions {
		if p.Group() == g {
			return p.Behind()
		}
	}
	return ""
}

// majorityLacksDisk says that too many voters are under their disks' reserves for the others to be a majority. A voter
// that is not heard of writes nothing: it cannot be one of those with room.
func (a *admissionControl) majorityLacksDisk(voters []identity.NodeID) bool {
	low, room := 0, 0
	for _, n := range voters {
		switch left, known := a.headroom(n); {
		case known && left < 0:
			low++
		case known:
			room++
		}
	}
	return low > 0 && room <= len(voters)/2
}

// throttleDelay is how long packets are refused from now on, 0 if they are taken: in the
// first part of each period, which grows with the strain.
func throttleDelay(pressure float64, now time.Time) time.Duration {
	refused := time.Duration(min(pressure, maxThrottleShare) * float64(throttlePeriod))
	into := time.Duration(now.UnixNano() % int64(throttlePeriod))
	return max(refused-into, 0)
}

// startDiskTasks watches the disks, this node's and the others', and what is kept for
// snapshots.
func (n *node) startDiskTasks(ctx context.Context, h Hooks) {
	pressure := n.engine.Strain
	if h.LogPressure != nil {
		pressure = func(storage.GroupID) float64 { return h.LogPressure() }
	}
	n.admission = &admissionControl{partitions: n.relay.Partitions(), voters: n.votersOf, headroom: n.headroom, logPressure: pressure, nodeName: n.member.NameOf}
	spill := newSpillReclaimer(n.stores.state, n.relay.Partitions(), n.disk.free.Load, n.logger)
	n.disk.makeRoom = func() { n.engine.MakeRoom(); spill.trigger() }
	n.tasks.Go(func() { spill.watch(ctx) })
	n.tasks.Go(func() { n.disk.watch(ctx) })
	n.tasks.Go(func() { n.admission.watch(ctx) })
}

// votersOf are the nodes on which a group's voters lie; this one alone while it
// does not know better.
func (n *node) votersOf(g storage.GroupID) (nodes []identity.NodeID) {
	view := n.meta.View()
	for _, r := range n.engine.Status(g).Conf.Voters {
		if id, ok := view.NodeOf(g, r); ok {
			nodes = append(nodes, id)
		}
	}
	return nodes
}

// headroom is how many bytes a node, this one too, may write until its disk's reserve
// begins, as it said last.
func (n *node) headroom(id identity.NodeID) (bytes int64, known bool) {
	if id == n.stores.id.Node {
		return n.disk.headroom(), true
	}
	return n.member.Headroom(id)
}
