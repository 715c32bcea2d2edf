package diagnosis

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/shell"
)

// Limit says whether a group's ready packets wait for one of its limits, or for a hold.
type Limit struct {
	Waits    bool
	Resource repository.Resource
	// OfTenant is true if the limit is that of the lane's tenant.
	OfTenant bool
	// UntilMs is the time at which the hold ends, at which a tenant's limit has room again, or by which a part of a group's
	// limit frees. It is 0 if unknown.
	UntilMs int64
	// Cost is that of the first packet that waits for the limit. It is 0 if unknown.
	Cost uint64
	// Releases is true if a part of the limit is free, but is not released yet.
	Releases bool
	// Unanswered is true if the partition that manages the group's limits does not answer.
	Unanswered bool
	// Paused is true if an operator has paused the tenant. As in a hold, Resource is ResourceTrials.
	Paused bool
	// Failing is true if no packet has been finished since the hold began. Waits may be false.
	Failing bool
}

// Name returns the value of GroupCounts.limited_by.
func (x *Limit) Name() string {
	switch {
	case !x.Waits:
		return ""
	case x.Paused:
		return string(TenantPaused)
	case x.OfTenant:
		return "tenant_" + x.Resource.String()
	}
	return x.Resource.String()
}

// Window returns the limit that has no room. It is zero for a hold or a pause.
func (x *Limit) Window(g *repository.GroupConfig, tenant string) repository.Limit {
	if x.OfTenant {
		return g.LimitsOf(tenant)[x.Resource]
	}
	return g.AllLimits()[x.Resource]
}

// OfLimit returns the status of a lane that only f.Limit or its group's pause delays. It needs NowMs, Repo, Group and Lane.Tenant. ok is false if nothing does.
func OfLimit(f *Facts) (s Status, ok bool) {
	if f.Group.Paused {
		return f.pausedStatus("its packets"), true
	}
	s, ok = f.limitStatus()
	s.Text = oneLine(s.Text)
	return s, ok
}

// limitStatus returns the status of a lane that is ready but is delayed by a limit or a group hold.
func (f *Facts) limitStatus() (s Status, ok bool) {
	g, x := &f.Group, &f.Limit
	switch s.UntilMs = x.UntilMs; {
	case !x.Waits && f.WorkerLimited:
		s.Reason, s.Text = RateLimited, fmt.Sprintf("each worker is limited to %d/s, and that limit is lowered while the worker is slow or fails", g.WorkerRate)
		s.Remedy = formatCommand("group set", g.Name, fmt.Sprint("--worker-rate ", 2*g.WorkerRate))
	case !x.Waits:
		return s, false
	case x.Resource == repository.ResourceTrials:
		s = f.heldStatus()
	default:
		s = f.exhaustedStatus(x)
	}
	if x.Unanswered && x.OfTenant {
		s.Text, s.Remedy = "the use of the tenant's limits is unknown, because a partition does not answer", "status"
	} else if x.Unanswered {
		s.Text, s.Remedy = "the partition that manages the group's limits does not answer", "status"
	}
	return s, true
}

// limitOwner describes the group, tenant or shared limit to which an exhausted limit belongs.
type limitOwner struct {
	limits     repository.LimitSet
	possessive string
	command    func(flag, value string) string
}

func (f *Facts) ownerOf(x *Limit) limitOwner {
	g := &f.Group
	setGroup := func(flag, value string) string { return formatCommand("group set", g.Name, "--"+flag+" "+value) }
	switch tenant := g.TenantOf(f.Repo, f.Lane.Tenant); {
	case x.OfTenant && !utf8.ValidString(tenant):
		return limitOwner{g.LimitsOf(tenant), "the repositories without a tenant share a limit, and their", func(flag, value string) string {
			return setGroup("tenant-"+flag, value)
		}}
	case x.OfTenant:
		return limitOwner{g.LimitsOf(tenant), fmt.Sprintf("tenant %q: its", tenant), func(flag, value string) string {
			return setGroup("tenant-"+flag, shell.Quote(tenant+"="+value))
		}}
	case x.Resource.IsShared() && g.Shared != nil:
		return limitOwner{g.Shared.Limits, fmt.Sprintf("shared limit %q: its", g.Shared.Name), func(flag, value string) string {
			return formatCommand("limit set", g.Shared.Name, "--"+flag+" "+value)
		}}
	}
	return limitOwner{g.OwnLimits(), "the group's", setGroup}
}

