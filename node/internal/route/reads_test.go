package route

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// atEitherLeader runs a test for a repository that this node leads, and for one that another node leads.
func atEitherLeader(t *testing.T, test func(t *testing.T, c *stubCluster, leader *stubNode, repo string)) {
	for p, name := range []string{"local", "remote"} {
		t.Run(name, func(t *testing.T) {
			withStubs(t, func(t *testing.T, c *stubCluster) { test(t, c, []*stubNode{c.a, c.b}[p], c.repos[p]) })
		})
	}
}

// forwards checks that a call reaches the leader with args, that the leader's reply or refusal comes back whole, and that
// the call is refused while there is no leader.
func forwards[T any](c *stubCluster, leader *stubNode, want T, call func() (T, error), args ...any) {
	c.t.Helper()
	forwardsAs(c, leader, want, want, call, args...)
}

func forwardsAs[T any](c *stubCluster, leader *stubNode, reply any, want T, call func() (T, error), args ...any) {
	t := c.t
	t.Helper()
	leader.replies.add(reply, refusalWith(refuse.CodeNotFound))
	got, err := call()
	testkit.Equal(t, "error", err, nil)
	testkit.Equal(t, "reply", got, want)
	leader.calls.expect(t, "arguments", args...)
	_, err = call()
	testkit.Equal[error](t, "refusal", err, refusalWith(refuse.CodeNotFound))
	leader.calls.take()
	c.lead("", "", "c")
	_, err = call()
	testkit.Equal[error](t, "without a leader", err, refusedLeaderless)
	c.lead("a", "b", "c")
}

// forwardsRead checks that a read goes to the leader, and that the response equals the one that a single node builds from the same reply.
func forwardsRead(c *stubCluster, leader *stubNode, reply any, call func(reads) ([]byte, error), args ...any) {
	c.t.Helper()
	single := &stubNode{}
	single.replies.add(reply)
	want := testkit.Must(call(readsOf(single, single)))
	forwardsAs(c, leader, reply, want, func() ([]byte, error) { return call(readsThrough(c.r)) }, args...)
}

func TestReadsKeepEveryField(t *testing.T) {
	atEitherLeader(t, func(t *testing.T, c *stubCluster, n *stubNode, repo string) {
		d, ctx := c.r, t.Context()
		info := filled[*query.PacketInfo]()
		info.Stored.Packet = packetOf(repo)
		for _, name := range []query.PacketName{{Seq: 3}, {ID: "4", OrSequence: true}} {
			first := query.PacketName{Seq: name.Seq, ID: name.ID} // api.FindPacket makes its first lookup without OrSequence
			forwardsRead(c, n, info, func(r reads) ([]byte, error) { return r.lookup(ctx, repo, name) }, repo, first)
			result := filled[*waystationv1.PacketResult]()
			q := query.ResultQuery{Repo: repo, Group: "g", Seq: name.Seq, ID: name.ID, OrSequence: name.OrSequence, WaitMs: 30, AllowEmpty: true}
			for _, r := range []*waystationv1.PacketResult{result, {Sequence: 1, State: "done"}, {Sequence: 1, State: "done", Result: []byte{}}} {
				r.RepoId, r.Group = repo, "g"
				forwards(c, n, r, func() (*waystationv1.PacketResult, error) { return d.Result(ctx, q) }, q)
			}
		}
		forwardsRead(c, n, []query.StoredPacket{*info.Stored, *info.Stored}, func(r reads) ([]byte, error) {
			return r.packets(ctx, repo, 5, 6)
		}, repo, repository.Seq(5), uint32(6))

		state := &waystationv1.GetRepositoryResponse{Partition: 2, Parked: true, Full: true, Groups: append(filled[[]*waystationv1.GroupCursor](), &waystationv1.GroupCursor{})}
		state.Head, state.Backlog, state.BacklogBytes = 3, 4, 5
		forwardsRead(c, n, state, func(r reads) ([]byte, error) {
			response, err := r.repository(ctx, repo)
			return testkit.Must(proto.Marshal(response)), err
		}, repo)
		forwards(c, n, true, func() (bool, error) { return c.r.Unpark(ctx, repo) }, repo)
	})
}

