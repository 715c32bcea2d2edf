package route

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// split splits the next partition, and gives its children these leaders.
func (c *stubCluster) split(lower, upper string) {
	c.change(func() { c.splits, c.leaders = c.splits+1, append(c.leaders, lower, upper) })
}

func TestChildrenWaitForTheParentsLeader(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		c.lead("b", "b", "c")
		out := c.offer(0)
		c.split("b", "b")
		c.change(func() { c.leaders[3], c.leaders[4] = "c", "c" })
		testkit.Equal(t, "behind the parent's packet", *c.offer(0).one(t).Refusal, *withLeader(refusedMoving, "c:2"))
		elapse(300 * time.Millisecond)
		out.expect(t, "given up", actors.PublishResult{Index: 10, Refusal: refusedUnknown})
		out = c.offer(0)
		c.c.offered.one(t)(actors.PublishResult{Seq: 1})
		c.b.offered.one(t)(actors.PublishResult{Seq: 1})
		elapse(5 * time.Millisecond)
		testkit.Equal(t, "receipt from the child", out.one(t).Seq, 1)
		for _, p := range []repository.PartitionID{0, 5} {
			_, err := c.r.CallLeader(t.Context(), p, "", nil, nil)
			testkit.Equal(t, "a retired or unknown partition", err, error(refusedLeaderless))
		}
	})
}

func TestRoutesListAnUnsplitPartitionTwice(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		c.split("c", "")
		message, _ := c.r.Routes()
		var resp waystationv1.PublishStreamResponse
		testkit.NoError(t, proto.Unmarshal(message, &resp))
		var got []string
		for _, p := range resp.GetRoutes().GetPartitions() {
			got = append(got, fmt.Sprintf("%d@%x", p.GetLeader(), p.GetTerm()))
		}
		testkit.Prints(t, "leaders and terms", "[3@100000001 0@0 2@1 2@1 3@1 3@1]", got)
	})
}

func TestOldCursorGoesToAnHeir(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		_, _, err := c.r.DeadLetters(t.Context(), query.DeadLetterQuery{Group: "g", Cursor: "4.aa"})
		testkit.Equal(t, "a cursor from a node that is ahead", err, error(refusedLeaderless))
		c.split("c", "a")
		c.c.replies.add(deadPage{nil, "4.aa"})
		c.a.replies.add(deadPage{nil, "1."})
		c.b.replies.add(deadPage{nil, ""})
		_, _, err = c.r.DeadLetters(t.Context(), query.DeadLetterQuery{Group: "g", Cursor: "0.aa"})
		testkit.NoError(t, err)
		for cursor, n := range map[string]*stubNode{"0.aa": c.c, "4.aa": c.a, "1.": c.b} {
			testkit.Equal(t, "cursor", n.calls.one(t).(query.DeadLetterQuery).Cursor, cursor)
		}
	})
}

func TestCountNamesSilentHeirsByNumber(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		c.lead("", "", "")
		c.split("", "")
		out := testkit.Must(c.r.CountDead(t.Context(), query.DeadLetterQuery{Group: "g", Cursor: "0.aa"}))
		testkit.Prints(t, "unanswered", "[0 1 2 4]", out.GetUnanswered())
	})
}

func TestSingleNodeKeepsWaitingThroughASplit(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		c.lead("a", "a", "a")
		c.a.replies.add(refuse.NotLeader, refuse.NotLeader, &waystationv1.PacketResult{State: "done"})
		x := testkit.Must(c.r.Result(t.Context(), query.ResultQuery{Repo: c.repos[0], Group: "g", Seq: 1, WaitMs: 7000}))
		testkit.Equal(t, "state", x.GetState(), "done")
	})
}
