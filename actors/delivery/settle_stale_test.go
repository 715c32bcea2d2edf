package delivery

import (
	"context"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakeraft"
)

// Each settlement that cannot take effect gets the right refusal.
func TestSettlementsThatAreRefused(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 3)
		w := d.open(SessionConfig{Credit: 10})
		b := w.want(3, "[1 2 3]")
		for _, c := range []struct {
			name   string
			change func(x *Settlement)
			code   string
			field  string
		}{
			{"no repository", func(x *Settlement) { x.Repo = "" }, refuse.CodeInvalidArgument, "repo_id"},
			{"not UTF-8", func(x *Settlement) { x.Repo = "\xff" }, refuse.CodeInvalidArgument, "repo_id"},
			{"no sequence", func(x *Settlement) { x.Seq = 0 }, refuse.CodeInvalidArgument, "sequence"},
			{"no token", func(x *Settlement) { x.Token = 0 }, refuse.CodeInvalidArgument, "lease_token"},
			{"no outcome", func(x *Settlement) { x.Outcome = 0 }, refuse.CodeInvalidArgument, "outcome"},
			{"unknown outcome", func(x *Settlement) { x.Outcome = 5 }, refuse.CodeInvalidArgument, "outcome"},
			{"error too long", func(x *Settlement) { x.Error = string(make([]byte, 4<<10+1)) }, refuse.CodeInvalidArgument, "error"},
			{"result too big", func(x *Settlement) { x.Result = make([]byte, 1<<20+1) }, refuse.CodeInvalidArgument, "result"},
			{"delay of what is done", func(x *Settlement) { x.RetryAfterMs = 1 }, refuse.CodeInvalidArgument, "retry_after_ms"},
			{"uncharged though done", func(x *Settlement) { x.Uncharged = true }, refuse.CodeInvalidArgument, "uncharged"},
			{"delay too long", func(x *Settlement) { x.Outcome, x.RetryAfterMs = OutcomeRetry, 86_400_001 }, refuse.CodeInvalidArgument, "retry_after_ms"},
			{"result of a failure", func(x *Settlement) { x.Outcome, x.Result = OutcomeRetry, []byte("x") }, refuse.CodeInvalidArgument, "result"},
			{"packet of no lease", func(x *Settlement) { x.Seq = 4 }, refuse.CodeInvalidArgument, "sequence"},
			{"an older token", func(x *Settlement) { x.Token-- }, refuse.CodeStaleLease, "lease_token"},
			{"a newer token", func(x *Settlement) { x.Token++ }, refuse.CodeStaleLease, "lease_token"},
			{"of a repository without a lease", func(x *Settlement) { x.Repo = "other" }, refuse.CodeStaleLease, "lease_token"},
		} {
			x := done(&b[0])
			c.change(&x)
			v := w.settle(x)
			v.want(c.code)
			if got := v.got[0].Refusal.Field; got != c.field {
				t.Errorf("%s: refused for %s, want %s", c.name, got, c.field)
			}
		}
		w.allDone(b) // none of it did any harm
	})
}

// Repeating a settlement succeeds, during its lease and afterwards. A different outcome for the
// same packet is refused.
func TestSettlingTwice(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 3)
		w := d.open(SessionConfig{Credit: 10})
		b := w.want(3, "[1 2 3]")
		w.settle(done(&b[0]), done(&b[0])).want("OK", "OK")
		w.settle(done(&b[0])).want("OK")
		w.settle(retry(&b[0], "no")).want(refuse.CodeInvalidArgument)
		third := w.settle(dead(&b[2], "no"))
		again := w.settle(dead(&b[2], "no"))
		third.want("open")
		w.settle(dead(&b[1], "no")).want("OK")
		third.want(refuse.CodeStaleLease)
		again.want(refuse.CodeStaleLease)
		w.settle(done(&b[0])).want("OK") // the lease is over
		w.settle(dead(&b[1], "no")).want("OK")
		w.settle(done(&b[1])).want(refuse.CodeStaleLease)
		w.settle(done(&b[2])).want(refuse.CodeStaleLease)
		next := w.want(1, "[3]")
		w.settle(done(&b[2])).want(refuse.CodeStaleLease) // the old token, of a packet that is held again
		w.allDone(next)
	})
}

// A settlement without a session, as over HTTP, finds its lease by the token. One that waits for an
// earlier packet times out, and still takes effect.
func TestUnarySettlements(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 3)
		b, err := d.service.Pull(context.Background(), PullConfig{Group: "g"})
		if err != nil || seqs(b) != "[1 2 3]" {
			t.Fatalf("pulled %s, %v", seqs(b), err)
		}
		start := time.Now()
		out, err := d.service.Settle(context.Background(), "g", []Settlement{done(&b[1]), dead(&b[2], "no")})
		if err != nil || len(out) != 2 || out[1].Refusal == nil || out[1].Refusal.Code != refuse.CodeUnavailable || out[1].Seq != 3 {
			t.Fatalf("settled before their turn: %+v, %v", out, err)
		}
		if waited := time.Since(start); waited != d.service.cfg.SettleWait {
			t.Errorf("answered after %v", waited)
		}
		if out, err := d.service.Settle(context.Background(), "g", []Settlement{done(&b[0])}); err != nil || out[0].Refusal != nil {
			t.Fatalf("settled the first: %+v, %v", out, err)
		}
		actorstest.Pass(0)
		info := d.lookup("r", 3)
		if info.Groups[0].State != "dead" {
			t.Errorf("the last one is %s", info.Groups[0].State)
		}
		if _, err := d.service.Settle(context.Background(), "nobody", nil); actorstest.RefusalIn(err) == nil || actorstest.RefusalIn(err).Code != refuse.CodeNotFound {
			t.Errorf("settled in an unknown group: %v", err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		d.send("s", 2)
		c, err := d.service.Pull(context.Background(), PullConfig{Group: "g"})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := d.service.Settle(ctx, "g", []Settlement{dead(&c[1], "no")}); err == nil {
			t.Error("a call that was given up got an answer")
		}
	})
}