func TestDeadLetterCallsKeepEveryField(t *testing.T) {
	atEitherLeader(t, func(t *testing.T, c *stubCluster, n *stubNode, repo string) {
		q := filled[query.DeadLetterQuery]()
		q.Repo, q.Reason, q.Limit, q.Cursor = repo, "expired", 1000, fmt.Sprint(c.r.table.Load().partitionOf(0, []byte(repo)), ".aa")
		q.Errors.ErrorGroup, q.Errors.Text = "f6403bd2fc0a7edf", "why"
		x := &waystationv1.DeadLetter{RepoId: repo, Sequence: 2, Reason: "expired", LastError: "why", Packet: &waystationv1.CodePacket{RepoId: repo}}
		want := &waystationv1.ListDeadLettersResponse{Dead: []*waystationv1.DeadLetter{x}, Cursor: "2.y"}
		forwardsAs(c, n, deadPage{want.Dead, want.Cursor}, want, func() (*waystationv1.ListDeadLettersResponse, error) {
			dead, next, err := c.r.DeadLetters(t.Context(), q)
			return &waystationv1.ListDeadLettersResponse{Dead: dead, Cursor: next}, err
		}, q)
		q.Packets, q.Limit = false, 7
		for _, action := range []repository.DeadAction{repository.DeadDiscard, repository.DeadRedrive} {
			for seq, next := range map[repository.Seq]string{0: "2.y", 9: ""} {
				o := query.DeadLetterCommand{Action: action, DeadLetterQuery: q, Seq: seq}
				forwards(c, n, query.DeadLetterProgress{Examined: 7, Count: 5, Next: next}, func() (query.DeadLetterProgress, error) {
					return c.r.RedriveOrDiscard(t.Context(), o)
				}, o)
			}
		}
	})
}

func TestInvalidUTF8IsNotTakenForAnAbsentLeader(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		_, _, err := c.r.DeadLetters(t.Context(), query.DeadLetterQuery{Group: "\xff", Repo: c.repos[1]})
		if r, ok := errors.AsType[*refuse.Refusal](err); !ok || r.Code != refuse.CodeInvalidArgument {
			t.Error(err)
		}
	})
}

func TestRedriveKeepsItsCountWhenALaterPartitionFails(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		c.lead("a", "a", "c")
		c.a.replies.add(query.DeadLetterProgress{Examined: 50, Count: 50, Next: "1."}, refuse.NotLeader)
		done, err := c.r.RedriveOrDiscard(t.Context(), query.DeadLetterCommand{Action: repository.DeadRedrive, DeadLetterQuery: query.DeadLetterQuery{Group: "g"}})
		testkit.Prints(t, "progress", "50 1. <nil>", done.Count, done.Next, err)
	})
}

