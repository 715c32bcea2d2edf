package diagnosis

import (
	"fmt"
	"strings"

	"github.com/waystation/waystation/actors/repository"
)

// Limit says whether a group's ready packets wait for one of its limits, or for a hold.
type Limit struct {
	Waits    bool
	Resource repository.Resource
	// UntilMs is the time at which the hold ends, or at which the limit has room again. It is 0 if unknown.
	UntilMs int64
	// Unanswered is true if the partition that manages the group's limits does not answer.
	Unanswered bool
}

// These are the largest values that a group's settings accept. A suggested command must not exceed them, because the node would refuse it.
const maxCount, maxBudget = 1_000_000, 4_000_000_000

// limitStatus returns the status of a lane that is ready but is delayed by a limit or a group hold.
func (f *Facts) limitStatus() (s Status, ok bool) {
	g, x := &f.Group, &f.Limit
	if f.GroupLimited && !x.Waits {
		x = &Limit{Waits: true, Resource: repository.ResourcePackets}
	}
	switch s.UntilMs = x.UntilMs; {
	case !x.Waits && f.WorkerLimited:
		s.Reason, s.Text = RateLimited, fmt.Sprintf("each worker is limited to %d/s, and that limit is lowered while the worker is slow or fails", g.WorkerRate)
		s.Remedy = formatCommand("group set", g.Name, fmt.Sprint("--worker-rate ", 2*g.WorkerRate))
	case !x.Waits:
		return s, false
	case x.Resource == repository.ResourceTrials:
		s = f.heldStatus()
	case x.Resource == repository.ResourceSlots:
		s.Reason, s.Text = MaxInFlight, fmt.Sprintf("the group's limit of %s in flight is reached", Plural(g.MaxInFlight, "packet", "packets"))
		s.Remedy = formatCommand("group set", g.Name, fmt.Sprint("--max-in-flight ", min(2*g.MaxInFlight, maxCount)))
	case x.Resource == repository.ResourceCost:
		per := formatPeriod(g.BudgetPeriodMs)
		s.Reason, s.Text = OverBudget, fmt.Sprintf("the group's budget of %d%s has no room for the next packet's cost", g.Budget, per)
		s.Remedy = formatCommand("group set", g.Name, fmt.Sprintf("--budget %d%s", min(2*g.Budget, maxBudget), per))
	default:
		per := formatPeriod(g.RatePeriodMs)
		s.Reason, s.Text = RateLimited, fmt.Sprintf("the group's rate limit of %d%s is used up", g.RateLimit, per)
		if per == "/s" {
			per = ""
		}
		s.Remedy = formatCommand("group set", g.Name, fmt.Sprintf("--rate-limit %d%s", min(2*g.RateLimit, maxCount), per))
	}
	if x.Unanswered {
		s.Text, s.Remedy = "the partition that manages the group's limits does not answer", "status"
	}
	return s, true
}

// isHeld reports whether the group is on hold: a worker has stopped all its deliveries until a time that is still in the future.
func (f *Facts) isHeld() bool {
	return f.Limit.Waits && f.Limit.Resource == repository.ResourceTrials && f.Limit.UntilMs > f.NowMs
}

func (f *Facts) heldStatus() Status {
	s := Status{Reason: Held, Text: "the group was on hold, and resumes gradually as its trial packets finish", Remedy: f.workersCommand()}
	if f.isHeld() {
		s.Text, s.UntilMs = "a worker has put the whole group on hold, because a service that it calls refused a request or failed. After the hold, one trial packet is delivered", f.Limit.UntilMs
		s.Remedy = strings.TrimSpace(formatCommand("group resume", f.Group.Name, ""))
	}
	return s
}

func (f *Facts) debouncedStatus() Status {
	g, next := &f.Group, &f.Lane.Next
	s := Status{
		Reason: Debounced, SinceMs: next.AcceptedMs, UntilMs: next.DebounceMs, Remedy: formatCommand("group set", g.Name, "--debounce 0s"),
		Text: fmt.Sprintf("packet %d waits until no newer one has arrived for %s", next.Seq, formatDuration(int64(g.DebounceMs))),
	}
	if g.DebounceMaxMs > 0 {
		s.Text += ", but at most " + formatDuration(int64(g.DebounceMaxMs))
	}
	return s
}

// formatPeriod formats a limit's period as a suffix, in the syntax of the command-line flags.
func formatPeriod(ms uint64) string {
	text := formatDuration(int64(max(ms, 1000)))
	if len(text) == 2 && text[0] == '1' {
		text = text[1:]
	}
	return "/" + text
}
