package diagnosis

import "github.com/waystation/waystation/actors/repository"

// Reason is the machine-readable cause in a Status.
type Reason string

// The reasons. They are part of the API: never rename one.
const (
	Blocked        Reason = "blocked"
	Parked         Reason = "parked"
	Leased         Reason = "leased"
	Moving         Reason = "moving"
	NoRoom         Reason = "no_room"
	Paused         Reason = "paused"
	SendsFull      Reason = "sends_full"
	Backoff        Reason = "backoff"
	Delayed        Reason = "delayed"
	Debounced      Reason = "debounced"
	Held           Reason = "held"
	TenantHeld     Reason = "tenant_held"
	TenantPaused   Reason = "tenant_paused"
	OverBudget     Reason = "budget"
	MaxInFlight    Reason = "max_in_flight"
	NoWorker       Reason = "no_worker"
	Unresponsive   Reason = "unresponsive"
	VariantStopped Reason = "variant_stopped"
	RateLimited    Reason = "rate_limited"
	WorkersBusy    Reason = "workers_busy"
	Ready          Reason = "ready"
	Stopped        Reason = "stopped"
	BacklogFull    Reason = "backlog_full"
	DeadLetters    Reason = "dead_letters"
	Idle           Reason = "idle"
)

// Status says why a lane moves or waits.
type Status struct {
	Reason Reason
	// Text is one line for people, without control characters or times of day.
	Text string
	// SinceMs and UntilMs are Unix milliseconds; 0: unknown.
	SinceMs, UntilMs int64
	// Remedy is a shell-quoted command without the program's name. It is empty if no action is
	// needed.
	Remedy string
}

// Facts holds everything that is known about one lane. Times are Unix milliseconds.
type Facts struct {
	NowMs int64
	Repo  string
	Group repository.GroupConfig
	Lane  repository.LaneDetail
	// LeasedUntilMs is when the lease ends unless it is renewed.
	LeasedUntilMs int64

	// RepoParked is true if the repository is stopped because its actor kept failing. BacklogAtLimit is true if
	// its backlog is full. In both cases new packets are refused.
	RepoParked, BacklogAtLimit bool
	// Slowest is the group with the most waiting packets of the repository.
	Slowest string
	// If no group accepts the kind of some stored packet, Untaken is that packet's sequence and UntakenKind is its kind. Otherwise Untaken is 0.
	Untaken     repository.Seq
	UntakenKind string

	// Workers lists the group's workers on all nodes. It is needed only if NeedsWorkers returns
	// true.
	Workers []Worker
	// InVariant is true if the repository is in the share of the group's variant or has matched it.
	// VariantServes is true if the variant currently gets its repositories.
	InVariant, VariantServes bool
	// WorkerLimited is true if a worker waits for its own rate limit.
	WorkerLimited bool
	// NoRoom is true if the lane waits for free disk space: for its packet's expiry, or for a seek or a purge.
	NoRoom bool
	// DisksFull is true if so many nodes have full disks that the partition commits nothing.
	DisksFull bool
	// Limit is the limit, hold or pause that currently delays the packets of the lane's tenant in this partition.
	Limit Limit
	// SucceededMs is when a packet of the group was last done on this node, and SteadyMs is when such successes resumed after a pause.
	SucceededMs, SteadyMs int64
}

// NeedsWorkers reports whether the status depends on Workers. Set Lane and NowMs first.
func (f *Facts) NeedsWorkers() bool {
	l := &f.Lane
	return l.Token != 0 || l.Next.Seq != 0 && !f.Group.Paused && l.Blocked == 0 && !l.Parking && !l.SendsFull && max(l.Next.RetryMs, l.Next.DeliverAtMs, l.Next.DebounceMs) <= f.NowMs
}

// Worker describes one worker of the group.
type Worker struct {
	// ID is its session's name.
	ID      string
	Variant string
	// Connected is true if it has an open stream or pull.
	Connected bool
	// Held counts the packets under its leases, in all partitions.
	Held int
	// Known is true if the following fields are set. They are not set for a pull without a worker
	// name.
	Known bool
	// HeartbeatMs is its heartbeat interval. It is 0 for a worker that sends none, such as one that
	// pulls.
	HeartbeatMs int64
	// SilentMs is the time since its last message.
	SilentMs int64
	// Draining is true if the worker has asked to receive no more packets. BreakerOpen is true if it did so because its circuit breaker opened.
	Draining, BreakerOpen bool
	// Busy is true if a handler blocks the worker's process. Unresponsive is true if the worker no longer answers its node.
	Busy, Unresponsive bool
	// Name is the name under which listings show the worker. It is set only if it differs from ID.
	Name string
}

const (
	// MissedHeartbeats is how many heartbeats in a row a worker must miss to count as unresponsive.
	MissedHeartbeats = 3
	// A worker counts as absent if it has not pulled for the time pullGapMs. The list of workers uses the same limit.
	pullGapMs = 30_000
)

// isUnresponsive reports whether the worker is connected but its heartbeats have stopped.
func (w *Worker) isUnresponsive() bool {
	return w.Connected && !w.Busy && (w.Unresponsive || w.HeartbeatMs > 0 && w.SilentMs >= MissedHeartbeats*w.HeartbeatMs)
}

// isPresent reports whether the worker is connected or between two pulls.
func (w *Worker) isPresent() bool {
	return w.Connected || w.HeartbeatMs == 0 && (w.Held > 0 || w.Known && w.SilentMs < pullGapMs)
}