func TestDeadLetterPagesSpanPartitions(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		c.lead("a", "a", "c")
		d := c.r
		large, small := []*waystationv1.DeadLetter{{Packet: &waystationv1.CodePacket{Content: make([]byte, 4<<20)}}}, make([]*waystationv1.DeadLetter, 50)
		half := &waystationv1.DeadLetter{Packet: &waystationv1.CodePacket{Content: make([]byte, 2<<20)}}
		for name, x := range map[string]struct {
			pages []any
			n     int
			next  string
		}{
			"the default limit":  {[]any{deadPage{small, "1."}, deadPage{small, "2."}}, 100, "2."},
			"too many bytes":     {[]any{deadPage{small, "1."}, deadPage{large, "2."}}, 50, "1."},
			"bytes add up":       {[]any{deadPage{[]*waystationv1.DeadLetter{half}, "1."}, deadPage{[]*waystationv1.DeadLetter{{}, half, {}}, "2."}}, 1, "1."},
			"beyond the limit":   {[]any{deadPage{small, "1."}, deadPage{make([]*waystationv1.DeadLetter, 51), "2."}}, 101, "2."},
			"one large letter":   {[]any{deadPage{nil, "1."}, deadPage{large, ""}}, 1, ""},
			"no progress":        {[]any{deadPage{small, "0.aa"}, deadPage{nil, "0.bb"}}, 50, "0.bb"},
			"a cursor goes back": {[]any{deadPage{nil, "1."}, deadPage{small, "0."}}, 50, "0."},
		} {
			c.a.replies.add(x.pages...)
			dead, next, err := d.DeadLetters(t.Context(), query.DeadLetterQuery{Group: "g"})
			testkit.Equal(t, name, []any{len(dead), next, err, len(c.a.calls.take())}, []any{x.n, x.next, nil, 2})
		}
		for _, q := range []query.DeadLetterQuery{{Cursor: "5."}, {Cursor: "-1."}, {Cursor: "x"}, {Cursor: "0.", Repo: c.repos[1]}, {Cursor: "2.", Repo: c.repos[1]}} {
			var why *refuse.Refusal
			if _, _, err := d.DeadLetters(t.Context(), q); !errors.As(err, &why) || why.Field != "cursor" {
				t.Errorf("%+v: %v", q, err)
			}
		}
		for since, until := range map[int64]int64{0: 5000, 6000: 6000} {
			c.a.replies.add(query.DeadLetterProgress{Examined: 4, Count: 1, Next: "1."}, query.DeadLetterProgress{Examined: 996, Count: 2, Next: "1.aa"})
			done, _ := d.RedriveOrDiscard(t.Context(), query.DeadLetterCommand{DeadLetterQuery: query.DeadLetterQuery{Limit: 1000, SinceMs: since}})
			testkit.Equal(t, "sums", done, query.DeadLetterProgress{Examined: 1000, Count: 3, Next: "1.aa"})
			c.a.calls.expect(t, "orders",
				query.DeadLetterCommand{DeadLetterQuery: query.DeadLetterQuery{Limit: 1000, Cursor: "0.", SinceMs: since, UntilMs: until}},
				query.DeadLetterCommand{DeadLetterQuery: query.DeadLetterQuery{Limit: 996, Cursor: "1.", SinceMs: since, UntilMs: until}})
		}
	})
}

func TestResultIsAwaitedInParts(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		pending := &waystationv1.PacketResult{RepoId: c.repos[1], Group: "g", State: query.ResultPending}
		query := func(ms uint32, empty bool) query.ResultQuery {
			return query.ResultQuery{Repo: c.repos[1], Group: "g", Seq: 1, WaitMs: ms, AllowEmpty: empty}
		}
		c.b.replies.add(pending, refusalWith(refuse.CodeUnavailable), &refuse.Refusal{Code: refuse.CodeUnknown}, pending)
		got, err := c.r.Result(t.Context(), query(7000, false))
		testkit.NoError(t, err)
		testkit.Equal(t, "answer", got, pending)
		c.b.calls.expect(t, "waits", query(5000, false), query(2000, true), query(1930, true), query(1910, true))

		c.change(func() { c.leaders[1], c.lost = "", true })
		begin := time.Now()
		_, err = c.r.Result(t.Context(), query(7000, false))
		testkit.Equal(t, "a lost partition", []any{err, time.Since(begin)}, []any{refusedLost, 7 * time.Second})
	})
}

