package options

import (
	"net"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/protocol/partition"
)

// MaxNodes is the most nodes that a test can start.
const MaxNodes = 9

// quorumNodes is the smallest cluster that keeps a majority when one node is cut off.
const quorumNodes = 3

// validateNodes checks the flags for nodes, targets and faults.
func (o *Options) validateNodes(need rule) {
	need(o.Nodes >= 1 && o.Nodes <= MaxNodes, "--nodes %d: must be 1 to %d", o.Nodes, MaxNodes)
	need(slices.Contains([]int{1, 3, 5}, o.Replication), "--replication %d: must be 1, 3 or 5", o.Replication)
	need(o.Partitions >= 0 && o.Partitions <= partition.MaxCount, "--partitions %d: must be 1 to %d", o.Partitions, partition.MaxCount)
	need(o.Partitions == 0 || o.Targets == "" && o.Data == "" && o.PrefillIDs == 0, "--partitions: works only for a new local cluster; leave --target, --data and --prefill-ids out")
	if o.Targets != "" {
		for target := range strings.SplitSeq(o.Targets, ",") {
			_, port, err := net.SplitHostPort(strings.TrimSpace(target))
			need(err == nil && port != "" && !strings.Contains(target, "/"),
				"--target %q: must be a node's gRPC address as host:port, such as 127.0.0.1:7400", target)
		}
		need(!o.NodesGiven, "--nodes with --target: --nodes starts local nodes and --target uses running ones; leave one of them out")
		need(len(o.Faults) == 0, "--fault with --target: faults can be injected only into local nodes; use --nodes")
		need(!o.RollingRestart, "--rolling-restart with --target: only local nodes can be restarted; use --nodes")
		need(len(o.Grow) == 0, "--grow with --target: only a local cluster can be resized; leave --target out")
	}
	for _, f := range o.Faults {
		need(f.Every <= o.Warmup+o.Duration, "--fault %s:every=%v: would never happen in %v; make --duration longer or every= shorter",
			f.Kind, f.Every, o.Warmup+o.Duration)
	}
	most := max(o.Nodes, slices.Max(append(o.Grow, 0)))
	need(!o.Has(Partition) || most >= quorumNodes || o.Targets != "",
		"--fault partition: %d nodes are too few to cut one off; use --nodes %d", most, quorumNodes)
	need(!o.Has(Partition) || o.Replication >= quorumNodes,
		"--fault partition with --replication %d: the partitions of a node that is cut off would be unavailable; use --replication 3", o.Replication)
	need(slices.Contains([]string{BetweenAuto, BetweenNamespaces, BetweenProxies}, o.Between), "--between %q: must be auto, namespaces or proxies", o.Between)
	need(!o.RollingRestart || len(o.Grow) == 0, "--rolling-restart with --grow: choose one of them")
}

func (o *Options) validateGrow(need rule) {
	if len(o.Grow) == 0 {
		return
	}
	need(len(o.Grow) >= 2, "--grow %d: needs at least two cluster sizes, such as 1,3,1", o.Grow[0])
	for _, n := range o.Grow {
		need(n >= 1 && n <= MaxNodes, "--grow %d: must be 1 to %d nodes", n, MaxNodes)
	}
	need(o.Nodes == o.Grow[0], "--grow starts with %d nodes, but --nodes is %d; leave --nodes out", o.Grow[0], o.Nodes)
}

// maxPrefill is the number of ids that takes about 100 GB of disk.
const maxPrefill = 2_000_000_000

// validateData checks --prefill-ids, --log-limit and --data.
func (o *Options) validateData(need rule) {
	oneLocalNode := o.Targets == "" && o.Nodes == 1 && len(o.Grow) == 0
	need(o.PrefillIDs >= 0 && o.PrefillIDs <= maxPrefill, "--prefill-ids %d: must be 0 to %d", o.PrefillIDs, maxPrefill)
	need(o.PrefillIDs <= 0 || oneLocalNode, "--prefill-ids: works only with one local node; leave --target, --nodes and --grow out")
	need(o.LogLimit == 0 || o.Targets == "" && o.LogLimit >= 1<<20, "--log-limit: must be 1MiB or more, and works only with local nodes")
	need(o.Data == "" || oneLocalNode, "--data: works only with one local node; leave --target, --nodes and --grow out")
}

// KeepsNodesRunning reports whether every node runs undisturbed through the measured period.
func (o *Options) KeepsNodesRunning() bool {
	return len(o.Faults) == 0 && !o.ChangesNodes() && o.Scenario.Name != Backlog
}
