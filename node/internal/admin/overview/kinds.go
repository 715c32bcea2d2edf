package overview

import (
	"slices"
	"unicode"
	"unicode/utf8"

	"github.com/waystation/waystation/actors/diagnosis"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Kind is the kind of a finding. Kinds are part of the API: never rename one. docs/reference/findings.md lists them.
type Kind string

// The kinds that Config.MachineFindings may return.
const (
	PacketsLost         Kind = "packets_lost"
	DiskFull            Kind = "disk_full"
	DiskFilling         Kind = "disk_filling"
	DiskSlow            Kind = "disk_slow"
	ReplicaDamaged      Kind = "replica_damaged"
	ClockOff            Kind = "clock_off"
	Refusals            Kind = "refusals"
	LowHeadroom         Kind = "low_headroom"
	IdleCores           Kind = "idle_cores"
	MemoryHigh          Kind = "memory_high"
	CertificateExpiring Kind = "certificate_expiring"
	NodeStalled         Kind = "node_stalled"
	LogDropped          Kind = "log_dropped"
)

const (
	noLeader          Kind = "no_leader"
	anotherCluster    Kind = "another_cluster"
	nodeDown          Kind = "node_down"
	nodeProblem       Kind = "node_problem"
	nodeChanging      Kind = "node_changing"
	copiesMissing     Kind = "copies_missing"
	zoneRisk          Kind = "zone_risk"
	receiptsSlow      Kind = "receipts_slow"
	backupOld         Kind = "backup_old"
	upgradePending    Kind = "upgrade_pending"
	splitBlocked      Kind = "split_blocked"
	fewPartitions     Kind = "few_partitions"
	nodeInsecure      Kind = "node_insecure"
	namespaceFull     Kind = "namespace_full"
	backlogFull       Kind = "backlog_full"
	timersHeld        Kind = "timers_held"
	sendsRefused      Kind = "sends_refused"
	repositoryStopped Kind = "repository_stopped"
	repositoryBlocked Kind = "repository_blocked"
	repositoryParked  Kind = "repository_parked"
	repositoryFailing Kind = "repository_failing"
	repositoryDelayed Kind = "repository_delayed"
	longLease         Kind = "long_lease"
	noWorker          Kind = "no_worker"
	breakersOpen      Kind = "breakers_open"
	groupBehind       Kind = "group_behind"
	variantStopped    Kind = "variant_stopped"
	deadLetters       Kind = "dead_letters"
	packetsUntaken    Kind = "packets_untaken"
	groupHeld         Kind = "group_held"
	groupPaused       Kind = "group_paused"
	serviceFailing    Kind = "service_failing"
	tenantHeld        Kind = "tenant_held"
	tenantPaused      Kind = "tenant_paused"
	tenantLimited     Kind = "tenant_limited"

	issuerUnreachable Kind = "issuer_unreachable"

	keyExpired  Kind = "key_expired"
	keyExpiring Kind = "key_expiring"
	limitNear   Kind = "limit_near"

	workerUnresponsive Kind = "worker_unresponsive"
	workerBusy         Kind = "worker_busy"
)

// These are the severities that a finding can have.
const (
	critical = "critical"
	warning  = "warning"
	notice   = "notice"
)

// severities has the order of the severities. A finding that lasts can be more severe than its kind.
var severities = map[string]int{critical: 0, warning: 1, notice: 2}

type kindInfo struct {
	kind                    Kind
	severity, title, remedy string
}

// kinds lists all kinds of findings. Among findings of the same severity, the earlier kind comes first.
var kinds = []kindInfo{
	{noLeader, critical, "Partitions have no leader", "Start the missing nodes with their data folders, or repair the network between them. All acknowledged packets are then available again. If the other nodes run, ask them too, because this node may be cut off. If most data folders are lost for good, continue with `recover`."},
	{anotherCluster, critical, "Another cluster runs beside this one", "Ask both clusters for their `status`, to see which has your data. Stop the senders of the other cluster, and mirror or process its packets. Then start each of its nodes with a new --data-dir, --replace, and all nodes in --join. Keep the old folders until you have checked the result. If you need both clusters, give each its own gossip key."},
	{NodeStalled, critical, "A node stands still", "Restart the node. Stop it with SIGQUIT, so that it logs its stack traces, and report those as a bug."},
	{PacketsLost, critical, "Acknowledged packets were lost", "Send the saved packets again with `dead import --same-ids`, and then delete their files."},
	{DiskFull, critical, "The disk is full or nearly full", "Enlarge the disk, let workers process the backlog, discard dead letters, or purge or delete the group that holds the packets. In the data folder, you may delete only the file BALLAST."},
	{namespaceFull, critical, "The namespace was at its disk limit", "Let its workers catch up, discard dead letters, or raise the namespace's --disk-bytes."},
	{backlogFull, critical, "A backlog was full", "Add workers to the group that is behind, or delete that group if it is unused."},
	{keyExpired, critical, "Callers are refused, because their key has expired", "Extend the key with the admin key of the cluster. Its callers keep their secret, but restart those that have exited. If the key should stay invalid, revoke it."},
	{repositoryStopped, critical, "A repository is stopped", "Find the stack trace in the log of the partition's leader, and report it as a bug. Then restart the repository."},
	{nodeDown, warning, "A node does not answer", "Start the node, or repair the network to it. If it runs, read its log: it may be waiting for disk space. If its data is lost, start it with --replace. If it will not return, remove it from the cluster."},
	{copiesMissing, warning, "Partitions lack a copy", "Do not stop another node. Start the missing node, or wait until it has caught up."},
	{zoneRisk, warning, "The loss of a zone would stop the cluster", "Run nodes in at least three zones, give each node its --zone, and use --replication 3 or more."},
	{ReplicaDamaged, warning, "A replica is damaged or stopped", "Check the disk. A damaged replica is rebuilt if other nodes have copies. If a replica has stopped, restart the node."},
	{nodeProblem, warning, "A node reports a problem", "Read the node's log."},
	{issuerUnreachable, warning, "An issuer of tokens cannot be reached", "Repair the issuer, or the network to it. Keys and valid tokens keep working meanwhile, but people cannot sign in, and tokens may not be renewed."},
	{Refusals, warning, "Packets or requests are refused", "Raise the limit that the refusal names, free disk space or add memory if it names those, or limit the sender."},
	{serviceFailing, warning, "The service that the workers call is failing", "Repair that service, or wait for its provider. The packets are retried automatically. If only one packet fails, it may be the cause: check it, and cancel it if it is faulty."},
	{groupHeld, notice, "A group is held, because its service is failing", "Repair the service that the workers call, or wait for its provider. The group resumes by itself once a trial packet succeeds. After a repair, resume it to skip the wait."},
	{tenantHeld, notice, "One tenant's requests fail, so it is held", "Fix what the error names for this tenant, such as its key, its quota or its requests. It resumes by itself once a trial packet succeeds. If its packets are invalid, purge the tenant."},
	{timersHeld, warning, "Timers wait for their release", "Send the packets again that the cluster has lost, so that they can cancel their timeouts. Then release the timers."},
	{sendsRefused, warning, "A repository's sends are refused", "Let the target's workers catch up, or remove the other cause that the refusal names. No send is lost: they are repeated automatically, in order."},
	{repositoryBlocked, warning, "A dead letter blocks a repository", "Fix the cause and redrive the dead letter, which delivers the packet again. Or discard it to skip the packet."},
	{repositoryParked, warning, "A repository's packets are parked", "Fix the cause, and redrive the repository's dead letters. They keep their order."},
	{repositoryFailing, warning, "A packet keeps failing", "Fix the worker; the packet is retried automatically. If the packet itself is faulty, cancel it."},
	{repositoryDelayed, warning, "A delayed packet holds up a repository", "Cancel the delayed packet, so that the packets behind it are delivered. Then send it again, or send it to a separate repository."},
	{longLease, warning, "A worker has held a packet for a long time", "If the worker hangs, stop it, so that another worker gets the packet. If the worker is gone, release its lease (docs/operate/troubleshooting.md). If the packet itself is faulty, cancel it."},
	{noWorker, warning, "Packets wait, and no worker takes them", "Start a worker, or check the workers' logs to see why they stopped. If the group is unused, delete it, because its packets stay on disk while they wait."},
	{workerUnresponsive, warning, "A worker has stopped answering", "A handler blocks the worker beyond its time limit, or the process is suspended or has lost its network. Read the worker's log, then restart or resume it. If it keeps its packets for longer than a lease, it may only be busy: update its client library, so that it can report that."},
	{breakersOpen, warning, "Workers have opened their circuit breaker", "Read the workers' logs, and repair the service that they call. The workers resume automatically."},
	{groupBehind, warning, "A group is behind", "Add workers, or raise the limit that holds the group back."},
	{variantStopped, warning, "A variant was stopped", "Fix its workers and set the variant again, or remove the variant. Meanwhile, the stable workers process its repositories."},
	{deadLetters, warning, "A group has dead letters", "Fix the cause and redrive the dead letters, which delivers the packets again. Or discard them."},
	{packetsUntaken, warning, "No group takes some packets", diagnosis.UntakenRemedy + "."},
	{DiskFilling, warning, "The disk is nearly full", "Enlarge the disk, or let workers process the backlog, before packets are refused."},
	{LogDropped, warning, "A node drops lines of its log", "Restart or repair the program that reads the node's standard error. The node needs no restart."},
	{DiskSlow, warning, "The disk is slow", "Move other programs off the disk, raise the volume's limits, or replace the node."},
	{receiptsSlow, warning, "Receipts are slow", "Look for a slow disk, a slow link between the nodes, or a node without spare CPU."},
	{ClockOff, warning, "The clock is off", "Repair NTP on the node's machine. The node needs no restart."},
	{LowHeadroom, warning, "A node has little capacity left", "Give the node more cores or a faster disk, add nodes, or limit the busiest sender."},
	{MemoryHigh, warning, "A node uses more memory than its limit", "Look for clients that leave connections open, or raise --memory-limit. Otherwise restart the node, and report the leak."},
	{CertificateExpiring, warning, "A certificate expires soon", "Renew the certificate. The node needs no restart."},
	{keyExpiring, warning, "A key expires soon", "Extend the key with the admin key of the cluster, or give it a new secret with `key rotate --expires`. If the key is no longer needed, revoke it."},
	{limitNear, warning, "A limit is reached, or nearly reached", "Use less, or raise the limit."},
	{backupOld, warning, "The last backup is old", "Read the output of the last backup job, and make a backup now."},
	{splitBlocked, warning, "A doubling of the partitions cannot go on", "Remove the cause, and the doubling continues by itself. Or stop it with `partitions stop`."},
	{groupPaused, notice, "A group is paused", "Resume the group when its workers are ready."},
	{tenantPaused, notice, "A tenant is paused", "Resume the tenant when its packets may run again, or purge them."},
	{tenantLimited, notice, "A tenant waits for its own limit", "The other tenants continue, and more workers would not help. Wait, or raise the tenant's limit."},
	{workerBusy, notice, "A handler blocks its worker's process", "The worker keeps its packets until its time limit, but takes no new ones. If the handler hangs, restart the worker. If the handler is only slow, run it in a thread or child process."},
	{nodeChanging, notice, "A node is starting or leaving", "Wait until it has finished before you stop another node."},
	{nodeInsecure, notice, "A node is not secured", "Set up TLS and keys, unless everybody who can reach the node is trusted."},
	{fewPartitions, notice, "The cluster has more nodes than partitions", "Double the partitions with `partitions double`, or let the cluster do that with `partitions auto --max N`."},
	{IdleCores, notice, "A node has more cores than its partitions can use", "Double the partitions with `partitions double`. That does not help if one repository causes most of the load."},
	{upgradePending, notice, "The upgrade is not finished", "Upgrade the cluster once you no longer need to go back to the previous version."},
}

// rank returns the index of k in kinds. An unknown kind, which a newer node may send, ranks last.
func rank(k Kind) int {
	if at := slices.IndexFunc(kinds, func(x kindInfo) bool { return x.kind == k }); at >= 0 {
		return at
	}
	return len(kinds)
}

// NewFinding returns a finding without a subject. It capitalizes the reason and adds a full stop.
func NewFinding(k Kind, reason, command string) *waystationv1.Finding {
	x := kinds[rank(k)]
	return &waystationv1.Finding{Kind: string(k), Severity: x.severity, Title: x.title, Reason: sentence(reason), Remedy: x.remedy, Command: command}
}

// sentence capitalizes the text and adds a full stop. The text must not begin with a name.
func sentence(text string) string {
	first, size := utf8.DecodeRuneInString(text)
	return string(unicode.ToUpper(first)) + text[size:] + "."
}
