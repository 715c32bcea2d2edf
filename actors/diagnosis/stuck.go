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
	// CauseService and CauseTenant describe lanes whose last failure the worker did not blame on the packet.
	CauseService Cause = "service_failing"
	CauseTenant  Cause = "tenant_held"
	// CauseQueued and CauseInWork describe lanes that have unsettled packets but are not stuck. [Explain] turns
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
	case keepsFailing(l, nowMs) && next.Failure.Blame == repository.BlamePacket:
		return CauseFailing, l.FailedMs
	case l.Token != 0 && l.LeasedMs != 0 && nowMs-l.LeasedMs >= longLeaseMs:
		return CauseLongLease, l.LeasedMs
	case next.Failure.Blame == repository.BlameTenant:
		return CauseTenant, l.FailedMs
	case next.Failure.Blame == repository.BlameGroup || keepsFailing(l, nowMs):
		return CauseService, l.FailedMs
	case l.Token != 0:
		return CauseInWork, l.DueMs
	case next.DeliverAtMs-nowMs >= repository.LongDelayMs && l.BehindDueMs != 0 && l.BehindDueMs <= nowMs:
		return CauseDelayed, l.BehindDueMs
	case nowMs-max(next.AcceptedMs, next.DeliverAtMs, next.DebounceMs, next.RetryMs) >= queuedMs:
		return CauseQueued, l.DueMs
	}
	return "", 0
}

func keepsFailing(l *repository.WatchedLane, nowMs int64) bool {
	return l.Failures > 1 || l.Failures == 1 &&
		(l.Next.Failure.Silent || l.Token == 0 && (nowMs-l.FailedMs >= failingMs || l.Next.RetryMs-nowMs >= repository.LongDelayMs))
}

// refine returns the cause that applies, given all facts and the lane's status. For example, a queued lane without a worker is stuck,
// and a lane whose service has recovered is not.
func (f *Facts) refine(c Cause, r Reason) Cause {
	last := &f.Lane.Next.Failure
	switch failed := c == CauseFailing || c == CauseService || c == CauseTenant; {
	case !failed:
	case f.Limit.Failing && f.Limit.OfTenant && c != CauseFailing:
		return CauseTenant
	case f.Limit.Failing && c == CauseTenant: // the group is held, but not because of this error
		c = CauseQueued
	case f.Limit.Failing && !f.Limit.OfTenant && (c != CauseFailing || r == Held):
		return CauseService
	case c == CauseFailing && r != Held && r != TenantHeld:
		return c
	case last.Blame == repository.BlameService && f.SucceededMs < last.AtMs && (r != NoWorker || f.countWorkers("").breakerOpen > 0):
		return CauseService
	case last.Blame == repository.BlameService && f.SteadyMs != 0 && last.AtMs-f.SteadyMs >= repository.LongDelayMs:
		return CauseFailing // other packets have succeeded for a while, and this one still fails
	case r == Leased:
		return CauseInWork
	default:
		c = CauseQueued
	}
	if c == CauseQueued && (r == NoWorker || r == Unresponsive || r == VariantStopped) {
		return CauseNoWorker
	}
	return c
}

// IsStuck reports whether a lane with this cause needs somebody to act.
func (c Cause) IsStuck() bool { return c != "" && c != CauseQueued && c != CauseInWork }

// Explain returns a lane's status, and its cause in view of all facts. The argument is the cause from CauseOf. If the lane is stuck,
// the suggested command is one that unblocks it, not one that shows details.
func Explain(f *Facts, c Cause) (Status, Cause) {
	s := Of(f)
	switch c = f.refine(c, s.Reason); c {
	case CauseService:
		s = f.outageStatus(s)
	case CauseTenant:
		s = f.tenantStatus()
		s.Text = oneLine(s.Text + ". " + formatFailure(&f.Lane.Next.Failure))
	case CauseParked:
		if s.Remedy = f.deadCommand("redrive"); s.Reason != Parked {
			s.Reason, s.Text = Parked, oneLine(f.parkedText())
		}
	case CauseFailing, CauseDelayed, CauseLongLease:
		if c == CauseFailing && f.Lane.Next.Failure.Silent && (f.Group.MaxAttempts != 0 || f.Lane.Next.Attempts <= 1) {
			break // all packets of a dead worker look alike, and only the one at fault becomes a dead letter: suggest no cancel
		}
		packet, flags := fmt.Sprint(shell.Quote(f.Repo), " ", f.Lane.Next.Seq), "--sequence --group "+shell.Quote(f.Group.Name)
		if s.Remedy = "cancel " + packet + " " + flags; strings.HasPrefix(f.Repo, "-") {
			s.Remedy = "cancel " + flags + " -- " + packet
		}
	}
	return s, c
}

// outageStatus replaces a lane's own status, because neither the packet nor the repository is at fault.
func (f *Facts) outageStatus(s Status) Status {
	s.Text, s.Remedy = "the service that the workers call is failing. Packets are retried, and lose no attempt", f.workersCommand()
	if f.Limit.Failing {
		s.Reason, s.UntilMs, s.Remedy = Held, f.Limit.UntilMs, strings.TrimSpace(formatCommand("group resume", f.Group.Name, ""))
		s.Text = "the service that the workers call is failing, so the whole group is on hold. It gets one trial packet at a time, and no packet loses an attempt"
	}
	s.Text = oneLine(s.Text + ". " + formatFailure(&f.Lane.Next.Failure))
	return s
}
