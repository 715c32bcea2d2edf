package mirror

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakenode"
)

// connectTo returns a connection to the node that answers first.
func connectTo(t *testing.T, addrs ...string) *command.Conn {
	t.Helper()
	n := command.NewConn(func(context.Context) ([]string, error) { return addrs, nil })
	t.Cleanup(n.Close)
	return n
}

// invoked returns an Invocation that uses the given connection.
func invoked(n *command.Conn, notes io.Writer) *command.Invocation {
	cmd := command.NewInvocation(&command.Command{Name: "test"}, command.Streams{Err: notes}, nil)
	cmd.Node = n
	return cmd
}

func TestMirrorFailsOnRefusalsWithoutMetrics(t *testing.T) {
	for _, byItself := range []bool{false, true} {
		if err := refusalError(byItself, "g", Stats{Refused: 1}); (err != nil) != byItself {
			t.Errorf("ended by itself: %t: %v", byItself, err)
		}
	}
}

// A mirror never gives a packet up: its group blocks, and its client retries for ever.
func TestMirrorGroupSettings(t *testing.T) {
	const want = `CreateGroup {"name":"m","settings":{"max_attempts":1000,"backoff_base":"0.100s","backoff_max":"10s","max_batch":1024,"order_policy":"block"}}`
	n := fakenode.Start(t)
	for fail := range 3 {
		n.Script(fail)
		var notes strings.Builder
		err := ensureMirrorGroup(t.Context(), invoked(connectTo(t, n.Addr), &notes), "m")
		if (err == nil) != (fail == 0) || (notes.Len() > 0) != (fail == 0) || fail == 0 && !strings.Contains(notes.String(), "group m is new") || fail != 1 && n.Requests()[1] != want {
			t.Errorf("call %d fails: %v after %q", fail, err, n.Requests())
		}
	}
}

func TestProgressPrintsChangesOnly(t *testing.T) {
	c, set := fakenode.WithMetrics(t)
	var notes strings.Builder
	p := &progress{source: c, target: c, group: `g"`, stderr: &notes, stats: func() Stats { return Stats{Forwarded: 4} }}
	for metrics, want := range map[string]string{
		fakenode.MetricDepth: "4 forwarded, 6 wait\n", "": "is unknown", fakenode.MetricDelayed: time.Unix(9e9, 0).Format(time.DateTime),
	} {
		notes.Reset()
		set("a", metrics)
		p.report(t.Context())
		if p.report(t.Context()); strings.Count(notes.String(), want) != 1 {
			t.Errorf("%q, want %q once", notes.String(), want)
		}
	}
	p.target, _ = fakenode.WithMetrics(t)
	testkit.NoError(t, p.target.Close())
	set("a", fakenode.MetricDepth)
	p.report(t.Context())
	testkit.Equal(t, notes.String(), strings.HasSuffix(notes.String(), "6 wait; the target does not answer, retrying\n"), true)
}

func TestProgressSaysWhyTheTargetRefusesTheMirror(t *testing.T) {
	source, set := fakenode.WithMetrics(t)
	set("a", fakenode.MetricDepth)
	n := fakenode.Start(t)
	n.Script(0, "DescribeCluster !UNAUTHENTICATED the key was revoked")
	target := testkit.Must(client.Dial(t.Context(), n.Addr))
	defer target.Close()
	var notes strings.Builder
	p := &progress{source: source, target: target, group: `g"`, stderr: &notes, stats: func() Stats { return Stats{} }}
	p.report(t.Context())
	testkit.Equal(t, notes.String(), strings.Contains(notes.String(), "the key was revoked"), true)
}
