// Package diagnosis decides why a group's packets of a repository move or wait. The partition's leader collects the
// [Facts], and [Of] turns them into the [Status] that every interface shows. docs/troubleshooting.md lists the reasons.
package diagnosis

import "github.com/waystation/waystation/actors/repository"

// Reason is a stable word for programs.
type Reason string

// The reasons. They are part of the API: never rename one.
const (
	Blocked        Reason = "blocked"
	Parked         Reason = "parked"
	Leased         Reason = "leased"
	Backoff        Reason = "backoff"
	Delayed        Reason = "delayed"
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
	// Remedy is a command without the program's name, quoted for a shell; empty: none is needed.
	Remedy string
}

// Facts are what is known about one lane. Times are Unix milliseconds.
type Facts struct {
	NowMs int64
	Repo  string
	Group repository.GroupConfig
	Lane  repository.LaneDetail
	// LeasedUntilMs is when the lease ends unless it is renewed.
	LeasedUntilMs int64

	// Stopped says that the repository's actor kept failing, Full that its backlog is full. Both refuse new packets.
	Stopped, Full bool
	// Slowest is the group for which the most packets of the repository wait.
	Slowest string

	// Workers are the group's, on all nodes. They are needed only if NeedsWorkers says so.
	Workers []Worker
	// InVariant says that the repository is in the share of the group's variant, or matched it. VariantServes says that the
	// variant gets its repositories at the moment.
	InVariant, VariantServes bool
	// GroupLimited says that the group's rate limit is used up, WorkerLimited that a worker waits for its own.
	GroupLimited, WorkerLimited bool
}

// NeedsWorkers says whether the status depends on Workers.
func (f *Facts) NeedsWorkers() bool {
	l := &f.Lane
	return l.Token != 0 || l.Next.Seq != 0 && l.Blocked == 0 && !l.Parking && max(l.Next.RetryMs, l.Next.DeliverMs) <= f.NowMs
}

// Worker is what the nodes know about one worker.
type Worker struct {
	// ID is its session's name.
	ID      string
	Variant string
	// Connected says that it has a stream or a pull open.
	Connected bool
	// Held counts the packets under its leases, in all partitions.
	Held int
	// Known says that the following fields are set. They are not for a pull without a worker name.
	Known bool
	// HeartbeatMs is the interval of its heartbeats; 0: it sends none, as a worker that pulls.
	HeartbeatMs int64
	// SilentMs is the time since its last message.
	SilentMs int64
}

const (
	// missedHeartbeats make a worker unresponsive, and pullGapMs without a pull make it absent: as in the list of workers.
	missedHeartbeats = 3
	pullGapMs        = 30_000
)

// isUnresponsive says that the worker is connected, and its heartbeats have stopped.
func (w *Worker) isUnresponsive() bool {
	return w.Connected && w.HeartbeatMs > 0 && w.SilentMs >= missedHeartbeats*w.HeartbeatMs
}

// isPresent says that the worker is connected, or is between two pulls.
func (w *Worker) isPresent() bool {
	return w.Connected || w.HeartbeatMs == 0 && (w.Held > 0 || w.Known && w.SilentMs < pullGapMs)
}
