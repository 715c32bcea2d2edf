package cli

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit/fakenode"
)

// call prints the result unchanged to standard output. A dead letter or a missing result is exit
// code 1.
func TestCall(t *testing.T) {
	e := startNode(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c := dialed(t, e.Addresses.GRPC)
	ended := make(chan error, 1)
	go func() {
		ended <- c.Work(ctx, "ci", func(_ context.Context, d *client.Delivery) error {
			if string(d.Content) == "die" {
				return client.Dead(errors.New("as told"))
			}
			d.SetResult([]byte("re: " + string(d.Content)))
			return nil
		}, client.WithMaxPackets(2), client.WithRepos("*"))
	}()
	r := cli(t, "question", "call", "--repo", "acme/api", "--group", "ci", "--id", "q1")
	if r.code != exitOK || r.out != "re: question" {
		t.Fatalf("call: %+v", r)
	}
	if r := cli(t, "question", "call", "--repo", "acme/api", "--group", "ci", "--id", "q1"); r.code != exitOK || r.out != "re: question" {
		t.Errorf("the same call: %+v", r)
	}
	if r := cli(t, "another question", "call", "--repo", "acme/api", "--group", "ci", "--id", "q1"); r.code != exitFailure || r.out != "" || !strings.Contains(r.err, "id_conflict") {
		t.Errorf("another question under the same id: %+v", r)
	}
	for _, packet := range []string{"q1", "1"} {
		if r := cli(t, "", "result", "acme/api", packet, "--group", "ci"); r.code != exitOK || r.out != "re: question" {
			t.Errorf("result %s: %+v", packet, r)
		}
	}
	if r := cli(t, "die", "call", "--repo", "acme/api", "--group", "ci"); r.code != exitFailure || r.out != "" || !strings.Contains(r.err, "rejected: as told") {
		t.Errorf("a dead letter: %+v", r)
	}
	if err := <-ended; err != nil {
		t.Fatalf("work: %v", err)
	}
	if r := cli(t, "", "result", "acme/api", "2", "--group", "ci", "--output", "json"); r.code != exitFailure || !strings.Contains(r.out, `"reason": "rejected"`) && !strings.Contains(r.out, `"reason":"rejected"`) {
		t.Errorf("result of a dead letter: %+v", r)
	}
	if r := cli(t, "slow", "call", "--repo", "acme/api", "--group", "ci", "--wait", "50ms"); r.code == exitOK || r.out != "" {
		t.Errorf("nobody works: %+v", r)
	}
	if r := cli(t, "", "result", "acme/api", "1", "--group", "ci", "--by-id"); r.code != exitFailure {
		t.Errorf("no such id: %+v", r)
	}
	for _, args := range [][]string{
		{"call", "--repo", "a"},
		{"call", "--group", "g"},
		{"call", "--repo", "a", "--group", "g", "x", "y"},
		{"result", "a", "1"},
		{"result", "a", "--group", "g"},
		{"group", "set", "ci", "--kind-result-ttl", "a=soon"},
	} {
		if r := cli(t, "", args...); r.code != exitUsage {
			t.Errorf("%v: %+v", args, r)
		}
	}
	r = cli(t, "", "group", "set", "ci", "--result-ttl", "2h", "--kind-result-ttl", "review=48h")
	if r.code != exitOK || !strings.Contains(r.out, "2h0m0s") || !strings.Contains(r.out, "48h0m0s") {
		t.Errorf("group set: %+v", r)
	}
	if r := cli(t, "", "group", "set", "ci", "--kind-result-ttl", "review=0s"); r.code != exitOK || strings.Contains(r.out, "review") {
		t.Errorf("group set, taken back: %+v", r)
	}
	if r := cli(t, "", "group", "set", "ci", "--result-ttl", "1ms"); r.code == exitOK || !strings.Contains(r.err, "result_ttl") {
		t.Errorf("too short: %+v", r)
	}
}

// With --keep-output, a command's output is the result of a call. Without it, the call reports that
// there is no result.
func TestCallOfCommand(t *testing.T) {
	startNode(t)
	call := func(id string, flags ...string) commandResult {
		t.Helper()
		ended := make(chan commandResult, 1)
		go func() {
			ended <- cli(t, "", append([]string{"work", "--group", "ci", "--repos", "*", "--max", "1"}, append(flags, "--", "/bin/sh", "-c", "echo reviewed: $(cat)")...)...)
		}()
		r := cli(t, "question", "call", "--repo", "acme/api", "--group", "ci", "--id", id)
		if w := <-ended; w.code != exitOK {
			t.Errorf("work: %+v", w)
		}
		return r
	}
	if r := call("kept", "--keep-output"); r.code != exitOK || r.out != "reviewed: question\n" || r.err != "" {
		t.Errorf("with its output kept: %+v", r)
	}
	if r := call("not kept"); r.code != exitOK || r.out != "" || !strings.Contains(r.err, "there is no result") || !strings.Contains(r.err, "--keep-output") {
		t.Errorf("without: %+v", r)
	}
	cli(t, "", "work", "--group", "ci", "--keep-output", "--forward", "http://127.0.0.1:1").says(t, exitUsage, "requires a command")
}

func TestCallSendsItsFile(t *testing.T) {
	n := fakenode.Start(t)
	n.Script(0, `Call result{state:"done" result:"answer"}`)
	r := cli(t, "not this", "call", "--repo", "r", "--group", "g", "--addr", n.Addr, file(t, "question", "abc"))
	if r.code != exitOK || r.out != "answer" || !strings.Contains(strings.Join(n.Requests(), "\n"), `"content":"YWJj"`) {
		t.Errorf("%+v after %q", r, n.Requests())
	}
}

func TestFailedCallsAndResultsHaveTheirExitCodes(t *testing.T) {
	n := fakenode.Start(t)
	n.Script(0, "Call !NOT_FOUND no such group", "GetResult !UNAVAILABLE away")
	cli(t, "x", "call", "--repo", "r", "--group", "g", "--addr", n.Addr).says(t, exitFailure, "no such group")
	cli(t, "", "result", "r", "1", "--group", "g", "--addr", n.Addr).says(t, exitUnreachable, "away")
	cli(t, "", "result", "r", "18446744073709551616", "--sequence", "--group", "g", "--addr", n.Addr).says(t, exitUsage, "want a whole number")
}

func TestPacketThatAGroupNeverHadIsNotDone(t *testing.T) {
	startNode(t)
	mustRun(t, "work", "send", "--repo", "acme/api", "--id", "old")
	mustRun(t, "", "group", "create", "late", "--start", "latest")
	for _, line := range []string{"call --repo acme/api --id old", "call --repo acme/api --id old --follow", "result acme/api old --follow"} {
		r := cli(t, "work", strings.Fields(line+" --group late")...)
		if r.code != exitFailure || !strings.Contains(r.err, "no worker of the group has had this packet") {
			t.Errorf("%s: %+v", line, r)
		}
	}
}

func TestMistypedRepositoryIsReported(t *testing.T) {
	startNode(t)
	line(t, "", "group create g").says(t, exitOK)
	line(t, "x", "send --repo acme/api --id job").says(t, exitOK)
	line(t, "", "repo acme/apj").says(t, exitFailure, "nothing was ever accepted for this repository", "compare the name")
	for _, packet := range []string{"1", "1 --sequence", "job", "job --by-id", "job --follow"} {
		line(t, "", "result --group g acme/apj "+packet).says(t, exitFailure, `The repository "acme/apj" does not exist`)
	}
	if r := line(t, "", "result --group g acme/api other"); r.code != exitFailure || strings.Contains(r.err, "does not exist") {
		t.Errorf("an unknown packet of a known repository: %+v", r)
	}
}
