package options

// DoublingParams holds the parameters of the Doubling scenario.
type DoublingParams struct {
	// Backlog is the content, in bytes, that is published before the cluster grows.
	Backlog int64
	// Kills is set if nodes are killed during the splits.
	Kills bool
}

// DoubledNodes is the size to which the cluster grows in the Doubling scenario.
const DoubledNodes = 6

// doublingNodes is the size with which it starts.
const doublingNodes = 3

// DiskNeeded returns the least free disk space, in bytes, for the nodes together. The backlog has three replicas, and moves and splits
// may copy each of them before the original is deleted.
func (d *DoublingParams) DiskNeeded() int64 {
	return 2*doublingNodes*d.Backlog + DoubledNodes*defaultAllowance
}

func (o *Options) validateDoubling(need rule) {
	backlog := o.Scenario.Doubling.Backlog
	packets, repos := backlog/int64(max(o.Size, 1)), int64(max(o.Repos, 1))
	need(o.Workload == Synthetic, "works only with --workload synthetic")
	need(o.Targets == "", "adds and kills local nodes; leave --target out")
	need(o.Nodes == doublingNodes && o.Replication == doublingNodes, "starts with three nodes and three replicas; leave --nodes and --replication out")
	need(len(o.Faults) == 0 && o.Burst == Burst{} && o.Profile == "", "cannot be combined with --fault, --burst or --profile")
	need(o.Rate > 0, "needs a fixed rate of new packets; use --rate")
	need(o.Drain > 0, "--drain limits each step, and must be more than 0")
	need(o.Size > 0 && packets <= 1e8, "backlog= must be at most 100000000 packets of --size %d", o.Size)
	need(packets >= repos, "backlog= has %d packets, and each repository needs one; lower --repos or --size", packets)
	need(backlog/repos <= maxRepoBytes && packets/repos <= maxRepoPackets, "the backlog is too large for %d repositories; raise --repos", o.Repos)
}