func TestListsAreSplitByLeader(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		c.lead("a", "b", "")
		d, stale := c.r, refusalWith(refuse.CodeStaleLease)
		var list []delivery.Settlement
		var leases []delivery.LeaseRef
		for i, p := range []int{2, 1, 0, 1} {
			s := filledSettlement()
			s.Repo, s.Outcome, s.Token = c.repos[p], delivery.OutcomeRetry, repository.Token(10+i)
			list, leases = append(list, s), append(leases, delivery.LeaseRef{Repo: s.Repo, Token: s.Token, LeaseMs: new(uint32(i / 2)), Seq: 7})
		}
		away, missing := refusalWith(refuse.CodeUnavailable), &refuse.Refusal{Code: refuse.CodeNotFound}
		c.a.replies.add(away, away)
		c.b.replies.add([]delivery.SettleReply{{Dead: true}, {Index: 1, Refusal: stale}}, []delivery.RenewReply{{ExpiresMs: 77}, {Index: 1, Refusal: stale}})
		settled, err1 := d.Settle(t.Context(), "g", list)
		renewed, err2 := d.Renew(t.Context(), "g", leases)
		if err1 != nil || err2 != nil {
			t.Fatal(err1, err2)
		}
		c.a.calls.expect(t, "at a", "g", list[2:3], "g", leases[2:3])
		c.b.calls.expect(t, "at b", "g", []delivery.Settlement{list[1], list[3]}, "g", []delivery.LeaseRef{leases[1], leases[3]})
		for i, why := range []*refuse.Refusal{refusedLeaderless, nil, refusedNoAnswer, stale} {
			s := list[i]
			testkit.Equal(t, "settlement", settled[i], delivery.SettleReply{Index: i, Repo: s.Repo, Seq: s.Seq, Refusal: why, Dead: i == 1})
			testkit.Equal(t, "renewal", renewed[i], delivery.RenewReply{Index: i, Repo: s.Repo, Token: s.Token, Refusal: why, ExpiresMs: []int64{0, 77, 0, 0}[i]})
		}
		c.a.replies.add(missing, away)
		c.b.replies.add(away, missing)
		_, err1 = d.Settle(t.Context(), "g", list)
		_, err2 = d.Renew(t.Context(), "g", leases)
		testkit.Equal(t, "a final refusal fails the call", []error{err1, err2}, []error{missing, missing})
	})
}

func TestLeaderDecidesAnOpenSpelling(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		const open, taken, closed = repository.SpellingOpen, repository.SpellingTaken, repository.SpellingClosed
		for _, x := range []struct{ here, there, want, err any }{
			{taken, closed, taken, nil},
			{closed, taken, closed, nil},
			{open, taken, taken, nil},
			{open, open, open, nil},
			{io.EOF, closed, closed, nil},
			{open, io.EOF, open, refusedNoAnswer},
		} {
			c.a.replies.add(x.here)
			c.b.replies.add(x.there)
			got, err := c.r.Spelling(t.Context(), c.repos[1])
			testkit.Equal(t, fmt.Sprint(x), []any{got, err}, []any{x.want, x.err})
			c.b.replies.take()
		}
		c.lead("a", "", "c")
		c.a.replies.add(io.EOF, open)
		for p, want := range []error{io.EOF, refusedLeaderless} {
			_, err := c.r.Spelling(t.Context(), c.repos[p])
			testkit.Equal(t, "nobody knows", err, want)
		}
	})
}

func TestMalformedAnswerOfALeaderIsAnInternalError(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		calls, start := c.rawPeers(), remoteCalls(t.Context(), c, c.repos[1])
		for _, x := range [][2]string{{"lookup", nested(2, "\xff") + nested(3, "\xff")}, {"lookup", nested(1, "\xff")}, {"read", nested(1, "\xff")}, {"read", "\xff"}} {
			out := errorFrom(start[x[0]])
			calls.one(t).send(x[1]).end(codes.OK)
			if r := refusalIn(out.one(t)); r.Code != refuse.CodeInternal || !strings.HasPrefix(r.Message, "invalid response from another node: ") {
				t.Errorf("%q: %+v", x, r)
			}
		}
	})
}
