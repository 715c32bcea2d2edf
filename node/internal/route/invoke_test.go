package route

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

func refusalIn(err error) *refuse.Refusal {
	var r *refuse.Refusal
	if errors.As(err, &r) {
		return r
	}
	return &refuse.Refusal{}
}

// pulled leases every partition's packets directly from the leaders.
func (c *threeNodes) pulled(worker string) (list []delivery.Delivery) {
	c.t.Helper()
	for _, n := range c.nodes {
		got, err := n.delivery.Pull(c.t.Context(), delivery.PullConfig{Group: "g", Worker: worker, WaitMs: 30_000, Max: 1000})
		testkit.NoError(c.t, err)
		list = append(list, got...)
	}
	return list
}

func TestSettleAndRenewThroughAnyNode(t *testing.T) {
	c := newThreeNodes(t, nil)
	var sent []wire.PacketFields
	for p := range testPartitions {
		sent = append(sent, wire.PacketFields{RepoID: c.repoIn(p, 0), Content: []byte("x")})
	}
	c.nodes[0].publish(t, sent...)
	list := c.pulled("w")
	if len(list) != testPartitions {
		t.Fatalf("%d packets", len(list))
	}
	d := c.nodes[2].router
	var refs []delivery.LeaseRef
	var settle []delivery.Settlement
	for i := range list {
		refs = append(refs, delivery.LeaseRef{Repo: list[i].Repo, Token: list[i].Token})
		settle = append(settle, delivery.Settlement{Repo: list[i].Repo, Seq: list[i].Seq, Token: list[i].Token, Outcome: delivery.OutcomeDone})
	}
	renewed, err := d.Renew(t.Context(), "g", append(refs, delivery.LeaseRef{Repo: refs[0].Repo, Token: 1}))
	if err != nil || len(renewed) != len(refs)+1 {
		t.Fatalf("renewed %+v, %v", renewed, err)
	}
	for i, x := range renewed[:len(refs)] {
		if x.Index != i || x.Repo != refs[i].Repo || x.Refusal != nil || x.ExpiresMs == 0 {
			t.Errorf("renewal %d: %+v", i, x)
		}
	}
	if x := renewed[len(refs)]; x.Refusal == nil || x.Refusal.Code != refuse.CodeStaleLease {
		t.Errorf("a wrong token: %+v", x)
	}
	stale := settle[1]
	stale.Token++
	for again := range 2 { // settlements are idempotent
		out, err := d.Settle(t.Context(), "g", append(settle, stale))
		if err != nil || len(out) != len(settle)+1 {
			t.Fatalf("settled %+v, %v", out, err)
		}
		for i, x := range out[:len(settle)] {
			if x.Index != i || x.Repo != settle[i].Repo || x.Seq != settle[i].Seq || x.Refusal != nil {
				t.Errorf("time %d, settlement %d: %+v (%v)", again, i, x, x.Refusal)
			}
		}
		if x := out[len(settle)]; x.Refusal == nil || x.Refusal.Code != refuse.CodeStaleLease {
			t.Errorf("a wrong token: %+v", x)
		}
	}
	if _, err := d.Settle(t.Context(), "no such", settle); refusalIn(err).Code != refuse.CodeNotFound {
		t.Errorf("a group that is not there: %v", err)
	}
}

func TestDeadLettersOfAllPartitions(t *testing.T) {
	c := newThreeNodes(t, nil)
	const each = 5
	for p := range testPartitions {
		for i := range each {
			c.nodes[p%3].publish(t, wire.PacketFields{RepoID: c.repoIn(p, i), PacketID: fmt.Sprint(i), Content: []byte("x")})
		}
	}
	var settle []delivery.Settlement
	for len(settle) < testPartitions*each {
		for _, x := range c.pulled("") {
			settle = append(settle, delivery.Settlement{Repo: x.Repo, Seq: x.Seq, Token: x.Token, Outcome: delivery.OutcomeDead, Error: "why"})
		}
	}
	out, err := c.nodes[1].router.Settle(t.Context(), "g", settle)
	testkit.NoError(t, err)
	for i := range out {
		if out[i].Refusal != nil {
			t.Fatal(out[i].Refusal)
		}
	}
	var first string
	for at, n := range c.nodes {
		for _, limit := range []uint32{3, 7, 1000} {
			var all string
			count := 0
			for cursor := ""; ; {
				list, next, err := n.router.DeadLetters(t.Context(), query.DeadLetterQuery{Group: "g", Limit: limit, Cursor: cursor})
				testkit.NoError(t, err)
				if len(list) > int(limit) {
					t.Errorf("%d letters in a page of %d", len(list), limit)
				}
				for _, x := range list {
					all += fmt.Sprintln(x.RepoId, x.Sequence, x.Reason, x.Attempts, x.LastError, x.PacketId)
					count++
				}
				if cursor = next; cursor == "" {
					break
				}
			}
			if first == "" {
				first = all
			}
			if count != testPartitions*each || all != first {
				t.Errorf("node %d, pages of %d: %d letters:\n%s\nwant\n%s", at, limit, count, all, first)
			}
		}
		one, next, err := n.router.DeadLetters(t.Context(), query.DeadLetterQuery{Group: "g", Repo: c.repoIn(2, 3)})
		if err != nil || next != "" || len(one) != 1 || one[0].Reason != "rejected" {
			t.Errorf("node %d, of one repository: %+v, %q, %v", at, one, next, err)
		}
		for name, q := range map[string]query.DeadLetterQuery{
			"since later": {SinceMs: wire.UnixMs(one[0].At) + time.Hour.Milliseconds()}, "until earlier": {UntilMs: wire.UnixMs(one[0].At) - time.Hour.Milliseconds()},
			"another reason": {Reason: repository.ReasonExpired.String()},
		} {
			q.Group, q.Limit = "g", 1000
			if list, next, err := n.router.DeadLetters(t.Context(), q); err != nil || len(list) != 0 || next != "" {
				t.Errorf("node %d, %s: %d letters, %q, %v", at, name, len(list), next, err)
			}
			for _, action := range []repository.DeadAction{repository.DeadRedrive, repository.DeadDiscard} {
				if done, err := n.router.RedriveOrDiscard(t.Context(), query.DeadLetterCommand{Action: action, DeadLetterQuery: q}); err != nil || done.Count != 0 {
					t.Errorf("node %d, %s: %+v, %v", at, name, done, err)
				}
			}
		}
		if _, _, err := n.router.DeadLetters(t.Context(), query.DeadLetterQuery{Group: "g", SinceMs: 2, UntilMs: 1}); refusalIn(err).Field != "since" {
			t.Errorf("node %d, since after until: %v", at, err)
		}
		if _, _, err := n.router.DeadLetters(t.Context(), query.DeadLetterQuery{Group: "g", Cursor: "rubbish"}); refusalIn(err).Field != "cursor" {
			t.Errorf("node %d, a made-up cursor: %v", at, err)
		}
	}
	for at, action := range []repository.DeadAction{repository.DeadRedrive, repository.DeadDiscard} {
		c.endDead(t, c.nodes[at], action, testPartitions*each/2)
	}
	for _, x := range c.pulled("") {
		if x.RedriveOf != 1 || x.Seq != 2 {
			t.Errorf("redriven: %s %d of %d", x.Repo, x.Seq, x.RedriveOf)
		}
	}
}

