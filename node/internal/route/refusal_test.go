package route

import (
	"testing"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

// callsAbout returns each call that goes to the leader of repo. A call returns its error, or the
// refusal of its only element.
func callsAbout(c *stubCluster, repo string) map[string]func() []any {
	d, ctx, dead := c.r, c.t.Context(), query.DeadLetterQuery{Group: "g", Repo: repo}
	return map[string]func() []any{
		"lookup":       func() []any { return testkit.Values(readsThrough(d).lookup(ctx, repo, query.PacketName{Seq: 1})) },
		"read":         func() []any { return testkit.Values(readsThrough(d).packets(ctx, repo, 1, 1)) },
		"repository":   func() []any { return testkit.Values(readsThrough(d).repository(ctx, repo)) },
		"result":       func() []any { return testkit.Values(d.Result(ctx, query.ResultQuery{Repo: repo, Group: "g", Seq: 1})) },
		"unpark":       func() []any { return testkit.Values(c.r.Unpark(ctx, repo)) },
		"dead letters": func() []any { return testkit.Values(d.DeadLetters(ctx, dead)) },
		"redrive": func() []any {
			return testkit.Values(d.RedriveOrDiscard(ctx, query.DeadLetterCommand{Action: repository.DeadRedrive, DeadLetterQuery: dead}))
		},
		"read output": func() []any {
			return testkit.Values(d.ReadOutput(ctx, query.OutputQuery{ResultQuery: query.ResultQuery{Repo: repo, Group: "g", Seq: 1}}))
		},
		"write output": func() []any { return testkit.Values(d.WriteOutput(ctx, query.OutputWrite{Repo: repo, Group: "g"})) },
		"discard": func() []any {
			return testkit.Values(d.RedriveOrDiscard(ctx, query.DeadLetterCommand{Action: repository.DeadDiscard, DeadLetterQuery: dead}))
		},
		"settle": func() []any {
			out, err := d.Settle(ctx, "g", []delivery.Settlement{{Repo: repo, Seq: 1, Token: 1, Outcome: delivery.OutcomeDone}})
			if err != nil {
				return testkit.Values(err)
			}
			return testkit.Values(out[0].Refusal)
		},
		"renew": func() []any {
			out, err := d.Renew(ctx, "g", []delivery.LeaseRef{{Repo: repo, Token: 1}})
			if err != nil {
				return testkit.Values(err)
			}
			return testkit.Values(out[0].Refusal)
		},
	}
}

// damagedCluster has lost the only copy of partition 2.
type damagedCluster struct{ *stubCluster }

func (damagedCluster) OnlyCopyDamaged(p repository.PartitionID) bool { return p == 2 }

func TestOnlyTheDamagedPartitionIsRefusedAsLost(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		c.r.cluster = damagedCluster{c}
		c.lead("a", "", "")
		for p, want := range map[int]*refuse.Refusal{1: refusedLeaderless, 2: refusedLost} {
			for name, call := range callsAbout(c, c.repos[p]) {
				errorFrom(call).expect(t, name, want)
			}
			testkit.Equal(t, "a packet", c.offer(p).one(t).Refusal, want)
		}
	})
}

// unansweredRefusal returns what one of callsAbout must report if the leader does not answer.
func unansweredRefusal(call string) *refuse.Refusal {
	if call == "redrive" || call == "discard" {
		return refusedChangeInDoubt
	}
	return refusedNoAnswer
}

func TestUnreachableLeaderIsRefusedAtOnce(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		c.refuseConnections()
		for name, call := range callsAbout(c, c.repos[2]) {
			errorFrom(call).expect(t, name, unansweredRefusal(name))
		}
	})
}

func TestNodeAtAnotherNodesAddressServesNothing(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		c.change(func() {
			c.leaders, c.others = []string{"a", "b", "b"}, []Node{{ID: "b", PeerAddr: "c:1", GRPCAddr: "b:2"}}
		})
		for name, call := range callsAbout(c, c.repos[1]) {
			errorFrom(call).expect(t, name, unansweredRefusal(name))
		}
		remoteCalls(t.Context(), c, c.repos[1])["spelling"]()
		c.offer(1)
		s, _ := c.r.Open(t.Context(), delivery.SessionConfig{})
		defer s.Close()
		testkit.Equal(t, "calls, packets and sessions at c", []int{len(c.c.calls.take()), len(c.c.offered.take()), len(c.c.sessions.take())}, []int{0, 0, 0})
	})
}

// The local service refuses what is invalid, with the same words on every node.
func TestInvalidRequestsAreLeftToTheLocalService(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		c.lead("b", "b", "b")
		d, ctx, refusal := c.r, t.Context(), refusalWith(refuse.CodeInvalidArgument)
		tooMany := query.DeadLetterQuery{Limit: maxDeadPageLen + 1}
		for name, call := range map[string]func() []any{
			"a long page": func() []any { return testkit.Values(d.DeadLetters(ctx, tooMany)) },
			"a long redrive": func() []any {
				return testkit.Values(d.RedriveOrDiscard(ctx, query.DeadLetterCommand{DeadLetterQuery: tooMany}))
			},
			"no repository":  func() []any { return testkit.Values(d.RedriveOrDiscard(ctx, query.DeadLetterCommand{Seq: 1})) },
			"a long pull":    func() []any { return testkit.Values(d.Pull(ctx, delivery.PullConfig{WaitMs: maxPullWaitMs + 1})) },
			"a large pull":   func() []any { return testkit.Values(d.Pull(ctx, delivery.PullConfig{Max: maxPullPackets + 1})) },
			"a long wait":    func() []any { return testkit.Values(d.Result(ctx, query.ResultQuery{WaitMs: 60_001})) },
			"no settlements": func() []any { return testkit.Values(d.Settle(ctx, "g", nil)) },
			"no renewals":    func() []any { return testkit.Values(d.Renew(ctx, "g", nil)) },
		} {
			c.a.replies.add(refusal)
			errorFrom(call).expect(t, name, refusal)
		}
		testkit.Equal(t, "log time", d.LogTimeMs(), 5000)
	})
}
