package delivery

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/testkit"
)

// Each documented limit of a request accepts its last value, and refuses the next one by the name of the field.
func TestRequestLimits(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		ctx, s := t.Context(), d.service
		text := func(n int) string { return strings.Repeat("x", n) }
		open := func(c SessionConfig) error { c.Group = "g"; return testkit.ErrorOf(s.Open(ctx, c)) }
		self := func(w WorkerDescription) error { return open(SessionConfig{Description: &w}) }
		settle := func(change func(*Settlement)) error {
			x := Settlement{Repo: "r", Seq: 1, Token: 1, Outcome: OutcomeDone}
			change(&x)
			return testkit.Must(s.Settle(ctx, "g", []Settlement{x}))[0].Refusal
		}
		renew := func(x LeaseRef) error { return testkit.Must(s.Renew(ctx, "g", []LeaseRef{x}))[0].Refusal }
		letters := func(q query.DeadLetterQuery) error {
			q.Group = "g"
			_, _, err := d.queries.DeadLetters(ctx, q)
			return err
		}
		bound := func(field string, last, next int, call func(int) error) {
			t.Helper()
			if got := actorstest.CodeOf(call(last)); strings.HasPrefix(got, refuse.CodeInvalidArgument) {
				t.Errorf("%s at %d: %s", field, last, got)
			}
			testkit.Equal(t, fmt.Sprint(field, " at ", next), actorstest.CodeOf(call(next)), "INVALID_ARGUMENT "+field)
		}
		name := func(field string, most int, call func(string) error) {
			t.Helper()
			bound(field, most, most+1, func(n int) error { return call(text(n)) })
			testkit.Equal(t, "bad UTF-8", actorstest.CodeOf(call("\xff")), "INVALID_ARGUMENT "+field)
		}
		name("worker", 128, func(v string) error { return open(SessionConfig{Worker: v}) })
		name("name", 128, func(v string) error { return open(SessionConfig{Name: v}) })
		name("variant", 64, func(v string) error { return open(SessionConfig{Variant: v}) })
		name("version", 128, func(v string) error { return self(WorkerDescription{Version: v}) })
		name("metadata", 4095, func(v string) error { return self(WorkerDescription{Metadata: map[string]string{"k": v}}) })
		name("metadata", 4095, func(v string) error { return self(WorkerDescription{Metadata: map[string]string{v: "v"}}) })
		name("group", 128, CheckGroup)
		name("group", 128, CheckNewGroup)
		name("group", 128, func(v string) error { return testkit.ErrorOf(s.Renew(ctx, v, nil)) })
		name("group", 128, func(v string) error { return testkit.ErrorOf(s.Pull(ctx, PullConfig{Group: v})) })
		name("error", 4096, func(v string) error { return settle(func(x *Settlement) { x.Error = v }) })
		name("repo_id", 512, func(v string) error { return settle(func(x *Settlement) { x.Repo = v }) })
		name("repo_id", 512, func(v string) error { return testkit.ErrorOf(d.queries.Repository(ctx, v)) })
		name("repo_id", 512, func(v string) error { return testkit.ErrorOf(d.relay.Unpark(ctx, v)) })
		name("repo_id", 512, func(v string) error { return letters(query.DeadLetterQuery{Repo: v}) })
		name("repo_id", 512, func(v string) error {
			return testkit.ErrorOf(d.queries.Lookup(ctx, v, query.PacketName{ID: "a", OrSequence: true}))
		})
		name("repo_id", 512, func(v string) error {
			return testkit.ErrorOf(d.queries.Result(ctx, query.ResultQuery{Group: "g", Repo: v, Seq: 1}))
		})
		leaseMs := func(n int) error { return open(SessionConfig{LeaseMs: uint32(n)}) }
		bound("lease_ms", 1000, 999, leaseMs)
		bound("lease_ms", 43_200_000, 43_200_001, leaseMs)
		heartbeat := func(n int) error { return self(WorkerDescription{HeartbeatMs: uint32(n)}) }
		bound("heartbeat_ms", 1000, 999, heartbeat)
		bound("heartbeat_ms", 600_000, 600_001, heartbeat)
		bound("metadata", 16, 17, func(n int) error {
			pairs := map[string]string{}
			for i := range n {
				pairs[fmt.Sprint(i)] = ""
			}
			return self(WorkerDescription{Metadata: pairs})
		})
		bound("group", 0, 1, func(n int) error { return CheckNewGroup("g" + strings.Repeat(" ", n)) })
		bound("result", 1<<20, 1<<20+1, func(n int) error { return settle(func(x *Settlement) { x.Result = make([]byte, n) }) })
		bound("retry_after_ms", 86_400_000, 86_400_001, func(n int) error {
			return settle(func(x *Settlement) { x.Outcome, x.RetryAfterMs = OutcomeRetry, uint32(n) })
		})
		bound("outcome", 4, 5, func(n int) error { return settle(func(x *Settlement) { x.Outcome = Outcome(n) }) })
		for _, other := range []int{3, 4} {
			bound("result", 1, other, func(n int) error { return settle(func(x *Settlement) { x.Outcome, x.Result = Outcome(n), []byte{1} }) })
			bound("uncharged", 2, other, func(n int) error { return settle(func(x *Settlement) { x.Outcome, x.Uncharged = Outcome(n), true }) })
			bound("retry_after_ms", 2, other, func(n int) error { return settle(func(x *Settlement) { x.Outcome, x.RetryAfterMs = Outcome(n), 1 }) })
		}
		bound("repo_id", 512, 513, func(n int) error { return renew(LeaseRef{Repo: text(n), Token: 1}) })
		bound("max", 1024, 1025, func(n int) error { return testkit.ErrorOf(s.Pull(ctx, PullConfig{Group: "g", Max: uint32(n)})) })
		bound("wait_ms", 60_000, 60_001, func(n int) error { return testkit.ErrorOf(s.Pull(ctx, PullConfig{Group: "g", WaitMs: uint32(n)})) })
		bound("wait_ms", 60_000, 60_001, func(n int) error {
			return testkit.ErrorOf(d.queries.Result(ctx, query.ResultQuery{Group: "g", Repo: "r", Seq: 1, WaitMs: uint32(n)}))
		})
		bound("limit", 1000, 1001, func(n int) error { _, _, err := d.queries.ReadPackets(ctx, "r", 0, uint32(n)); return err })
		bound("limit", 1000, 1001, func(n int) error { return letters(query.DeadLetterQuery{Limit: uint32(n)}) })
		bound("since", 5, 6, func(n int) error { return letters(query.DeadLetterQuery{SinceMs: int64(n), UntilMs: 5}) })
		bound("since", 0, 1, func(n int) error { return letters(query.DeadLetterQuery{SinceMs: 5, UntilMs: int64(n)}) })
		bound("cursor", 1, 4, func(n int) error { return letters(query.DeadLetterQuery{Cursor: fmt.Sprint(n, ".")}) })
		bound("cursor", 0, -1, func(n int) error { return letters(query.DeadLetterQuery{Cursor: fmt.Sprint(n, ".")}) })
	})
}

