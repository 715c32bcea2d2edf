package combined

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
)

// longResult is large enough to be stored compressed.
var longResult = strings.Repeat("a result ", 500)

// sendResults makes the repository "r" receive two sends and two timers of the kind "build", and returns once it has them.
func (x *team) sendResults() {
	x.t.Helper()
	ctx, cancel := context.WithTimeout(x.t.Context(), time.Minute)
	defer cancel()
	result := func(text string, in time.Duration) client.Packet {
		return client.Packet{RepoID: "r", Kind: "build", Content: []byte(text), TimerIn: in}
	}
	x.run("group create arrivals --repos r")
	x.run("group create files --repos file")
	testkit.Must(x.Publish(ctx, &client.Packet{RepoID: "file"}))
	testkit.Must(x.Publish(ctx, new(result("a sender's timer", time.Millisecond))))
	testkit.NoError(x.t, x.Work(ctx, "files", func(_ context.Context, d *client.Delivery) error {
		return d.Then(result("send", 0), result(longResult, 0), result("a handler's timer", time.Millisecond))
	}, client.WithMaxPackets(1)))
	for missing := 4; missing > 0; {
		testkit.NoError(x.t, x.Work(ctx, "arrivals", func(_ context.Context, d *client.Delivery) error {
			if string(d.Content) != "first push" {
				missing--
			}
			return nil
		}, client.WithMaxPackets(1)))
	}
}

func TestSendsAndTimersAreNotSupersededAndSupersedeNothing(t *testing.T) {
	t.Parallel()
	const newest = "--repos r --newest-by kind"
	for name, groupOf := range map[string]func(source *team) *team{
		"on arrival":   nil,
		"when waiting": func(x *team) *team { x.run("group set g --newest-by kind --yes"); return x },
		"in a mirror": func(x *team) *team {
			target := newTeam(x.t, newest)
			x.mirrorTo(target)
			return target
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := newTeam(t, "--repos r")
			x.run("group create mirror --repos r --order-policy block")
			if groupOf == nil {
				x.run("group set g --newest-by kind --yes")
			}
			x.push("first push")
			x.sendResults()
			x.push("second push")
			testkit.Must(x.Publish(t.Context(), &client.Packet{RepoID: "r", Content: []byte("end")}))
			if groupOf != nil {
				x = groupOf(x)
			}
			var got []string
			for !slices.Contains(got, "end") {
				got = append(got, x.work(1, nil)...)
			}
			slices.Sort(got)
			testkit.Equal(t, "contents", got, []string{"a handler's timer", longResult, "a sender's timer", "end", "second push", "send"})
		})
	}
}

func TestStepOfALateSendLeavesTheNewestPush(t *testing.T) {
	t.Parallel()
	x := newTeam(t, "--repos r --newest-by kind --max-batch 1")
	x.sendResults()
	x.push("push")
	x.work(4, func(d *client.Delivery) error { return d.Then(client.Packet{Kind: "build", Content: []byte("step")}) })
	x.wantOutput("cancelled 1 later step in the chain of packet 2", "cancel r 2 --chain")
	testkit.Equal(t, "contents", x.work(4, nil), []string{"push", "step", "step", "step"})
}
