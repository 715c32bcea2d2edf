//go:build unix

package cli

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

// workScript returns the command line of a worker that runs a shell script.
func workScript(flags, script string) []string {
	return append(strings.Fields("work "+flags+" -- sh -c"), script)
}

// newFIFO creates a named pipe on which a command can block. Calling release unblocks the command.
func newFIFO(t *testing.T) (path string, release func()) {
	path = filepath.Join(t.TempDir(), "fifo")
	testkit.NoError(t, syscall.Mkfifo(path, 0o600))
	return path, func() { testkit.NoError(t, os.WriteFile(path, nil, 0o600)) }
}

func TestWorkRefusesSenselessFlags(t *testing.T) {
	for flags, want := range map[string]string{
		"--later-exit 65 -- true": "dead letter", "--later-exit 0 -- true": "1 to 255", "--later-exit 256 -- true": "1 to 255",
		"--later-exit 75 --forward http://127.0.0.1:1": "requires a command", "--hold-group -- true": "--later-exit 75",
		"--timeout -1s -- true": "negative", "--then-kind= -- true": "has no value", "--then-kind " + strings.Repeat("k", 65) + " -- true": "at most 64",
	} {
		line(t, "", "work --group g "+flags).says(t, exitUsage, want)
	}
}

func TestTimeoutIsACharge(t *testing.T) {
	startNode(t)
	line(t, "", "group create g --max-attempts 1").says(t, exitOK)
	line(t, "x", "send --repo r").says(t, exitOK)
	cli(t, "", workScript("--group g --max 1 --timeout 200ms --later-exit 75", "trap 'exit 75' TERM; sleep 600 & wait")...).says(t, exitOK, "timed out after 200ms")
	line(t, "", "dead list --group g").says(t, exitOK, "attempts", "timed out")
}

func TestLaterExitIsNoCharge(t *testing.T) {
	startNode(t)
	line(t, "", "group create g --max-attempts 1").says(t, exitOK)
	line(t, "x", "send --repo r").says(t, exitOK)
	mark := filepath.Join(t.TempDir(), "tried")
	w := startCommand(t, workScript("--group g --later-exit 75", "test -e "+mark+" || { touch "+mark+"; exit 75; }; echo attempt $WAYSTATION_ATTEMPT done")...)
	w.await(t, "attempt 1 done")
}

func TestCommandHoldsItsGroup(t *testing.T) {
	startNode(t)
	line(t, "", "group create g").says(t, exitOK)
	line(t, "x", "send --repo r").says(t, exitOK)
	w := startCommand(t, workScript("--group g --later-exit 75 --hold-group", `printf 'retry_after=3600\nwrong\n' >$WAYSTATION_REPORT; exit 75`)...)
	w.await(t, `the line "wrong" is ignored`)
	awaitOut(t, func(out string) bool { return strings.Contains(out, "held_until=") }, "group", "list")
}

// The budget is 100, and each command reports a real cost of 20. The estimate of 80 fits only after part of the earlier 90 is refunded.
func TestCommandReportsItsCost(t *testing.T) {
	startNode(t)
	line(t, "", "group create g --budget 100/h --order-policy skip").says(t, exitOK)
	for _, cost := range []string{"101", "90", "80", "70"} {
		line(t, "x", "send --repo r --cost "+cost).says(t, exitOK)
	}
	w := startCommand(t, workScript("--group g", `echo "costs $WAYSTATION_COST"; echo cost=20 >$WAYSTATION_REPORT`)...)
	w.await(t, "costs 90\ncosts 80\n")
	awaitOut(t, func(out string) bool { return strings.Contains(out, "limited_by=budget") }, "group", "list")
	line(t, "", "dead list --group g --reason budget").says(t, exitOK, "budget")
}

func TestSupersededCommandIsStopped(t *testing.T) {
	startNode(t)
	line(t, "", "group create g --newest-by meta:branch --stop-superseded").says(t, exitOK)
	line(t, "x", "send --repo r --meta branch=b --meta base=first").says(t, exitOK)
	w := startCommand(t, workScript("--group g", `trap 'echo terminated; exit 1' TERM
		echo "$WAYSTATION_ATTEMPT replaces $WAYSTATION_SUPERSEDED from $WAYSTATION_SUPERSEDED_META_BASE."; sleep 600 & test $WAYSTATION_SEQUENCE = 1 && wait; kill $!`)...)
	w.await(t, "1 replaces 0 from .")
	line(t, "x", "send --repo r --meta branch=b --meta base=second").says(t, exitOK)
	w.await(t, "terminated")
	w.await(t, "1 replaces 1 from first.")
	line(t, "", "result r 1 --group g").says(t, exitSuperseded, "superseded", "2")
	line(t, "", "result r 1 --group g --follow --output json").says(t, exitSuperseded, `"state":"superseded"`, `"superseded_by":"2"`)
}

