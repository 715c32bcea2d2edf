package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/apijson"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func tenantCommands() []command.Command {
	return []command.Command{
		{Name: "list", Args: "--group GROUP", Summary: "list a group's tenants that have packets, use a limit, or are held or paused", Run: runTenantList},
		{Name: "show", Args: "TENANT", Summary: "show what a tenant has waiting and running, its limits, and its dead letters", Run: runTenantShow},
		{Name: "pause", Args: "TENANT", Summary: "stop a tenant's deliveries; its packets are still accepted", Run: runTenantPause},
		{Name: "resume", Args: "TENANT", Summary: "end a tenant's pause, hold and free retries' waits", Run: runTenantResume},
		{Name: "purge", Args: "TENANT", Summary: "count a tenant's unsettled packets, and with --yes remove them", Run: runTenantPurge},
		{Name: "reset", Args: "TENANT", Summary: "forget what a tenant's rate limit and budget have counted", Run: runTenantReset},
	}
}

// parseTenant parses a command line that names one tenant and its group.
func parseTenant(cmd *command.Invocation) (group, tenant string, err error) {
	cmd.StringVar(&group, "group", "", "the tenant belongs to `GROUP` (required)")
	complaint := "want one tenant and --group, as in: " + cmd.Name() + " acme --group reviewers"
	if err = cmd.ParseOperands("TENANT --group GROUP [flags]", 1, complaint); err == nil && group == "" {
		err = command.Usagef("%s: %s", cmd.Name(), complaint)
	}
	return group, cmd.Arg(0), err
}

func runTenantList(ctx context.Context, cmd *command.Invocation) error {
	q := &waystationv1.ListTenantsRequest{}
	cmd.StringVar(&q.Group, "group", "", "list the tenants of `GROUP` (required)")
	cmd.Uint32Var(&q.Limit, "limit", 100, "list `N` tenants, at most 1000")
	if err := cmd.ParseOperands("--group GROUP [flags]", 0, "name the group with --group"); err != nil {
		return err
	}
	if q.GetGroup() == "" {
		return command.Usagef("tenant list: name the group with --group")
	}
	resp, err := cmd.Node.ListTenants(ctx, q)
	if err != nil {
		return err
	}
	return cmd.PrintTable(resp, func(w io.Writer) {
		fmt.Fprintf(w, "TENANT\tWAITING\tRUNNING\tDEAD\tSTATE\tLIMITS\n")
		for _, t := range resp.GetTenants() {
			var limits []string
			for _, x := range t.GetLimits() {
				limits = append(limits, useText(x))
			}
			fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%s\t%s\n", command.Printable(cmp.Or(t.GetName(), wire.UnnamedTenant)), t.GetWaiting(), t.GetRunning(), t.GetDead(),
				cmp.Or(t.GetStatus().GetReason(), "-"), cmp.Or(strings.Join(limits, ", "), "-"))
		}
		if more := int(resp.GetTotal()) - len(resp.GetTenants()); more > 0 {
			fmt.Fprintf(w, "and %d more: raise --limit\n", more)
		}
		noteCapped(w, resp.GetCapped())
	})
}

func noteCapped(w io.Writer, capped bool) {
	if capped {
		fmt.Fprintf(w, "The group is too large to read in full, so the counts may be too low.\n")
	}
}

func runTenantShow(ctx context.Context, cmd *command.Invocation) error {
	group, name, err := parseTenant(cmd)
	if err != nil {
		return err
	}
	resp, err := cmd.Node.GetTenant(ctx, &waystationv1.GetTenantRequest{Group: group, Tenant: name})
	if err != nil {
		return err
	}
	t := resp.GetTenant()
	return cmd.PrintNamed(ctx, resp, func(w io.Writer) {
		fmt.Fprintf(w, "tenant\t%s\nweight\t%d\nwaiting\t%d\nrunning\t%d\ndead letters\t%d", command.Printable(name), t.GetWeight(), t.GetWaiting(), t.GetRunning(), t.GetDead())
		if t.GetDead() > 0 {
			fmt.Fprintf(w, ", in %s", command.Printable(strings.Join(t.GetDeadRepos(), ", ")))
		}
		fmt.Fprintln(w)
		printUse(w, "", t.GetLimits())
		if s := t.GetStatus(); s != nil {
			fmt.Fprintf(w, "waits because\t%s\n", command.Printable(statusWithEnd(s)))
		}
		if f := t.GetLastFailure(); f.GetError() != "" {
			fmt.Fprintf(w, "last error\t%s #%d: %s\n", command.Printable(f.GetRepoId()), f.GetSequence(), command.Printable(f.GetError()))
		}
		noteCapped(w, resp.GetCapped())
	})
}