func (d *deliveryHarness) lookup(repo string, seq repository.Seq) *query.PacketInfo {
	d.t.Helper()
	info, err := d.queries.Lookup(d.t.Context(), repo, query.PacketName{Seq: seq})
	if err != nil {
		d.t.Fatalf("look up %s %d: %v", repo, seq, err)
	}
	return info
}

// A lease expires after its full length. Its worker's settlements are then refused, and the next
// worker gets a higher token.
func TestLeaseExpires(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.group("g", func(c *repository.GroupConfig) { c.BackoffBaseMs, c.JitterPercent = 1000, 0 })
		d.send("r", 2)
		slow := d.open(SessionConfig{Credit: 2, LeaseMs: 5000})
		b := slow.want(2, "[1 2]")
		if until := time.Until(time.UnixMilli(b[0].ExpiresMs)); until > 5*time.Second || until < 4900*time.Millisecond {
			t.Errorf("promised for %v", until)
		}
		other := d.open(SessionConfig{Credit: 10})
		actorstest.Pass(4900 * time.Millisecond)
		other.nothing()
		if info := d.lookup("r", 1); info.Groups[0].State != "leased" {
			t.Errorf("before its end it is %s", info.Groups[0].State)
		}
		actorstest.Pass(200 * time.Millisecond)
		if info := d.lookup("r", 1); info.Groups[0].State != "waiting" {
			t.Errorf("after its end it is %s", info.Groups[0].State)
		}
		again := other.want(1, "[1]") // alone, after its back-off: it may be what killed the worker
		if again[0].Attempt != 2 || again[0].Token <= b[0].Token {
			t.Errorf("the next lease: %+v", again[0])
		}
		slow.Close() // or it would have its share of what comes
		slow.settle(done(&b[0])).want(refuse.CodeStaleLease)
		other.allDone(again)
		rest := other.want(1, "[2]")
		if rest[0].Attempt != 1 {
			t.Errorf("the second packet was charged: attempt %d", rest[0].Attempt)
		}
	})
}

// TestPauseOfTheNodeIsNoLeaseTime: while the node is paused no worker can renew or settle. Its lease goes on afterwards.
func TestPauseOfTheNodeIsNoLeaseTime(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		begin := time.Now()
		d := newDeliveryHarness(t, func(s *harnessSettings) {
			s.delivery.Mono = func() time.Duration { // paused for a minute, a second after its start
				ran := time.Since(begin)
				return max(min(ran, time.Second), ran-time.Minute)
			}
		})
		d.group("g", nil)
		d.send("r", 1)
		w := d.open(SessionConfig{Credit: 1, LeaseMs: 5000})
		b := w.want(1, "[1]")
		actorstest.Pass(62 * time.Second)
		if info := d.lookup("r", 1); info.Groups[0].State != "leased" {
			t.Errorf("after a pause it is %s", info.Groups[0].State)
		}
		w.settle(done(&b[0])).want("OK")
	})
}

// A settlement that takes effect restarts the lease's deadline.
func TestSettlingProlongs(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 8)
		w := d.open(SessionConfig{Credit: 10, LeaseMs: 1000})
		b := w.want(8, "[1 2 3 4 5 6 7 8]")
		for i := range b {
			actorstest.Pass(900 * time.Millisecond)
			w.settle(done(&b[i])).want("OK")
		}
	})
}

// The credit of an expired lease stays in use until the worker is heard from. Otherwise a hung
// worker would get lane after lane, and use up an attempt of each.
func TestHungWorkerGetsNoMore(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.group("g", func(c *repository.GroupConfig) { c.MaxAttempts, c.BackoffMaxMs = 100, 1000 })
		for _, repo := range []string{"a", "b", "c"} {
			d.send(repo, 1)
		}
		w := d.open(SessionConfig{Credit: 2, LeaseMs: 1000})
		w.take(2)
		actorstest.Pass(time.Minute)
		w.nothing()
		if n := w.Held(); n != 2 {
			t.Errorf("%d packets count as held, want 2", n)
		}
		w.SetCredit(2)
		w.take(2)
	})
}

func TestSettleOutcomesAsRefusals(t *testing.T) {
	for code, want := range map[repository.Code]*refuse.Refusal{
		repository.OK: nil, repository.Stale: refusedStale, repository.UnknownGroup: refusedStale,
		repository.Void: refuse.NotLeader, repository.Gap: refuse.StateUnreadable,
	} {
		testkit.Equal(t, "settlement", (&settleOp{leader: &partitionLeader{}, out: repository.SettleOutcome{Code: code}}).refusal(), want)
	}
	for err, want := range map[error]*refuse.Refusal{refuse.Unknown: refusedSettleUnknown, fakeraft.ErrLeadershipLost: refusedSettleUnknown, refuse.Stopping: refuse.Stopping} {
		testkit.Equal(t, "undecided settlement", (&settleOp{err: err}).refusal(), want)
	}
}
