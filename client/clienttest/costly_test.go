package clienttest_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/clienttest"
	"github.com/waystation/waystation/internal/testkit"
)

// working starts a worker for the group "g", and returns the client. The worker runs until the test ends.
func working(t *testing.T, settings client.GroupSettings, h client.Handler) *client.Client {
	c := clienttest.New(t).Client(t)
	testkit.Must(c.CreateGroup(t.Context(), "g", settings))
	go c.Work(t.Context(), "g", h)
	return c
}

func TestTheSameQuestionIsAnsweredFromTheStoredResult(t *testing.T) {
	var runs atomic.Int32
	c := working(t, client.GroupSettings{}, func(_ context.Context, d *client.Delivery) error {
		d.SetResult(fmt.Append(nil, d.BaseRepoID(), runs.Add(1)))
		return nil
	})
	for _, x := range [][2]string{{"a", "r1"}, {"b", "r2"}, {"a", "r1"}} {
		result, err := c.Call(t.Context(), &client.Packet{RepoID: "r", Content: []byte(x[0]), Unordered: true, IDByContent: true}, "g")
		testkit.NoError(t, err)
		testkit.Equal(t, "answer", string(result.Value), x[1])
	}
}

func TestFollowerStartsOverWithEachAttempt(t *testing.T) {
	seen := make(chan struct{})
	large := bytes.Repeat([]byte("0123456789abcdef"), 1<<17)
	c := working(t, client.GroupSettings{}, func(_ context.Context, d *client.Delivery) error {
		if d.Attempt == 1 {
			fmt.Fprint(d.Output(), "x")
			<-seen
			return errors.New("failed")
		}
		d.Output().Write(large)
		return nil
	})
	var marks []string
	var output []byte
	for e, err := range c.FollowCall(t.Context(), &client.Packet{RepoID: "r", Unordered: true}, "g") {
		testkit.NoError(t, err)
		switch output = append(output, e.Data...); {
		case e.Start:
			marks, output = append(marks, fmt.Sprint(e.Attempt)), nil
		case e.Truncated:
			marks = append(marks, "truncated")
		case e.Outcome != nil:
			marks = append(marks, string(e.Outcome.State))
		case e.Attempt == 1:
			close(seen)
		}
	}
	testkit.Prints(t, "marks, and whether the output is the first MiB", "[1 2 truncated done] true", marks, bytes.Equal(output, large[:1<<20]))
}

func TestSuccessorStopsTheHandlerAndEndsTheCall(t *testing.T) {
	started, cause := make(chan struct{}), make(chan error, 1)
	c := working(t, client.GroupSettings{NewestBy: new("repo"), StopSuperseded: new(true)}, func(ctx context.Context, d *client.Delivery) error {
		if d.Sequence == 1 {
			close(started)
			<-ctx.Done()
			cause <- context.Cause(ctx)
		}
		return ctx.Err()
	})
	go func() {
		<-started
		c.Publish(t.Context(), &client.Packet{RepoID: "r"})
	}()
	_, err := c.Call(t.Context(), &client.Packet{RepoID: "r"}, "g")
	if e, ok := errors.AsType[*client.SupersededError](err); !ok || e.SupersededBy != 2 {
		t.Fatalf("call: %v", err)
	}
	testkit.IsError(t, "the handler's cause", <-cause, client.ErrLeaseRevoked)
}

func TestCancelInOneGroupLeavesTheOthers(t *testing.T) {
	c, ctx := clienttest.New(t).Client(t), t.Context()
	for _, group := range []string{"g", "h"} {
		testkit.Must(c.CreateGroup(ctx, group, client.GroupSettings{}))
	}
	r := testkit.Must(c.Publish(ctx, &client.Packet{RepoID: "r", Unordered: true}))
	x := testkit.Must(c.CancelIDInGroup(ctx, "r", r.PacketID, "g"))
	testkit.Equal(t, "cancellation", x, &client.Cancellation{Sequence: 1, Cancelled: true, Groups: []string{"g"}, UnorderedRepoID: r.RepoID})
	testkit.Prints(t, "states", "cancelled pending", testkit.Must(c.Result(ctx, r.RepoID, 1, "g")).State, testkit.Must(c.Result(ctx, r.RepoID, 1, "h")).State)
}
