package cli

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/waystation/waystation/internal/testkit/fakenode"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// numbers are the first column of what tail prints.
func numbers(out string) string {
	var list []string
	for line := range strings.Lines(out) {
		number, _, _ := strings.Cut(line, "\t")
		list = append(list, number)
	}
	return strings.Join(list, " ")
}

// tail shows the last stored packets, however many newer ones were settled and deleted.
func TestTailOverGaps(t *testing.T) {
	startNode(t)
	send := func(content string, flags ...string) {
		t.Helper()
		mustRun(t, content, append([]string{"send", "--repo", "acme/api"}, flags...)...)
	}
	work := func() {
		t.Helper()
		mustRun(t, "", "work", "--group", "ci", "--repos", "*", "--max", "20", "--", "true")
	}
	for i := range 3 {
		send(fmt.Sprint("waits ", i), "--priority", "low", "--deliver-after", "1h")
	}
	for i := range 20 {
		send(fmt.Sprint("done ", i))
	}
	work()
	for _, x := range []struct {
		lines, want string
	}{{"10", "1 2 3"}, {"2", "2 3"}, {"1", "3"}, {"0", ""}} {
		if r := cli(t, "", "tail", "acme/api", "-n", x.lines); r.code != exitOK || numbers(r.out) != x.want {
			t.Errorf("-n %s: want %q: %+v", x.lines, x.want, r)
		}
	}
	send("new", "--deliver-after", "1h")
	if r := cli(t, "", "tail", "acme/api", "-n", "3"); numbers(r.out) != "2 3 24" {
		t.Errorf("on both sides of the gap: %+v", r)
	}
	for range 20 {
		mustRun(t, "x", "send", "--repo", "acme/web")
	}
	work()
	if r := cli(t, "", "tail", "acme/web"); r.code != exitOK || r.out != "" || !strings.Contains(r.err, "number 20") {
		t.Errorf("nothing is kept: %+v", r)
	}
}

// tail -f reports the packets that a fast worker settles between two polls.
func TestTailSaysWhatItMisses(t *testing.T) {
	stored := func(head uint64, numbers ...uint64) *waystationv1.ReadPacketsResponse {
		r := &waystationv1.ReadPacketsResponse{Head: head}
		for _, n := range numbers {
			r.Packets = append(r.Packets, &waystationv1.StoredPacket{Sequence: n})
		}
		return r
	}
	for _, x := range []struct {
		page *waystationv1.ReadPacketsResponse
		want string
	}{
		{stored(4), ""},
		{stored(7, 5, 6, 7), ""},
		{stored(16), "starting at number 5, 12 new packets"},
		{stored(10, 6, 9), "starting at number 5, 3 new packets"},
		{stored(1<<40+1, 1<<40+1), ""},
	} {
		var notes strings.Builder
		if (&tailer{stderr: &notes}).reportMissed(5, x.page); (notes.Len() > 0) != (x.want != "") || !strings.Contains(notes.String(), x.want) {
			t.Errorf("%v: %q, want %q", x.page, notes.String(), x.want)
		}
	}
}

// tail -f continues on another node when its node stops, even if only that node was named.
func TestTailFollowsOverRestart(t *testing.T) {
	addrs, stop := startThreeNodes(t)
	mustRun(t, "", "status", "--copies", "3", "--wait", "50s", "--addr", addrs[0])
	mustRun(t, "first", "send", "--repo", "acme/api", "--addr", addrs[0])
	following := startCommand(t, "tail", "-f", "acme/api", "--addr", addrs[0])
	following.await(t, "first")
	stop["one"]()
	mustRun(t, "second", "send", "--repo", "acme/api", "--addr", addrs[1])
	following.await(t, "second")
	if r := following.stop(); r.code != exitOK || numbers(r.out) != "1 2" || !strings.Contains(r.err, "retrying until a node answers") {
		t.Errorf("%+v", r)
	}
}

func TestOnlyAFollowerEndsWellWhenInterrupted(t *testing.T) {
	for flag, code := range map[string]int{"--follow": exitOK, "--follow=false": exitFailure} {
		ctx, cancel := context.WithCancel(t.Context())
		n := fakenode.Start(t)
		n.ServeStream("ReadPackets", func(stream grpc.ServerStream) error {
			cancel()
			<-stream.Context().Done()
			return stream.Context().Err()
		})
		cliTo(ctx, io.Discard, "tail", "r", flag, "--addr", n.Addr).says(t, code)
		cancel()
	}
}

// Without --follow, tail does not wait for a node that stops between two pages.
func TestTailFailsWhenItsNodeStops(t *testing.T) {
	n := fakenode.Start(t)
	n.Script(0, "ReadPackets head:1 packets{sequence:1}", "ReadPackets !UNAVAILABLE away")
	r := cli(t, "", "tail", "r", "--from", "1", "--addr", n.Addr)
	if r.code != exitUnreachable || numbers(r.out) != "1" || r.err != "waystation: could not reach "+n.Addr+": away\n" {
		t.Errorf("%+v", r)
	}
}
