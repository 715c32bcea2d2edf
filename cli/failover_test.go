package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakenode"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/backup"
)

// The command is given only node a, and learns b's address from a. Both nodes fail once. The command must retry, and report one outage.
func TestFailoverMovesOn(t *testing.T) {
	a, b := fakenode.Start(t), fakenode.Start(t)
	a.Script(0, fmt.Sprintf(`DescribeCluster nodes{addresses{grpc:%q}} nodes{}`, b.Addr), "DiscardDeadLetters !UNAVAILABLE away", "DiscardDeadLetters discarded:7")
	b.Script(0, "DiscardDeadLetters !DEADLINE_EXCEEDED slow")
	r := cli(t, "", "dead", "discard", "--group", "g", "--repo", "r", "--sequence", "1", "--addr", a.Addr)
	testkit.Equal(t, "result", r, commandResult{out: "discarded: 7\n", err: "waystation: dead discard: could not reach " + a.Addr + ": away: retrying until a node answers\n" +
		"waystation: dead discard: the number may be too low, because it lacks what the failed call has done\n"})
	testkit.Equal(t, "calls of the second node", len(b.Requests()), 2)
}

// The leader redrives 50 dead letters, and fails before it answers.
func TestRedriveCountsWhatAFailedCallHasDone(t *testing.T) {
	for want, answers := range map[string][]string{
		"the call fails: 120":   {"RedriveDeadLetters !UNAVAILABLE away", "RedriveDeadLetters redriven:70 looked:70"},
		"a partition does: 120": {`RedriveDeadLetters redriven:30 looked:30 cursor:"1.@9000"`, "RedriveDeadLetters redriven:40 looked:40"},
		"nothing fails: 70":     {"RedriveDeadLetters redriven:70 looked:70"},
	} {
		n := fakenode.Start(t)
		n.Script(0, append(answers, "CountDeadLetters count:120 until{seconds:9}")...)
		r := cli(t, "", "dead", "redrive", "--group", "g", "--all", "--addr", n.Addr)
		testkit.Equal(t, want, r.out, "all dead letters of the group redriven"+want[strings.Index(want, ":"):]+"\n")
		for _, q := range n.Requests() {
			if strings.HasPrefix(q, "Redrive") && !strings.Contains(q, "@9000") {
				t.Errorf("%s: a call without the end time: %s", want, q)
			}
		}
	}
}

// A backup repeats a raft group's export only if the node is unreachable.
func TestExportErrors(t *testing.T) {
	n := fakenode.Start(t)
	p := backupCommand{Invocation: invoked(connectTo(t, n.Addr), io.Discard)}
	p.WithFailover(t.Context(), time.Minute)
	for answer, want := range map[string]string{"": "disk full", "!INTERNAL broken": "broken", "!UNAVAILABLE away": backup.ErrRetry.Error()} {
		n.Script(0, "ExportGroup "+answer)
		before := testkit.Must(p.Node.Connect(t.Context()))
		err := p.export(t.Context(), 3, func(*waystationv1.ExportGroupResponse) error { return errors.New("disk full") })
		if fmt.Sprint(err) != want || n.Requests()[0] != `ExportGroup {"group":3}` || (testkit.Must(p.Node.Connect(t.Context())) != before) != errors.Is(err, backup.ErrRetry) {
			t.Errorf("%q: %v after %q", answer, err, n.Requests())
		}
	}
}

// A node stops after it has answered the probe: before the connection's first call, or before the command's own.
func TestBackupStartsAlthoughItsFirstNodeStops(t *testing.T) {
	for failing := range int32(2) {
		var calls atomic.Int32
		var addrs []string
		for range 2 {
			n := fakenode.Start(t)
			n.Script(0, "ExportGroup head{partitions:1 group:1}", "ExportGroup head{partitions:1}")
			var stopped atomic.Bool
			n.ServeStream("DescribeCluster", func(s grpc.ServerStream) error {
				if calls.Add(1) == failing+1 || stopped.Load() {
					stopped.Store(true)
					return status.Error(codes.Unavailable, "connection refused")
				}
				return s.SendMsg(&waystationv1.DescribeClusterResponse{})
			})
			addrs = append(addrs, n.Addr)
		}
		cli(t, "", "backup", t.TempDir(), "--addr", strings.Join(addrs, ",")).says(t, exitOK, "1 partitions")
	}
}

// The node that is asked for the key's namespace stops after it has answered the probe.
func TestWorkerStartsAlthoughItsFirstNodeStops(t *testing.T) {
	isolate(t)
	var stopped atomic.Bool
	var addrs []string
	for range 3 {
		n := fakenode.Start(t)
		n.Deliver("r")
		n.ServeStream("DescribeCluster", func(s grpc.ServerStream) error {
			if !stopped.Swap(true) {
				return status.Error(codes.Unavailable, "connection refused")
			}
			return s.SendMsg(&waystationv1.DescribeClusterResponse{})
		})
		addrs = append(addrs, n.Addr)
	}
	key := file(t, "key", apikey.New())
	cli(t, "", "work", "--group", "g", "--repos", "*", "--max", "1", "--key-file", key, "--addr", strings.Join(addrs, ","), "--", "git", "version").says(t, exitOK, "git version")
}
