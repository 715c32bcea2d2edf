package cli

import (
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

func TestStateCommands(t *testing.T) {
	startNode(t)
	line(t, "", "group create g --stateful --state-ttl 90d --max-depth unlimited").says(t, exitOK)
	wantOutput(t, "group show g", exitOK, `stateful +yes\nstate ttl +90d\nmax depth +unlimited\n`)
	line(t, "from input", "state set a --group g").says(t, exitOK, "10 bytes")
	line(t, "", "state set b --group g --text x").says(t, exitOK)
	testkit.Equal(t, "state", line(t, "", "state get a --group g").out, "from input")
	cursor := wantOutput(t, "state list --group g --limit 1", exitOK, `(?s)\na +10 .*(--cursor=\S+)`)[1]
	wantOutput(t, "state list --group g "+cursor, exitOK, `CHANGED\nb +1 [^\n]*\n$`)
	line(t, "", "namespace show default").says(t, exitOK, "of states, checkpoints, timers and waiting sends")

	line(t, "", "state delete a --group g --erase").says(t, exitOK, "deleted the state of a", "erased from the disks of all nodes")
	line(t, "", "state delete a --group g").says(t, exitOK, "a has no state")
	line(t, "", "state get a --group g").says(t, exitFailure, "has no state")
	line(t, "", "state get a").says(t, exitUsage, "--group")
	line(t, "", "state delete a --group g --wait 1s").says(t, exitUsage, "add --erase")
	line(t, strings.Repeat("x", 300_000), "state set a --group g").says(t, exitUsage, "at most 262144 bytes")

	line(t, "", "group seek g --to now").says(t, exitUsage, "--state keep", "--state reset")
	line(t, "", "group seek g --to now --state keep --yes").says(t, exitOK)
	line(t, "", "state get b --group g").says(t, exitOK, "x")
	line(t, "", "group seek g --to now --state reset --repeat-effects").says(t, exitUsage, "would delete 1 state", "repeat the sends", "--yes")
	line(t, "", "group seek g --to now --state reset --yes").says(t, exitOK)
	line(t, "", "state list --group g").says(t, exitOK, "found no states")
}

func TestApplyKnowsUnlimitedDepth(t *testing.T) {
	startNode(t)
	plan := file(t, "plan.yaml", "namespaces: {default: {groups: {g: {stateful: true, state_ttl: 1d, max_depth: unlimited}}}}")
	cli(t, "", "apply", "-f", plan).says(t, exitOK, "unlimited")
	wantOutput(t, "group show g", exitOK, `stateful +yes\nstate ttl +\w+\nmax depth +unlimited\n`)
}

func TestTimerCommands(t *testing.T) {
	startNode(t)
	line(t, "", "group create g").says(t, exitOK)
	testkit.Equal(t, "receipt", line(t, "x", "send --repo r --in 30d --timer payment --kind timeout").out, "r timer\n")
	line(t, "x", "send --repo r --in 1h --timer payment --id p").says(t, exitFailure, "leave out the id")
	line(t, "x", "send --repo once --in 1h --id p").says(t, exitOK, "once timer p")
	line(t, "", "result once p --group g").says(t, exitFailure, `the timer "~id:p"`, "until it fires")
	line(t, "", "timer cancel once ~id:p").says(t, exitOK)
	line(t, "x", "send --repo once --in 1h --id p").says(t, exitOK, "was cancelled, and a resend does not bring it back")
	wantOutput(t, "timer list r", exitOK, `\nr +payment +\S.* timeout +\d+\n`)
	line(t, "", "timer cancel r payment").says(t, exitOK, "cancelled timer payment of r")
	line(t, "", "timer cancel r payment").says(t, exitFailure, "no such timer")
	line(t, "", "timer cancel r payment --erase --wait 1h").says(t, exitOK, "erased from the disks")
	line(t, "", "timer list").says(t, exitOK, "found no timers")
	line(t, "due", "send --repo r --at 2020-01-01T00:00:00Z").says(t, exitOK, "r timer")
	line(t, "", "work --group g --max 1 -- cat").says(t, exitOK, "due")
	for flags, want := range map[string]string{
		"--timer t": "add --in or --at", "--in 1h --at 2030-01-01T00:00:00Z": "not both", "--in 0s": "above 0", "--at 1h": "use --in",
		"--at 0": "with its zone", "--at 1900000000": "with its zone", "--at 2030-01-01T00:00:00": "with its zone", "--at 1970-01-22T23:46:40Z": "after 1970",
		"--in 1h --deliver-after 1h": "cannot have --deliver-after", "--in 1h --timer t a b": "each would replace",
	} {
		line(t, "x", "send --repo r "+flags).says(t, exitUsage, want)
	}
	line(t, "", "work --group g --delay 1h").says(t, exitUsage, "send --deliver-after", "send --in")
}
