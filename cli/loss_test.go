package cli

import (
	"strings"
	"testing"
)

// runLines runs commands that must succeed.
func runLines(t *testing.T, lines ...string) {
	t.Helper()
	for _, words := range lines {
		line(t, "x", words).says(t, exitOK)
	}
}

func TestSeekCountsWhatItSkipsAndNeedsAYes(t *testing.T) {
	startNode(t)
	runLines(t, "group create g", "send --repo a", "send --repo b", "group seek g --to -1h")
	line(t, "", "group seek g --to now").says(t, exitUsage, "would drop 2 unprocessed packets", "--yes")
	line(t, "", "group purge g").says(t, exitOK, "has not settled 2 packets")
	line(t, "", "group seek g --to now --yes").says(t, exitOK, "will drop 2 unprocessed packets")
	line(t, "", "group purge g").says(t, exitOK, "has not settled 0 packets")
	line(t, "", "group seek g --to -1h --yes").says(t, exitUsage, "keeps no settled packets", "Nothing was changed")
}

func TestApplyKeepsWhatItsFileOmits(t *testing.T) {
	startNode(t)
	runLines(t, "namespace set default --keep 2d --max-groups 9", "limit create p --budget 5/m",
		"group create g --order-policy block --max-attempts 2 --fair-by owner --tenant-weight a=2 --tenant-budget a=7/h --limit p",
		"send --repo a/r", "group seek g --to now --yes")
	const file = "namespaces: {default: {shared_limits: {p: {max_in_flight: 3}}, groups: {g: {lease: 1m, tenant_weight: {b: 3}}}}}"
	line(t, file, "apply -f -").says(t, exitOK, "2 updated, 1 unchanged")
	line(t, file, "apply -f -").says(t, exitOK, "nothing to change")
	line(t, "", "group show g --output json").says(t, exitOK, `"order_policy":"block"`, `"max_attempts":2`, `"a":2`, `"b":3`, `"a":"7/h"`, `"limit":"p"`)
	line(t, "", "limit show p").says(t, exitOK, "5/m")

	const lower = "namespaces: {first: {}, default: {keep: 0s}}"
	line(t, lower, "apply -f - --dry-run").says(t, exitOK, "needs --yes, to delete 1 stored packet")
	line(t, lower, "apply -f -").says(t, exitUsage, "would delete 1 stored packet (namespace default)", "--yes")
	line(t, "", "namespace set default --keep 0s").says(t, exitUsage, "would delete 1 stored packet", "--yes")
	line(t, lower, "apply -f - --yes").says(t, exitOK, "will delete 1 stored packet", "1 created, 1 updated")
}

func TestClearingFairByCountsTheTenants(t *testing.T) {
	startNode(t)
	runLines(t, "group create g --fair-by owner --tenant-weight a=2 --tenant-budget a=7/h --tenant-budget b=9/h", "tenant pause c --group g", "group set g --tenant-budget b=")
	line(t, "", "group set g --fair-by=").says(t, exitUsage, "would delete 2 tenant settings, release 1 paused tenant", "--yes")
	line(t, "", "group set g --fair-by meta:customer").says(t, exitUsage, "would release 1 paused tenant")
	line(t, "", "group show g").says(t, exitOK, "7/h")
	r := line(t, "", "group set g --fair-by= --yes")
	if r.says(t, exitOK, "will delete 2 tenant settings"); strings.Contains(r.out, "7/h") {
		t.Errorf("the budget is left: %+v", r)
	}
}

func TestDeletionsShowTheirCounts(t *testing.T) {
	startNode(t)
	const in = " --namespace shop"
	runLines(t, "namespace create shop", "group create g --stateful"+in, "send --repo a"+in, "send --repo b"+in, "send --repo a --in 1h"+in, "state set a --group g"+in)
	line(t, "", "namespace delete shop").says(t, exitUsage, "would delete 2 stored packets, delete 1 state, delete 1 timer", "--yes")
	line(t, "", "group delete g"+in).says(t, exitUsage, "would drop 2 unprocessed packets, delete 1 state", "--yes")
	line(t, "", "group delete g --yes"+in).says(t, exitOK, "will drop 2 unprocessed packets", "deleted: g")
}