// useText returns a window's use, such as "7 of 10/h".
func useText(x *waystationv1.LimitUse) string {
	if x.GetPeriod() == nil {
		return fmt.Sprintf("%d of %d in flight", x.GetUsed(), x.GetLimit())
	}
	return fmt.Sprintf("%d of %s", x.GetUsed(), apijson.FormatWindows([]apijson.Window{{N: uint32(x.GetLimit()), Period: x.GetPeriod().AsDuration()}}))
}

// printUse prints a row for each window. The prefix begins each row's label.
func printUse(w io.Writer, prefix string, list []*waystationv1.LimitUse) {
	for _, x := range list {
		text := useText(x)
		if x.GetFreesAt() != nil {
			text += fmt.Sprintf("; the oldest use ends in %v", timeUntil(x.GetFreesAt().AsTime()))
		}
		fmt.Fprintf(w, "%s%s\t%s\n", prefix, strings.ReplaceAll(x.GetKind(), "_", " "), text)
	}
}

// statusWithEnd returns the text of a status, and when it ends if that is known.
func statusWithEnd(s *waystationv1.LaneStatus) string {
	if s.GetUntil() == nil || s.GetReason() == "budget" { // the text about a budget has the time
		return s.GetText()
	}
	return fmt.Sprintf("%s (for another %v)", s.GetText(), timeUntil(s.GetUntil().AsTime()))
}

func timeUntil(t time.Time) time.Duration { return max(time.Until(t).Round(time.Second), time.Second) }

func runTenantPause(ctx context.Context, cmd *command.Invocation) error {
	return changeTenant(cmd, "paused", "its running packets continue, and its other packets wait for `tenant resume`", func(group, tenant string) error {
		_, err := cmd.Node.PauseTenant(ctx, &waystationv1.PauseTenantRequest{Group: group, Tenant: tenant})
		return err
	})
}

func runTenantResume(ctx context.Context, cmd *command.Invocation) error {
	return changeTenant(cmd, "resumed", "it is neither paused nor held, and its limits still apply", func(group, tenant string) error {
		_, err := cmd.Node.ResumeTenant(ctx, &waystationv1.ResumeTenantRequest{Group: group, Tenant: tenant})
		return err
	})
}

func runTenantReset(ctx context.Context, cmd *command.Invocation) error {
	return changeTenant(cmd, "reset", "its own rate limit and budget count from 0", func(group, tenant string) error {
		_, err := cmd.Node.ResetTenant(ctx, &waystationv1.ResetTenantRequest{Group: group, Tenant: tenant})
		return err
	})
}

func changeTenant(cmd *command.Invocation, done, effect string, change func(group, tenant string) error) error {
	group, tenant, err := parseTenant(cmd)
	if err == nil {
		err = change(group, tenant)
	}
	if err != nil {
		return err
	}
	return cmd.Printf(map[string]string{done: tenant}, "%s: %s; %s\n", done, command.Printable(tenant), effect)
}

func runTenantPurge(ctx context.Context, cmd *command.Invocation) (err error) {
	q := &waystationv1.PurgeTenantRequest{}
	yes := cmd.Bool("yes", false, "remove the packets; without it they are only counted")
	cmd.StringVar(&q.Mark, "mark", "", "remove the packets of the earlier count that printed the mark `ID`, and none that arrived since (default: count now)")
	if q.Group, q.Tenant, err = parseTenant(cmd); err != nil {
		return err
	}
	if q.GetMark() != "" && !*yes {
		return command.Usagef("tenant purge: --mark removes packets: confirm with --yes")
	}
	x, err := cmd.Node.PurgeTenant(ctx, q)
	if err == nil && *yes && !x.GetPurged() {
		q.Mark = x.GetMark()
		if x, err = cmd.Node.PurgeTenant(ctx, q); err != nil {
			fmt.Fprintf(cmd.Err, "waystation: to repeat this purge, add --mark %s\n", q.GetMark())
		}
	}
	if err != nil {
		return err
	}
	packets := command.CountOf(x.GetPackets(), "packet")
	if x.GetAtLeast() {
		packets = "at least " + packets
	}
	if *yes {
		return cmd.Printf(x, "purged: %s; dead letters, and packets that arrived after the count, stay\n", packets)
	}
	return cmd.Printf(x, "tenant %s has %s unsettled\nNothing was purged. To remove them, add --yes. To spare those that arrive from now on, also add --mark %s\n",
		command.Printable(q.GetTenant()), packets, x.GetMark())
}