// endDead applies action to some dead letters, through a node that leads only part of them.
func (c *threeNodes) endDead(t *testing.T, n *testNode, action repository.DeadAction, most int) {
	t.Helper()
	count, o := 0, query.DeadLetterCommand{Action: action, DeadLetterQuery: query.DeadLetterQuery{Group: "g"}}
	for count < most {
		o.Limit = uint32(min(7, most-count))
		done, err := n.router.RedriveOrDiscard(t.Context(), o)
		if err != nil || done.Examined > int(o.Limit) || done.Examined == 0 {
			t.Fatalf("%+v: %+v, %v", o, done, err)
		}
		count, o.Cursor = count+done.Count, done.Next
	}
	if count != most {
		t.Errorf("%d dead letters, want %d", count, most)
	}
}

// remoteCalls returns calls about repo that its leader must answer.
func remoteCalls(ctx context.Context, c *stubCluster, repo string) map[string]func() []any {
	return map[string]func() []any{
		"lookup": func() []any { return testkit.Values(readsThrough(c.r).lookup(ctx, repo, query.PacketName{Seq: 1})) },
		"read":   func() []any { return testkit.Values(readsThrough(c.r).packets(ctx, repo, 1, 1)) },
		"spelling": func() []any {
			c.a.replies.add(repository.SpellingOpen)
			return testkit.Values(c.r.Spelling(ctx, repo))
		},
	}
}

func TestCallToASilentLeaderTimesOut(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		c.rawPeers()
		for name, call := range remoteCalls(t.Context(), c, c.repos[1]) {
			out := errorFrom(call)
			elapse(c.r.cfg.CallTimeout - 1)
			out.expect(t, name+" returned early")
			elapse(1)
			out.expect(t, name, refusedNoAnswer)
		}
	})
}

func TestUnansweredChangeMayStillTakeEffect(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		c.rawPeers()
		_, err := c.r.CallLeaderOf(t.Context(), c.repos[1], peerv1.Peer_Cancel_FullMethodName, &peerv1.CancelRequest{}, &peerv1.CancelResponse{})
		testkit.Equal(t, "states the doubt", strings.Contains(err.Error(), "may still take effect"), true)
	})
}

func TestCanceledCallReturnsItsCause(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		d, repo := c.r, c.repos[1]
		for _, call := range []func() []any{
			func() []any { return testkit.Values(readsThrough(d).repository(ctx, repo)) },
			func() []any { return testkit.Values(d.Result(ctx, query.ResultQuery{Repo: repo, WaitMs: 1000})) },
			func() []any { return testkit.Values(d.Settle(ctx, "g", []delivery.Settlement{{Repo: repo}})) },
			func() []any { return testkit.Values(d.Renew(ctx, "g", []delivery.LeaseRef{{Repo: repo}})) },
		} {
			errorFrom(call).expect(t, "error", context.Canceled)
		}

		c.lead("a", "", "c")
		errorFrom(func() []any { return testkit.Values(d.Result(ctx, query.ResultQuery{Repo: repo, WaitMs: 1000})) }).expect(t, "between two tries", context.Canceled)
		errorFrom(func() []any { return testkit.Values(d.Settle(ctx, "g", []delivery.Settlement{{Repo: repo}})) }).expect(t, "nothing to send", context.Canceled)
		errorFrom(func() []any { return testkit.Values(d.Renew(ctx, "g", []delivery.LeaseRef{{Repo: repo}})) }).expect(t, "nothing to send", context.Canceled)
	})
}