func TestCreditIsCapped(t *testing.T) {
	withDelivery(t, func(s *harnessSettings) { s.delivery.MaxCredit = 3 }, func(t *testing.T, d *deliveryHarness) {
		for i := range 12 {
			d.send(fmt.Sprint("r", i), 1)
		}
		w := d.open(SessionConfig{Credit: 9})
		testkit.Equal(t, "after opening", len(w.atOnce()), 3)
		w.SetCredit(9)
		w.nothing()
		a := d.asker("a")
		a.Ask(9)
		testkit.Equal(t, "after an ask", len(a.atOnce()), 3)
	})
}

func TestFitting(t *testing.T) {
	list := slices.Repeat([]Delivery{{Packet: make([]byte, 4)}}, 3)
	for most, n := range map[int]int{1: 1, 199: 1, 200: 2, 299: 2, 300: 3} {
		testkit.Equal(t, fmt.Sprint("deliveries in bytes: ", most), CountFitting(list, most), n)
	}
	testkit.Equal(t, "releases", ReleaseSettlements([]Delivery{{Repo: "a", Redelivered: true}, {Repo: "b", Seq: 2, Token: 3}}),
		[]Settlement{{Repo: "b", Seq: 2, Token: 3, Outcome: OutcomeRelease, Unstarted: true}})
}

func TestSettingsRefuseZero(t *testing.T) {
	cfg := DefaultConfig()
	actorstest.CheckSettings(t, &cfg, nil)
}

func TestBadGroupNameGetsARemedy(t *testing.T) {
	for name, want := range map[string]string{"builds\n": `write "builds"`, " ": "use only visible characters"} {
		testkit.Equal(t, want, strings.HasSuffix(fmt.Sprint(CheckNewGroup(name)), want), true)
		testkit.Equal(t, "shows the name", strings.HasPrefix(fmt.Sprint(CheckNewGroup(name)), fmt.Sprintf("group: %q starts", name)), true)
	}
}
