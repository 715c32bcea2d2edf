package delivery

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

// renewReplies collects the answers to one call of Renew.
type renewReplies struct {
	mu  sync.Mutex
	got map[int]RenewReply
}

func (w *testWorker) renew(list ...LeaseRef) *renewReplies {
	r := &renewReplies{got: map[int]RenewReply{}}
	w.Renew(list, func(part []RenewReply) {
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, x := range part {
			if _, twice := r.got[x.Index]; twice {
				w.d.t.Errorf("renewal %d answered twice", x.Index)
			}
			r.got[x.Index] = x
		}
	})
	return r
}

// answer returns reply i; ok is false if it has not arrived.
func (r *renewReplies) answer(i int) (x RenewReply, ok bool) {
	actorstest.Pass(time.Second)
	r.mu.Lock()
	defer r.mu.Unlock()
	x, ok = r.got[i]
	return x, ok
}

func refOf(x *Delivery) LeaseRef { return LeaseRef{Repo: x.Repo, Token: x.Token} }

func TestRenewalProlongs(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 1)
		w := d.open(SessionConfig{Credit: 10, LeaseMs: 5000})
		b := w.want(1, "[1]")
		for range 10 {
			actorstest.Pass(3 * time.Second)
			sent := time.Now()
			x, ok := w.renew(refOf(&b[0])).answer(0)
			if !ok || x.Refusal != nil || x.Token != b[0].Token {
				t.Fatalf("renewal: %+v, answered %v", x, ok)
			}
			if want := sent.Add(5 * time.Second).UnixMilli(); x.ExpiresMs != want {
				t.Errorf("promised until %d, want %d: a full lease from when the renewal came", x.ExpiresMs, want)
			}
		}
		w.allDone(b)
	})
}

// A renewal needs a barrier that started after it arrived, because a newer leader may have ended
// the lease.
func TestRenewalWaitsForItsBarrier(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 1)
		w := d.open(SessionConfig{Credit: 10, LeaseMs: 10_000})
		b := w.want(1, "[1]")
		p := d.tap("r")
		release := p.holdBarriers()
		first := w.renew(refOf(&b[0]))
		if _, ok := first.answer(0); ok {
			t.Fatal("answered without its barrier")
		}
		second := w.renew(refOf(&b[0])) // came after the barrier began
		release(nil)
		release = p.holdBarriers()
		if x, ok := first.answer(0); !ok || x.Refusal != nil {
			t.Errorf("the first: %+v, %v", x, ok)
		}
		if _, ok := second.answer(0); ok {
			t.Fatal("answered by a barrier that began before it came")
		}
		release(nil)
		if x, ok := second.answer(0); !ok || x.Refusal != nil {
			t.Errorf("the second: %+v, %v", x, ok)
		}
	})
}

// A barrier that fails renews nothing.
func TestRenewalThatIsNotConfirmed(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 1)
		w := d.open(SessionConfig{Credit: 10, LeaseMs: 5000})
		b := w.want(1, "[1]")
		actorstest.Pass(3 * time.Second)
		release := d.tap("r").holdBarriers()
		r := w.renew(refOf(&b[0]))
		actorstest.Pass(time.Second)
		release(refuse.Unknown)
		if x, ok := r.answer(0); !ok || x.Refusal == nil || x.Refusal.Code != refuse.CodeUnavailable {
			t.Errorf("got %+v, %v", x, ok)
		}
		actorstest.Pass(500 * time.Millisecond)
		if x, ok := w.renew(refOf(&b[0])).answer(0); !ok || x.Refusal == nil || x.Refusal.Code != refuse.CodeStaleLease {
			t.Errorf("after the lease's time: got %+v, %v", x, ok)
		}
	})
}

// A former leader that was paused does not know the leases of its successor. If it called one stale, the worker would drop its work.
func TestUnknownLeaseIsStaleOnlyAtAConfirmedLeader(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 1)
		w := d.open(SessionConfig{Credit: 10})
		newer := refOf(&w.want(1, "[1]")[0])
		newer.Token++
		release := d.tap("r").holdBarriers()
		r := w.renew(newer)
		actorstest.Pass(time.Second)
		release(refuse.NotLeader)
		if x, ok := r.answer(0); !ok || x.Refusal == nil || x.Refusal.Code != refuse.CodeUnavailable {
			t.Errorf("got %+v, %v", x, ok)
		}
	})
}