// exhaustedStatus names the limit that has no room. Its remedy doubles that limit, and keeps the limit's other windows.
func (f *Facts) exhaustedStatus(x *Limit) Status {
	o, at, kind := f.ownerOf(x), x.Resource%repository.SetResources, x.Resource.Kind()
	s, limit := Status{UntilMs: x.UntilMs}, o.limits[at]
	o.limits[at].Most = min(2*limit.Most, kind.MaxLimit())
	present, doubled := repository.FormatLimit(kind, []repository.Limit{limit}), repository.FormatLimit(kind, o.limits.Windows(kind))
	switch kind {
	case repository.ResourceSlots:
		s.Reason, s.Text = MaxInFlight, fmt.Sprintf("%s limit of %s in flight is reached", o.possessive, Plural(limit.Most, "packet", "packets"))
		s.Remedy = o.command("max-in-flight", fmt.Sprint(o.limits[at].Most))
	case repository.ResourceCost:
		s.Reason, s.Text = OverBudget, fmt.Sprintf("%s budget of %s has no room for the next packet's cost", o.possessive, present)+x.costText(f.NowMs)
		if s.Remedy = o.command("budget", doubled); !x.OfTenant {
			s.Text += "; whatever is left of it is saved for the earliest packet"
		}
	default:
		s.Reason, s.Text = RateLimited, fmt.Sprintf("%s rate limit of %s is used up", o.possessive, present)
		s.Remedy = o.command("rate-limit", strings.TrimSuffix(doubled, "/s"))
	}
	if x.Releases {
		s.Text = fmt.Sprintf("%s limit of %s has no burst left, and the rest of it is released evenly", o.possessive, present)
	}
	return s
}

// costText returns the waiting packet's cost and the time until it fits, as far as they are known.
func (x *Limit) costText(nowMs int64) (text string) {
	if x.Cost > 0 {
		text = fmt.Sprint(" of ", x.Cost)
	}
	if x.UntilMs <= nowMs {
		return text
	}
	when := "; that packet can start in "
	if !x.OfTenant { // a partition knows only when its own next charge ends, and another's may end earlier
		when = "; a part of the budget frees within "
	}
	return text + when + formatDuration(max(x.UntilMs-nowMs, 1000))
}

// isHeld reports whether the group or the tenant is on hold: a worker has stopped its deliveries until a time that is still in the future.
func (f *Facts) isHeld() bool {
	return f.Limit.Waits && f.Limit.Resource == repository.ResourceTrials && f.Limit.UntilMs > f.NowMs
}

// Tenant returns the lane's tenant as users see it.
func (f *Facts) Tenant() string { return f.Group.ShownTenant(f.Repo, f.Lane.Tenant) }

func (f *Facts) tenantStatus() Status {
	who, flags := fmt.Sprintf("tenant %q", f.Tenant()), "--group "+shell.Quote(f.Group.Name)
	s := Status{Reason: TenantHeld, UntilMs: f.Limit.UntilMs, Remedy: formatCommand("tenant show", f.Tenant(), flags)}
	if f.Tenant() == "" {
		who, s.Remedy = "the tenant of all repositories that name none", "tenant list "+flags
	}
	s.Text = who + " is on hold, because its requests fail. It gets one trial packet at a time, and the other tenants continue"
	if f.Limit.Paused {
		s.Reason, s.Text, s.Remedy = TenantPaused, who+" is paused; its packets can still expire", formatCommand("tenant resume", f.Tenant(), flags)
	}
	return s
}

// OfTenantsBackoff returns the status of a tenant whose longest wait is the back-off of the given packet. It quotes no error, because
// a caller who may see the tenant may not be allowed to read its packets.
func OfTenantsBackoff(group, tenant string, next *repository.NextPacket) Status {
	s := Status{Reason: Backoff, UntilMs: next.RetryMs, Text: "packets have failed, and wait for their next attempt"}
	if next.Failure.Blame != repository.BlamePacket {
		s.Text = "packets wait for a retry, because the service that the workers call has failed. A resume ends the wait"
		s.Remedy = formatCommand("tenant resume", tenant, "--group "+shell.Quote(group))
	}
	return s
}

func (f *Facts) heldStatus() Status {
	if f.Limit.OfTenant {
		return f.tenantStatus()
	}
	s := Status{Reason: Held, Text: "the group was on hold, and resumes gradually as its trial packets finish", Remedy: f.workersCommand()}
	if f.isHeld() || f.Limit.Failing {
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
