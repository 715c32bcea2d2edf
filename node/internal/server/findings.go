package server

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/event"
	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/shell"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/admin/overview"
	"github.com/waystation/waystation/node/internal/server/usage"
	"github.com/waystation/waystation/storage/space"
)

// A node evaluates some of the alerts in deploy/prometheus/alerts.yaml itself. These thresholds are the same as in that file.
const (
	maxClockOffset    = 500 * time.Millisecond
	certificateNotice = 14 * 24 * time.Hour
	minHeadroom       = 0.15
	strainedMinutes   = 15
	slowWrites        = 3 // the number of slow writes that causes a finding
)

// largestNamespace returns the namespace that takes the most space on this node, what it stores here, and the bytes of all namespaces.
func (n *node) largestNamespace() (name string, u repository.NamespaceUsage, total int64) {
	sums, largest := map[namespace.ID]repository.NamespaceUsage{}, namespace.Default
	for _, p := range n.relay.Partitions() {
		p.Read(func(m *repository.View) {
			m.EachNamespace(func(id namespace.ID, _ uint64) {
				u := m.NamespaceUsage(id)
				sums[id] = repository.NamespaceUsage{Stored: sums[id].Stored + u.Stored, Held: sums[id].Held + u.Held}
			})
		})
	}
	for id, u := range sums {
		total += int64(u.Stored)
		if u.Stored > sums[largest].Stored {
			largest = id
		}
	}
	return n.namespaceName(largest), sums[largest], total
}

// diskFinding reports a disk that is nearly full. Its remedy depends on what fills the disk.
func (n *node) diskFinding(free, reserve int64) *waystationv1.Finding {
	kind := overview.DiskFilling
	if free < space.Floor(space.Publish, reserve) {
		kind = overview.DiskFull
	}
	reason := fmt.Sprintf("%d MiB are free. A partition refuses packets when most of its nodes have less free space than their --disk-reserve. This node's reserve is %d MiB", free/mib, reserve/mib)
	if free < space.Floor(space.MakeDeadLetters, reserve) {
		reason += ". With so little space, expiry waits, and so do the repositories whose next packet has expired. Purge such a group before you discard its dead letters: see docs/operate/disk.md"
	}
	if free < space.Floor(space.Purge, reserve) {
		reason += ". Purges, seeks and erases wait too: stop the senders, and delete the file BALLAST in the data folder. If that is not enough, enlarge the disk"
	}
	ns, u, total := n.largestNamespace()
	f := overview.NewFinding(kind, reason, shell.InNamespace("group list", namespace.Flag(ns)))
	switch own := max(total, n.stores.state.DiskBytes()); {
	case own < reserve/8:
		f.Command, f.Remedy = "", fmt.Sprintf("Delete other files from this disk, or enlarge it. The node stores only about %d MiB, so a purge would free too little.", own/mib)
	case u.Held > u.Stored/2:
		f.Command = shell.InNamespace("timer list", namespace.Flag(ns))
		f.Remedy = fmt.Sprintf("Enlarge the disk, cancel timers, or delete states: see also `state list`. They take %d MiB in the largest namespace, and a purge does not free them.", u.Held/mib)
	}
	return f
}

// machineFindings implements overview.Config.MachineFindings.
func (n *node) machineFindings() (list []*waystationv1.Finding) {
	add := func(k overview.Kind, command, format string, args ...any) {
		list = append(list, overview.NewFinding(k, fmt.Sprintf(format, args...), command))
	}
	if text := n.lossProblem(); text != "" {
		add(overview.PacketsLost, "", "%s", strings.ToValidUTF8(text, "?"))
	}
	if text := n.health.Stall(); text != "" {
		add(overview.NodeStalled, "", "the node is %s", text)
	}
	if lines, last := n.logOutput.Dropped(); time.Since(last) < 10*time.Minute {
		add(overview.LogDropped, "", "the node has dropped %d lines, because nothing reads its standard error, or that is too slow", lines)
	}
	if free, reserve := n.disk.free.Load(), n.disk.reserve; space.Room(space.RunUnwarned, free, reserve) < 0 {
		list = append(list, n.diskFinding(free, reserve))
	}
	if offset := n.clock.Skew().Abs(); offset > maxClockOffset {
		add(overview.ClockOff, "", "the node's clock differs from the other nodes' clocks by %v. A node cannot lead partitions while the difference is above one second", offset.Round(100*time.Millisecond))
	}
	for flag, notAfter := range n.security.expiries {
		if t := notAfter(); time.Until(t) < certificateNotice {
			list = append(list, certificateFinding("--"+flag, t))
		}
	}
	list = append(list, n.security.clientCertFindings()...)
	if n.strain.busyMinutes.Load() >= strainedMinutes {
		add(overview.LowHeadroom, "repos --by rate", "for %d minutes, the node has had less than %.0f%% spare capacity in its CPU, or for writing or applying its log", strainedMinutes, 100*minHeadroom)
	}
	if n.strain.idleCoreMinutes.Load() >= strainedMinutes {
		add(overview.IdleCores, "repos --by rate", "for %d minutes, a partition has been busy for at least half of the time, while the node had cores to spare", strainedMinutes)
	}
	if n.strain.largeMinutes.Load() >= strainedMinutes {
		add(overview.MemoryHigh, "", "for %d minutes, the process has used more memory than its --memory-limit", strainedMinutes)
	}
	damage := n.quarantineProblem()
	for _, e := range n.events.journal.Latest() {
		reason, _, _ := strings.Cut(e.Cause, ",") // in an event from watchRefusals, the reason precedes the first comma
		switch age := time.Since(e.At); {
		case (e.Name == event.ReplicaQuarantined || e.Name == event.ReplicaStopped) && age < time.Hour && damage == "":
			damage = "within the last hour: " + e.Cause
		case e.Name == event.DiskSlow && age < 10*time.Minute && e.Count >= slowWrites:
			add(overview.DiskSlow, "nodes", "%s", e.Cause)
		case e.Name == event.Refused && age < time.Minute && reason != refuse.ReasonBacklog && reason != refuse.ReasonNamespaceDisk: // other findings cover these two
			add(overview.Refusals, "nodes", "refusals with the reason %s", e.Cause)
		}
	}
	if damage != "" {
		add(overview.ReplicaDamaged, "verify", "%s", damage)
	}
	return list
}

// strain counts consecutive minutes: near the node's capacity, with too much memory in use, and with cores that its partitions cannot use.
type strain struct{ busyMinutes, largeMinutes, idleCoreMinutes atomic.Int64 }

func (n *node) watchStrain(ctx context.Context, in *instance) {
	system, ownsProcess := host.ThisSystem(), in.hooks.HeapLimit == 0 && in.hooks.OnEmbeddedReady == nil
	meter := usage.NewCollector(usage.Config{System: system, CPUTime: host.CPUTime, Work: n.engine.Work})
	count := func(minutes *atomic.Int64, strained bool) {
		if minutes.Add(1); !strained {
			minutes.Store(0)
		}
	}
	for cadence.Next(ctx, time.Minute, nil) {
		u, known := meter.Utilization()
		count(&n.strain.busyMinutes, known && u.Headroom() < minHeadroom)
		count(&n.strain.idleCoreMinutes, known && u.LacksPartitions())
		use, _ := system.Process(os.Getpid())
		count(&n.strain.largeMinutes, ownsProcess && use.Resident > in.resources.memory)
	}
}