func TestCallEndsWhenSuperseded(t *testing.T) {
	startNode(t)
	line(t, "", "group create g --newest-by repo").says(t, exitOK)
	ended := make(chan commandResult)
	go func() { ended <- line(t, "x", "call --repo r --group g --id first") }()
	awaitOut(t, func(out string) bool { return strings.Contains(out, "first") }, "tail", "r")
	line(t, "x", "send --repo r").says(t, exitOK)
	(<-ended).says(t, exitSuperseded, "superseded")
}

func TestFollowShowsEachAttemptOnce(t *testing.T) {
	startNode(t)
	line(t, "", "group create g").says(t, exitOK)
	line(t, "x", "send --repo r --id p").says(t, exitOK)
	fifo, release := newFIFO(t)
	startCommand(t, workScript("--group g --stream-output --keep-output", "echo begin $WAYSTATION_ATTEMPT; cat "+fifo+"; printf en; test $WAYSTATION_ATTEMPT = 2 && echo d")...)
	reader := startCommand(t, "result", "r", "p", "--group", "g", "--follow")
	reader.await(t, "begin 1\n")
	release()
	reader.await(t, "begin 2\n")
	reader.await(t, "attempt 2 starts over")
	release()
	reader.await(t, "begin 1\nen\nbegin 2\nend\n")
	testkit.Equal(t, "a late reader", line(t, "", "result r p --group g --follow"), commandResult{out: "begin 2\nend\n"})
	line(t, "", "result r 1 --sequence --group g --follow --output json").says(t, exitOK, `{"event":"attempt","attempt":2}`, `"text":"begin 2`, `"state":"done"`)
}

func TestSameQuestionIsAnsweredOnce(t *testing.T) {
	startNode(t)
	line(t, "", "group create g --repos ask").says(t, exitOK)
	startCommand(t, workScript("--group g --keep-output", "echo $WAYSTATION_BASE_REPO $$")...)
	first := line(t, "why?", "call --repo ask --group g --unordered --id-by-content")
	first.says(t, exitOK, "ask ")
	testkit.Equal(t, "the same", line(t, "why?", "call --repo ask --group g --unordered --id-by-content --follow"), first)
	if other := line(t, "how?", "call --repo ask --group g --unordered --id-by-content"); other.code != exitOK || other.out == first.out {
		t.Errorf("another question: %+v", other)
	}
	line(t, "x", "send --repo other --unordered --id secret").says(t, exitOK, "other~unordered-")
	line(t, "", "cancel other secret").says(t, exitOK, "packet 1 of other#secret;")
	line(t, "", "erase other secret").says(t, exitOK, "erased packet secret of other ")
	line(t, "", "send --repo ask --id a --id-by-content").says(t, exitUsage, "not both")
	line(t, "", "send --repo ask --cost 0").says(t, exitUsage, "at least 1")
}

func TestOutputBecomesTheNextPacket(t *testing.T) {
	startNode(t)
	line(t, "", "group create first --kinds !summary").says(t, exitOK)
	line(t, "", "group create second --kinds summary").says(t, exitOK)
	for _, script := range []string{"true", "head -c 1048577 /dev/zero", "echo review"} {
		line(t, script, "send --repo r --meta branch=b").says(t, exitOK)
	}
	line(t, "", "work --group first --max 3 --then-kind summary -- sh").says(t, exitOK, "#2 is a dead letter now", "more than 1048576 bytes")
	r := cli(t, "", workScript("--group second --exit-when-empty", "echo $WAYSTATION_DEPTH $WAYSTATION_META_BRANCH; cat")...)
	testkit.Equal(t, "the second step", r, commandResult{out: "1 b\nreview\n"})
	line(t, "", "work --group second --exit-when-empty --then-kind summary -- cat").says(t, exitOK, "also takes the packets of --then-kind")
}

func TestCancelInOneGroup(t *testing.T) {
	startNode(t)
	line(t, "", "group create a").says(t, exitOK)
	line(t, "", "group create b").says(t, exitOK)
	line(t, "content", "send --repo r --id p").says(t, exitOK)
	line(t, "", "cancel r p --group a").says(t, exitOK, "cancelled packet 1 of r for a\n")
	line(t, "", "result r p --group a").says(t, exitFailure, "cancelled")
	line(t, "", "work --group b --max 1 -- cat").says(t, exitOK, "content")
}

func TestResumeSaysWhatItHasEnded(t *testing.T) {
	startNode(t)
	line(t, "", "group create g --backoff-base 5m --backoff-max 5m").says(t, exitOK)
	line(t, "", "group resume g").says(t, exitOK, "neither paused nor held: g")
	line(t, "x", "send --repo r").says(t, exitOK)
	cli(t, "", workScript("--group g --max 1 --later-exit 75 --hold-group", "exit 75")...).says(t, exitOK)
	line(t, "", "group resume g").says(t, exitOK, "resumed: g", "The hold has ended")
}
