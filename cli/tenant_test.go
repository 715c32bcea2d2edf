package cli

import (
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestHoldOfTheUnnamedTenantCanBeEnded(t *testing.T) {
	node := connectTo(t, startNode(t).Addresses.GRPC)
	mustRun(t, "", "group", "create", "g", "--fair-by", "meta:customer")
	mustRun(t, "x", "send", "--repo", "first")
	pull := &waystationv1.PullRequest{Group: "g", Max: 1, WaitMs: 30_000}
	d := testkit.Must(node.Pull(t.Context(), pull)).GetDeliveries()[0]
	testkit.Equal(t, "tenant", d.GetTenant(), "(none)") // a worker that sees no tenant holds the whole group
	testkit.Must(node.Settle(t.Context(), &waystationv1.SettleRequest{Group: "g", Settlements: []*waystationv1.Settlement{{
		RepoId: "first", Sequence: 1, LeaseToken: d.GetLeaseToken(), Outcome: waystationv1.Outcome_RETRY, HoldTenant: true, Uncharged: true, RetryAfterMs: 3_600_000,
	}}}))
	mustRun(t, "x", "send", "--repo", "second")
	wantOutput(t, "tenant list --group g", exitOK, `\(none\) .*tenant_held`)
	mustRun(t, "", "group", "create", "owners", "--fair-by", "owner")
	for line, want := range map[string]string{"pause (none) --group g": "name no tenant", "purge (none) --group g --yes": "name no tenant", "pause e\u0301 --group owners": "NFC"} {
		if r := cli(t, "", strings.Fields("tenant "+line)...); !strings.Contains(r.err, want) {
			t.Errorf("%s: %+v", line, r)
		}
	}
	wantOutput(t, "tenant resume (none) --group g", exitOK, `^resumed`)
	if len(testkit.Must(node.Pull(t.Context(), pull)).GetDeliveries()) != 1 {
		t.Error("the tenant is still held")
	}
}

func TestTenantIsShownPausedResetAndPurged(t *testing.T) {
	node := connectTo(t, startNode(t).Addresses.GRPC)
	notice := cli(t, "", "group", "create", "g", "--fair-by", "owner", "--tenant-rate-limit", "5/h", "--tenant-max-in-flight", "acme=0").err
	if !strings.Contains(notice, "acme=0 means no limit") || !strings.Contains(notice, "tenant pause") {
		t.Errorf("a limit of 0 printed %q", notice)
	}
	for _, repo := range []string{"acme/a", "acme/b", "acme/c"} {
		mustRun(t, "x", "send", "--repo", repo)
	}
	testkit.Must(node.Pull(t.Context(), &waystationv1.PullRequest{Group: "g", Max: 1, WaitMs: 30_000, LeaseMs: 3_600_000}))
	mustRun(t, "x", "send", "--repo", "beta/a")

	wantOutput(t, "tenant pause acme --group g", exitOK, `^paused: acme`)
	wantOutput(t, "tenant list --group g", exitOK, `\nacme +2 +1 +0 +tenant_paused +1 of 5/h\n`)
	wantOutput(t, "tenant show acme --group g", exitOK, `\nrate limit +1 of 5/h; the oldest use ends in \w+\nwaits because .*paused`)
	wantOutput(t, "tenant reset acme --group g", exitOK, `^reset: acme`)
	wantOutput(t, "tenant show acme --group g", exitOK, `\nrate limit +0 of 5/h\n`)

	wantOutput(t, "tenant purge acme --group g", exitOK, `3 packets unsettled\nNothing was purged`)
	wantOutput(t, "tenant purge acme --group g --yes", exitOK, `^purged: 3 packets`)
	wantOutput(t, "tenant resume acme --group g", exitOK, `^resumed: acme`)
	wantOutput(t, "tenant list --group g", exitOK, `^TENANT.*\nbeta +1 +0 +0 .*\n$`)
	wantOutput(t, "tenant show acme", exitUsage, `--group`)
}

func TestRepoAndResultSayWhenATenantsBudgetHasRoom(t *testing.T) {
	node := connectTo(t, startNode(t).Addresses.GRPC)
	mustRun(t, "", "group", "create", "g", "--fair-by", "owner", "--rate-limit", "500/m", "--tenant-budget", "1500/d")
	mustRun(t, "x", "send", "--repo", "acme/a", "--cost", "1000")
	testkit.Must(node.Pull(t.Context(), &waystationv1.PullRequest{Group: "g", Max: 1, WaitMs: 30_000, LeaseMs: 3_600_000}))
	mustRun(t, "x", "send", "--repo", "acme/b", "--cost", "1000", "--id", "job")

	awaitOut(t, func(out string) bool { return strings.Contains(out, "its budget of 1500/d") }, "repo", "acme/b")
	wantOutput(t, "repo acme/b", exitOK, `g: budget since .* until \d{4}-`)
	wantOutput(t, "result acme/b job --group g", exitFailure, `has no room for the next packet's cost of 1000; that packet can start in (1d|23h)`)
}
