package delivery

import (
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const stale = refuse.CodeStaleLease

// withAnyOrder runs f in a group that allows settling in any order. A worker holds the packets 1 to 4 under a lease of 5 s.
func withAnyOrder(t *testing.T, lateDone bool, f func(t *testing.T, w *testWorker, b []Delivery)) {
	t.Helper()
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.update(func(c *repository.GroupConfig) { c.LateDone, c.BackoffBaseMs, c.JitterPercent = lateDone, 10, 0 })
		d.send("r", 4)
		w := d.open(SessionConfig{Credit: 10, LeaseMs: 5000})
		f(t, w, w.want(4, "[1 2 3 4]"))
	})
}

// settleAtOnce settles without a session, and checks that the answers need no time.
func (d *deliveryHarness) settleAtOnce(x Settlement, want string) {
	d.t.Helper()
	start, code := time.Now(), "OK"
	if r := testkit.Must(d.service.Settle(d.t.Context(), "g", []Settlement{x}))[0].Refusal; r != nil {
		code = r.Code
	}
	if code != want || time.Since(start) > 10*time.Millisecond {
		d.t.Fatalf("packet %d is settled as %s after %v, want %s", x.Seq, code, time.Since(start), want)
	}
}

// deliveredUntilIdle settles all packets that arrive as done, and returns their sequences.
func (w *testWorker) deliveredUntilIdle() string {
	var all []Delivery
	for {
		actorstest.Pass(time.Second)
		list := w.Take(100, nil)
		if len(list) == 0 {
			return seqs(all)
		}
		w.allDone(list)
		all = append(all, list...)
	}
}

func (d *deliveryHarness) reelect(repo string) {
	d.proposer.Resign(d.partition(repo).Group())
	d.proposer.Lead(d.partition(repo).Group())
	actorstest.Pass(0)
}

func withNext(x Settlement, next *waystationv1.CodePacket) Settlement {
	x.Next, x.Result = []*waystationv1.CodePacket{next}, []byte("result")
	return x
}

func TestPacketDoneAheadNeverReturns(t *testing.T) {
	for name, end := range map[string]func(w *testWorker, b []Delivery){
		"failure": func(w *testWorker, b []Delivery) { w.settle(retry(&b[0], "no")).want("OK") },
		"return":  func(w *testWorker, b []Delivery) { w.Return([]LeaseRef{refOf(&b[0])}) },
		"expiry":  func(*testWorker, []Delivery) { actorstest.Pass(6 * time.Second) },
		"expiry under the next leader": func(w *testWorker, _ []Delivery) {
			w.d.reelect("r")
			actorstest.Pass(6 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withAnyOrder(t, false, func(t *testing.T, w *testWorker, b []Delivery) {
				w.d.settleAtOnce(done(&b[3]), "OK")
				w.settle(withNext(done(&b[1]), &waystationv1.CodePacket{Kind: "next"})).want("OK")
				testkit.Equal(t, "result", string(w.d.lookup("r", 2).Groups[0].Result), "result")
				end(w, b)
				actorstest.Pass(0)
				w.d.settleAtOnce(withNext(done(&b[1]), &waystationv1.CodePacket{Kind: "next"}), "OK")
				w.d.settleAtOnce(done(&b[2]), stale)
				w.SetCredit(10)
				testkit.Equal(t, "delivered", w.deliveredUntilIdle(), "[1 3 5]")
				w.d.settleAtOnce(done(&b[3]), "OK")
				w.d.settleAtOnce(done(&b[2]), stale)
			})
		})
	}
}

func TestFailureInTheSameCallKeepsWhatWasDoneBefore(t *testing.T) {
	withAnyOrder(t, false, func(t *testing.T, w *testWorker, b []Delivery) {
		w.settle(done(&b[2]), retry(&b[0], "no"), done(&b[3])).want("OK", "OK", stale)
		testkit.Equal(t, "delivered", w.deliveredUntilIdle(), "[1 2 4]")
	})
}

func TestSettlementsInOrderShareOneCommand(t *testing.T) {
	withAnyOrder(t, false, func(t *testing.T, w *testWorker, b []Delivery) {
		var first repository.Settle
		w.d.tap("r").changeNextSettle(func(s *repository.Settle) { first = *s })
		w.settle(done(&b[1]), done(&b[0]), done(&b[3]), done(&b[2])).want("OK", "OK", "OK", "OK")
		testkit.Equal(t, "through, ahead", []int{int(first.Through), len(first.Ahead)}, []int{4, 0})
	})
}

// Another leader has settled packets ahead, so this node's record of the lease is outdated.
func TestNextLeaderKnowsWhatWasDoneAhead(t *testing.T) {
	withAnyOrder(t, false, func(t *testing.T, w *testWorker, b []Delivery) {
		d, g := w.d, w.s.g.id
		d.command(d.partition("r"), func(e *repository.EntryBuilder) {
			e.AddSettle(&repository.Settle{Group: g, Repo: []byte("r"), Token: b[0].Token, Ahead: []repository.Seq{2, 4}})
		})
		d.reelect("r")
		w.want(2, "[1 3]")
		d.settleAtOnce(done(&b[1]), "OK")
		d.settleAtOnce(done(&b[3]), "OK")
		d.settleAtOnce(retry(&b[3], "no"), refuse.CodeInvalidArgument)
		d.settleAtOnce(done(&b[2]), "OK")
		d.send("r", 1)
		d.settleAtOnce(done(&b[0]), "OK")
		testkit.Equal(t, "attempt after the lease", w.want(1, "[5]")[0].Attempt, 1)
	})
}

