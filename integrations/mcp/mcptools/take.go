package mcptools

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/protocol/setting"
	"github.com/waystation/waystation/internal/workerid"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	// defaultLeaseSeconds is much longer than a group's usual lease, because an agent cannot renew a lease while it thinks or runs tests.
	defaultLeaseSeconds = 600
	maxLeaseSeconds     = 12 * 3600
	maxIdleNames        = 256
)

type takeInput struct {
	Group        string `json:"group"`
	WaitSeconds  uint32 `json:"wait_seconds,omitempty" jsonschema:"how long to wait for work: 20 by default, at most 40"`
	LeaseSeconds uint32 `json:"lease_seconds,omitempty" jsonschema:"the longest time between your calls for this work: 600 by default, at most 43200. Raise it if one step can take longer"`
}

type takeOutput struct {
	Taken      bool          `json:"taken"`
	Handle     string        `json:"handle,omitempty"`
	Repo       string        `json:"repo,omitempty"`
	Sequence   uint64        `json:"sequence,omitempty"`
	Attempt    uint32        `json:"attempt,omitempty"`
	LeaseToken uint64        `json:"lease_token,omitempty"` // increases with each new lease of the repository
	ReportBy   string        `json:"report_by,omitempty"`
	Superseded uint64        `json:"superseded,omitempty"` // how many earlier pieces of work this one replaces
	Group      *groupSummary `json:"group,omitempty"`      // set if there was no work
	Untrusted  *untrusted    `json:"untrusted,omitempty"`
	Next       string        `json:"next"`
}

func (t *tools) take(ctx context.Context, in takeInput) (*takeOutput, error) {
	until, seconds := waitEnd(in.WaitSeconds), cmp.Or(in.LeaseSeconds, defaultLeaseSeconds)
	if seconds > maxLeaseSeconds {
		return nil, invalid("lease_seconds", "must be at most 43200")
	}
	group, err := t.existingGroup(ctx, in.Group, "", 0)
	if err != nil {
		return nil, err
	}
	d, err := t.pull(ctx, group, t.keeper.leaseFor(time.Duration(seconds)*time.Second), until)
	if err != nil {
		return nil, err
	}
	if d == nil {
		return t.noWork(ctx, group), nil
	}
	h := handle{sequence: d.GetSequence(), token: d.GetLeaseToken(), seconds: uint64(seconds), group: group, repo: d.GetPacket().GetRepoId()}
	expires := d.GetLeaseExpiresAt().AsTime()
	if d.GetRedelivered() { // renew a redelivered lease, because it may be about to expire
		if expires, err = t.renew(ctx, h); err != nil {
			return nil, &refusal{code: codeUnavailable, message: "the work could not be reserved for you"}
		}
	}
	deadline, _ := t.keeper.hold(h)
	out := t.describeWork(ctx, h, d, cmp.Or(deadline, expires))
	if err := ctx.Err(); err != nil { // the call was cancelled, so the agent will never receive the handle
		t.keeper.drop(h)
		t.settleDetached(ctx, h, &waystationv1.Settlement{Outcome: waystationv1.Outcome_RELEASE})
		return nil, err
	}
	return out, nil
}

// pull leases one packet. It returns nil if no packet becomes available before the given time.
//
// The API's Pull first returns any leases already held under the same worker name. So a name that has received a packet is never used again;
// otherwise a second agent would get the same lease. Other names are reused, so that a lease is recovered if the response was lost.
func (t *tools) pull(ctx context.Context, group string, lease time.Duration, until time.Time) (d *waystationv1.Delivery, err error) {
	name := t.workerName()
	err = t.retry(ctx, func() error {
		resp, err := t.api.Pull(ctx, &waystationv1.PullRequest{Group: group, Max: 1, WaitMs: millisUntil(until), LeaseMs: uint32(lease.Milliseconds()), Worker: name})
		if len(resp.GetDeliveries()) > 0 {
			d = resp.GetDeliveries()[0]
		}
		return err
	})
	if d == nil {
		select {
		case t.idleNames <- name:
		default:
		}
	}
	return d, err
}

// workerName returns a worker name that holds no lease, and that no concurrent call is using.
func (t *tools) workerName() string {
	select {
	case name := <-t.idleNames:
		return name
	default:
	}
	if t.keeper == nil { // a node omits its host name, because the agent runs on another machine
		return "mcp-" + strings.ToLower(rand.Text()[:16])
	}
	return "mcp-" + workerid.New()
}

func (t *tools) describeWork(ctx context.Context, h handle, d *waystationv1.Delivery, deadline time.Time) *takeOutput {
	p, u := d.GetPacket(), newUntrusted()
	u.ID, u.Kind, u.Content = p.GetPacketId(), p.GetKind(), contentPage(p, 0)
	u.Metadata, u.Replaces = fittingMetadata(p.GetMetadata()), fittingMetadata(d.GetSupersededMetadata())
	u.LastError = shortError(t.lanePacket(ctx, h.group, h.repo, h.sequence).GetLastError())
	next := readOn("content", u.Content)
	if len(u.Metadata) < len(p.GetMetadata()) {
		next += `Some metadata is left out: call look with this repo and sequence, and part "metadata". `
	}
	if d.GetAttempt() > 1 || u.LastError != "" {
		next += "This work was taken before, so check the repository for unfinished changes. "
	}
	return &takeOutput{
		Taken: true, Handle: h.String(), Repo: h.repo, Sequence: h.sequence, Attempt: d.GetAttempt(), LeaseToken: h.token,
		ReportBy: timeText(deadline), Superseded: d.GetSuperseded(), Untrusted: u, Next: next + "Do the work. " + reportWithin(deadline),
	}
}

func timeText(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// reportWithin states a deadline as a duration, because a model has no clock.
func reportWithin(deadline time.Time) string {
	return fmt.Sprintf("Call progress, finish or give_back with the handle within %d seconds.", max(time.Until(deadline).Round(time.Second)/time.Second, 0))
}

// noWork says why no work was available, so that the agent knows whether to call again.
func (t *tools) noWork(ctx context.Context, group string) *takeOutput {
	out := &takeOutput{Next: "No work is ready. Call take again to wait for more."}
	resp := optional(ctx, t.api.ListGroups, &waystationv1.ListGroupsRequest{Counts: true, Name: group})
	g := groupNamed(resp.GetGroups(), group)
	if g.GetCounts() == nil || len(resp.GetUnanswered()) > 0 {
		return out
	}
	out.Group = summarizeGroup(g)
	switch c := g.GetCounts(); {
	case out.Group.Paused:
		out.Next = "The group is paused. Call take again later, or tell your user."
	case c.GetWaiting()+c.GetInFlight()+c.GetDelayed() == 0:
		out.Next = "The group has no work left. The server cannot know whether more will be sent: call take again only if your task or your user says so."
	case c.GetInFlight()+c.GetDelayed() == 0 && c.GetDead() > 0 && setting.MayBlock(g.GetSettings().GetOrderPolicy()):
		out.Next = "No work is ready. Dead letters may block the remaining work until a person decides on them: tell your user."
	default:
		out.Next = "No work is ready: the remaining work is held by an agent, is behind such work, or is delayed or limited. Finish any work that you hold. Call take again to wait for more."
	}
	return out
}