// A barrier of an earlier leadership confirms nothing in the next one.
func TestRenewalOfALaterTerm(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 1)
		w := d.open(SessionConfig{Credit: 10, LeaseMs: 60_000})
		b := w.want(1, "[1]")
		p := d.tap("r")
		late := p.holdBarriers()
		first := w.renew(refOf(&b[0]))
		actorstest.Pass(time.Second)
		d.proposer.Resign(p.Group())
		actorstest.Pass(time.Second)
		if x, ok := first.answer(0); !ok || x.Refusal == nil || x.Refusal.Code != refuse.CodeUnavailable {
			t.Errorf("in the earlier term: %+v, %v", x, ok)
		}
		d.proposer.Lead(p.Group())
		actorstest.Pass(time.Second)
		p.mu.Lock()
		old := p.barriers
		p.barriers = nil
		p.mu.Unlock()
		second := w.renew(refOf(&b[0]))
		actorstest.Pass(time.Second)
		for _, done := range old {
			done(nil)
		}
		if x, ok := second.answer(0); ok {
			t.Fatalf("answered by a barrier of the earlier term: %+v", x)
		}
		late(nil)
		if x, ok := second.answer(0); !ok || x.Refusal != nil {
			t.Errorf("in the later term: %+v, %v", x, ok)
		}
	})
}

func TestRenewalsThatAreRefused(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("r", 1)
		w := d.open(SessionConfig{Credit: 10})
		b := w.want(1, "[1]")
		ref := refOf(&b[0])
		out, err := d.service.Renew(context.Background(), "g", []LeaseRef{
			{Repo: "", Token: 1}, {Repo: "r"}, {Repo: "r", Token: ref.Token + 1}, {Repo: "other", Token: ref.Token}, ref,
		})
		if err != nil {
			t.Fatal(err)
		}
		for i, want := range []string{refuse.CodeInvalidArgument, refuse.CodeInvalidArgument, refuse.CodeStaleLease, refuse.CodeStaleLease, "OK"} {
			got := "OK"
			if out[i].Refusal != nil {
				got = out[i].Refusal.Code
			}
			if got != want || out[i].Index != i {
				t.Errorf("renewal %d: %+v, want %s", i, out[i], want)
			}
		}
		if _, err := d.service.Renew(context.Background(), "nobody", nil); err == nil {
			t.Error("renewed in an unknown group")
		}
	})
}

// Renewals share read barriers, however many arrive.
func TestRenewalsShareRounds(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, func(s *harnessSettings) { s.relay.Partitions = 1 })
		d.group("g", func(c *repository.GroupConfig) { c.MaxBatch = 1 })
		for _, repo := range []string{"a", "b", "c", "d"} {
			d.send(repo, 1)
		}
		w := d.open(SessionConfig{Credit: 4})
		b := w.take(4)
		before := d.taps[0].rounds
		for range 100 {
			for i := range b {
				w.renew(refOf(&b[i]))
			}
			actorstest.Pass(10 * time.Millisecond)
		}
		if rounds := d.taps[0].rounds - before; rounds > 21 || rounds < 15 {
			t.Errorf("%d rounds in a second, want one in 50 ms", rounds)
		}
	})
}

func TestEachLeaseOfARenewalGetsItsOwnReply(t *testing.T) {
	withDelivery(t, func(s *harnessSettings) { s.relay.Partitions = 1 }, func(t *testing.T, d *deliveryHarness) {
		d.send("a", 1)
		a := d.pull(PullConfig{LeaseMs: 1000})[0]
		d.send("b", 1)
		b := d.pull(PullConfig{LeaseMs: 5000})[0]
		now := time.Now().UnixMilli()
		testkit.Equal(t, "replies", testkit.Must(d.service.Renew(t.Context(), "g", []LeaseRef{refOf(&a), {Repo: "x", Token: 1}, refOf(&b)})),
			[]RenewReply{{0, "a", a.Token, now + 1000, nil}, {1, "x", 1, 0, refusedStale}, {2, "b", b.Token, now + 5000, nil}})
	})
}