func TestFailureOfALaterPacket(t *testing.T) {
	withAnyOrder(t, false, func(t *testing.T, w *testWorker, b []Delivery) {
		w.d.settleAtOnce(retry(&b[2], "no"), "OK")
		w.d.settleAtOnce(done(&b[3]), stale)
		w.d.settleAtOnce(done(&b[1]), "OK")
		w.d.settleAtOnce(done(&b[0]), "OK")
		testkit.Equal(t, "attempt", w.want(1, "[3]")[0].Attempt, 2)
	})
	withAnyOrder(t, false, func(_ *testing.T, w *testWorker, b []Delivery) {
		rejected := w.settle(dead(&b[1], "no"))
		actorstest.Pass(time.Second)
		rejected.want("open")
		w.d.settleAtOnce(done(&b[0]), "OK")
		rejected.want("OK")
	})
}

// Without the returned packets in the state, the next leader would wait for them, and the expiry would use up their attempt.
func TestNextLeaderKnowsWhatWasReturnedAhead(t *testing.T) {
	for _, outcome := range []Outcome{OutcomeRelease, OutcomeRetry} {
		withAnyOrder(t, false, func(t *testing.T, w *testWorker, b []Delivery) {
			returned := done(&b[2])
			returned.Outcome = outcome
			w.d.settleAtOnce(done(&b[1]), "OK")
			w.d.settleAtOnce(returned, "OK")
			w.d.reelect("r")
			w.want(1, "[1]")
			w.d.settleAtOnce(done(&b[3]), stale)
			w.d.settleAtOnce(done(&b[0]), "OK")
			actorstest.Pass(time.Second)
			again := w.Take(100, nil)
			testkit.Equal(t, "delivered", seqs(again), "[3 4]")
			testkit.Equal(t, "attempt", again[0].Attempt, 1)
		})
	}
}

// The client libraries settle in order without waiting for answers. If their next packets are refused, they fail the packet.
func TestStreamDoesNotOvertakeARefusedSettlement(t *testing.T) {
	withAnyOrder(t, false, func(t *testing.T, w *testWorker, b []Delivery) {
		w.settle(withNext(done(&b[0]), &waystationv1.CodePacket{Unordered: true})).want(refuse.CodeInvalidArgument)
		second := w.settle(done(&b[1]))
		actorstest.Pass(2 * time.Second)
		w.settle(retry(&b[0], "no")).want("OK")
		second.want(stale)
		testkit.Equal(t, "delivered", w.deliveredUntilIdle(), "[1 2 3 4]")
	})
}

func TestStreamWaitsBrieflyForResendsAfterAnElection(t *testing.T) {
	withAnyOrder(t, false, func(_ *testing.T, w *testWorker, b []Delivery) {
		w.d.reelect("r")
		second := w.settle(done(&b[1]))
		actorstest.Pass(resendWait - time.Millisecond)
		second.want("open")
		actorstest.Pass(2 * time.Millisecond)
		second.want("OK")
	})
}

func TestLateDone(t *testing.T) {
	withAnyOrder(t, true, func(t *testing.T, slow *testWorker, b []Delivery) {
		d := slow.d
		slow.Close()
		actorstest.Pass(6 * time.Second)
		w := d.open(SessionConfig{Credit: 10})
		again := w.want(1, "[1]")
		d.command(d.partition("r"), func(e *repository.EntryBuilder) { e.AddErase(&repository.Withdraw{Repo: []byte("r"), Seq: 4}) })
		for range 2 {
			d.settleAtOnce(withNext(done(&b[2]), &waystationv1.CodePacket{Kind: "next"}), "OK")
		}
		testkit.Equal(t, "result", string(d.lookup("r", 3).Groups[0].Result), "result")
		d.settleAtOnce(retry(&b[1], "no"), stale)
		d.settleAtOnce(done(&b[0]), "OK")
		if renewed := testkit.Must(d.service.Renew(t.Context(), "g", []LeaseRef{refOf(&again[0])})); renewed[0].Refusal == nil {
			t.Error("the current holder keeps its lease")
		}
		d.settleAtOnce(done(&again[0]), "OK")
		testkit.Equal(t, "delivered", w.deliveredUntilIdle(), "[2 5]")
	})
}

func TestLateDoneThatMeetsTheExpiry(t *testing.T) {
	withAnyOrder(t, true, func(t *testing.T, w *testWorker, b []Delivery) {
		release := w.d.tap("r").holdNextSettle()
		first := w.settle(done(&b[0]))
		actorstest.Pass(5001 * time.Millisecond)
		release()
		first.want("OK")
		testkit.Equal(t, "state", w.d.lookup("r", 1).Groups[0].State, "done")
	})
}
