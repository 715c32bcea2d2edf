//go:build unix

package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// expectLine runs a command line with some input, and checks its exit code and a part of its output.
func expectLine(t *testing.T, code int, text, line string) {
	t.Helper()
	if r := cli(t, strings.Repeat("x", 10<<10), strings.Fields(line)...); r.code != code || !strings.Contains(r.out+r.err, text) {
		t.Errorf("%s: %+v; want exit code %d and %q", line, r, code, text)
	}
}

// awaitLine repeats a command line until its output contains the given text.
func awaitLine(t *testing.T, text, line string) {
	t.Helper()
	for end := time.Now().Add(time.Minute); ; <-time.After(20 * time.Millisecond) {
		r := cli(t, "", strings.Fields(line)...)
		if strings.Contains(r.out+r.err, text) {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%s: %+v; want %q", line, r, text)
		}
	}
}

func TestSendSaysThatTheFirstPacketWasWithdrawn(t *testing.T) {
	startNode(t)
	expectLine(t, exitOK, "", "group create ci")
	for cause, withdraw := range map[string]string{
		"cancelled": "cancel cancelled job-7", "erased": "erase erased job-7", "purged": "group purge ci --yes", "skipped": "group seek ci --to now --yes",
	} {
		send := "send --id job-7 --repo " + cause
		expectLine(t, exitOK, "", send+" --deliver-after 1h")
		expectLine(t, exitOK, "", withdraw)
		expectLine(t, exitOK, " (withdrawn)\nwaystation: "+cause+" #1 was "+cause+": ", send)
		expectLine(t, exitOK, `To send it as a new packet, give it another id"`, send+" --output json")
	}
	expectLine(t, exitOK, "was withdrawn from the group ci,", "send --id job-7 --repo purged")
}

func TestCallEndsWhenItsGroupLosesThePacket(t *testing.T) {
	startNode(t)
	expectLine(t, exitOK, "", "namespace create team")
	for i, c := range []struct{ line, want string }{
		{"group purge g0 --yes --namespace team", "packet 1 of r0 was purged"},
		{"group delete g1 --yes --namespace team", "was deleted"},
		{"namespace delete team --yes", "was deleted"},
	} {
		expectLine(t, exitOK, "", fmt.Sprintf("group create g%d --namespace team", i))
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			expectLine(t, exitFailure, c.want, fmt.Sprintf("call --namespace team --group g%d --repo r%d --wait 15s", i, i))
		}()
		awaitLine(t, fmt.Sprint("g", i), fmt.Sprintf("repo r%d --namespace team", i))
		expectLine(t, exitOK, "", c.line)
		<-ended
	}
}

func TestResultAfterASeekBackIsTheLatest(t *testing.T) {
	startNode(t)
	const result, work = "result r job --group ci", "work --group ci --max 1 --keep-output -- "
	expectLine(t, exitOK, "", "namespace set default --keep 1h")
	expectLine(t, exitOK, "", "group create ci --max-attempts 1")
	expectLine(t, exitOK, "", "send --repo r --id job")
	expectLine(t, exitOK, "", work+"echo OLD")
	expectLine(t, exitOK, "OLD", result)
	expectLine(t, exitOK, "", "group seek ci --to earliest")
	expectLine(t, exitFailure, "not settled yet", result)
	cli(t, "", strings.Fields(work+"false")...)
	expectLine(t, exitFailure, "dead letter", result)
	expectLine(t, exitOK, "", "dead redrive --group ci --all")
	expectLine(t, exitOK, "", work+"echo NEW")
	expectLine(t, exitOK, "NEW", result)
}

func TestUnclaimedPacketsMakeRoomUnderTheDiskLimit(t *testing.T) {
	startNode(t)
	expectLine(t, exitOK, "", "namespace set default --keep 1h --disk-bytes 100KiB --allow-untaken")
	expectLine(t, exitOK, "", "group create ci --kinds push --max-attempts 1")
	for i := range 12 { // send twice the disk limit, spread over all partitions
		expectLine(t, exitOK, "", fmt.Sprintf("send --repo kept%d --kind push --timeout 10s", i))
		expectLine(t, exitOK, "", "work --group ci --max 1 -- true")
		expectLine(t, exitOK, "", fmt.Sprintf("send --repo untaken%d --kind puhs --timeout 10s", i))
	}
	awaitLine(t, "9 packets", "namespace show")
}

func TestNamespaceShowsItsDeadLetters(t *testing.T) {
	startNode(t)
	expectLine(t, exitOK, "", "group create ci --max-attempts 1 --order-policy skip")
	expectLine(t, exitOK, "", "send --repo r")
	cli(t, "", "work", "--group", "ci", "--max", "1", "--", "false")
	expectLine(t, exitOK, "in all: 0 packets of 0 bytes, and 10.1KiB of dead letters", "namespace show")
}
