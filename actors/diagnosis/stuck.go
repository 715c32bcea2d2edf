package diagnosis

import (
	"fmt"
	"strings"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/shell"
)

// Cause says why a lane is stuck. A failing lane changes its Reason with each attempt, but keeps its Cause.
type Cause string

// The causes. They are part of the API: never rename one.
const (
	CauseStopped   Cause = "stopped"
	CauseBlocked   Cause = "blocked"
	CauseParked    Cause = "parked"
	CauseFailing   Cause = "failing"
	CauseDelayed   Cause = "delayed"
	CauseLongLease Cause = "long_lease"
	CauseNoWorker  Cause = "no_worker"
	// CauseQueued and CauseInWork describe lanes that have unsettled packets but are not stuck. [Cause.Given] turns
	// CauseQueued into CauseNoWorker if the lane has no worker.
	CauseQueued Cause = "queued"
	CauseInWork Cause = "in_work"
)

const (
	// failingMs is how long a lane may wait for a retry after a single failure before it counts as failing.
	failingMs   = 10_000
	longLeaseMs = 15 * 60_000
	// queuedMs is how long a lane must be ready before the diagnosis checks its workers.
	queuedMs = 1000
)

// CauseOf returns the reason why a lane is stuck at the log time nowMs, and the time at which the lane became stuck. It
// returns "" if the lane is idle, or only waits for an intended delay.
func CauseOf(l *repository.WatchedLane, nowMs int64) (c Cause, sinceMs int64) {
	next := &l.Next
	switch {
	case l.Blocked != 0:
		return CauseBlocked, l.DeadLetter.AtMs
	case l.Parking || l.Count.Parked > 0:
		return CauseParked, l.DeadLetter.AtMs
	case next.Seq == 0 || l.AwaitsWalk:
		return "", 0
	case l.Failures > 1, l.Failures == 1 && next.Failure.Silent,
		l.Failures == 1 && l.Token == 0 && (nowMs-l.FailedMs >= failingMs || next.RetryMs-nowMs >= repository.LongDelayMs):
		return CauseFailing, l.FailedMs
	case l.Token != 0 && l.LeasedMs != 0 && nowMs-l.LeasedMs >= longLeaseMs:
		return CauseLongLease, l.LeasedMs
	case l.Token != 0:
		return CauseInWork, l.DueMs
	case next.DeliverAtMs-nowMs >= repository.LongDelayMs && l.BehindDueMs != 0 && l.BehindDueMs <= nowMs:
		return CauseDelayed, l.BehindDueMs
	case nowMs-max(next.AcceptedMs, next.DeliverAtMs, next.DebounceMs, next.RetryMs) >= queuedMs:
		return CauseQueued, l.DueMs
	}
	return "", 0
}

// Given returns the cause that applies if the lane's status has the reason r. For example, a queued lane without a worker is stuck.
func (c Cause) Given(r Reason) Cause {
	switch {
	case c == CauseQueued && (r == NoWorker || r == Unresponsive || r == VariantStopped):
		return CauseNoWorker
	case c == CauseFailing && r == Held: // a group hold means that the worker's service has failed, not the packet
		return CauseQueued
	}
	return c
}

// IsStuck reports whether a lane with this cause needs somebody to act.
func (c Cause) IsStuck() bool { return c != "" && c != CauseQueued && c != CauseInWork }

// Explain returns a lane's status. If the lane is stuck, the suggested command is one that unblocks it, not one that shows details.
func Explain(f *Facts, c Cause) Status {
	s := Of(f)
	switch c.Given(s.Reason) {
	case CauseParked:
		if s.Remedy = f.deadCommand("redrive"); s.Reason != Parked {
			s.Reason, s.Text = Parked, oneLine(f.parkedText())
		}
	case CauseFailing, CauseDelayed, CauseLongLease:
		packet, flags := fmt.Sprint(shell.Quote(f.Repo), " ", f.Lane.Next.Seq), "--sequence --group "+shell.Quote(f.Group.Name)
		if s.Remedy = "cancel " + packet + " " + flags; strings.HasPrefix(f.Repo, "-") {
			s.Remedy = "cancel " + flags + " -- " + packet
		}
	}
	return s
}
