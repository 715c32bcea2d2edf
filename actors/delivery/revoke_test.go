package delivery

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// withCancel is withDelivery at the feature level that allows a cancel.
func withCancel(t *testing.T, f func(t *testing.T, d *deliveryHarness)) {
	t.Helper()
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.configure(func(c *repository.Config) { c.DedupWindowMs = 60_000 })
		f(t, d)
	})
}

func (d *deliveryHarness) sendWithID(id string) {
	d.t.Helper()
	if a := d.publish(actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: id, Content: []byte("content")}))[0]; a.refusal != nil {
		d.t.Fatal(a.refusal)
	}
}

func refusalText(err error) string {
	if r, ok := errors.AsType[*refuse.Refusal](err); ok {
		return r.Code + " " + r.Field
	}
	return fmt.Sprint(err)
}

func TestCancelRevokesTheLeaseAndReturnsItsCredit(t *testing.T) {
	withCancel(t, func(t *testing.T, d *deliveryHarness) {
		notices := make(chan RenewReply, 1)
		d.send("r", 3)
		w := d.open(SessionConfig{Credit: 3, OnRevoked: func(x RenewReply) { notices <- x }})
		old := w.want(3, seqs([]Delivery{{Repo: "r", Seq: 1}, {Repo: "r", Seq: 2}, {Repo: "r", Seq: 3}}))
		early := w.settle(dead(&old[2], "no")) // it waits for the packets before it
		x := testkit.Must(d.queries.Cancel(t.Context(), "r", query.PacketName{Seq: 2}))
		testkit.Equal(t, "outcome", fmt.Sprint(x.Cancelled, x.Groups, x.Leased), "true [g] [g]")
		notice := <-notices
		testkit.Equal(t, "notice", fmt.Sprint(notice.Token, refusalText(notice.Refusal)), fmt.Sprint(old[0].Token, "STALE_LEASE revoked"))
		early.want("STALE_LEASE")

		again := w.want(2, seqs([]Delivery{{Repo: "r", Seq: 1}, {Repo: "r", Seq: 3}}))
		testkit.Equal(t, "uncharged, under a higher token", again[0].Attempt == 1 && again[0].Token > old[0].Token, true)
		renewed := testkit.Must(d.service.Renew(t.Context(), "g", []LeaseRef{refOf(&old[0])}))
		settled := testkit.Must(d.service.Settle(t.Context(), "g", dones(old[1:2])))
		testkit.Equal(t, "renewal", refusalText(renewed[0].Refusal), "STALE_LEASE revoked")
		testkit.Equal(t, "settlement", refusalText(settled[0].Refusal), "STALE_LEASE revoked")
		w.allDone(again)
	})
}

func TestRevocationDuringTheLoadOfLeasesIsNotLost(t *testing.T) {
	withCancel(t, func(t *testing.T, d *deliveryHarness) {
		notices := make(chan RenewReply, 1)
		d.send("r", 1)
		w := d.open(SessionConfig{OnRevoked: func(x RenewReply) { notices <- x }})
		w.take(1)
		pl := d.service.leaderOf("r")
		pl.mu.Lock()
		term, stop := pl.term, pl.stop
		pl.mu.Unlock()
		pl.suspendAll()
		pl.revoke([]repository.Revocation{{Group: w.s.g.id, Repo: "r", Token: 1, Session: w.Name()}})
		testkit.Equal(t, "postponed", len(pl.earlyRevocations), 1)
		pl.loadLeases(term, stop)
		testkit.Equal(t, "notice", (<-notices).Repo, "r")
	})
}

func TestCancelEndsTheWaitForAResult(t *testing.T) {
	withCancel(t, func(t *testing.T, d *deliveryHarness) {
		d.send("r", 3)
		answer := make(chan *waystationv1.PacketResult, 1)
		go func() {
			answer <- testkit.Must(d.queries.Result(t.Context(), query.ResultQuery{Repo: "r", Group: "g", Seq: 2, WaitMs: 60_000}))
		}()
		actorstest.Await(t, "the wait", func() bool { return d.partition("r").Watches() == 1 })
		testkit.Must(d.queries.Cancel(t.Context(), "r", query.PacketName{Seq: 2}))
		testkit.Equal(t, "result", (<-answer).State, query.ResultCancelled)
		info := testkit.Must(d.queries.Lookup(t.Context(), "r", query.PacketName{Seq: 2}))
		testkit.Equal(t, "lookup", fmt.Sprint(info.Groups[0].State, info.Stored), "cancelled<nil>")
	})
}

func TestCancelBySequenceRenewsTheID(t *testing.T) {
	withCancel(t, func(t *testing.T, d *deliveryHarness) {
		d.sendWithID("a")
		actorstest.Pass(3 * time.Minute)
		testkit.Must(d.queries.Cancel(t.Context(), "r", query.PacketName{ID: "1", OrSequence: true}))
		actorstest.Pass(50 * time.Second)
		d.sendWithID("a")
		x := testkit.Must(d.queries.Cancel(t.Context(), "r", query.PacketName{ID: "a"}))
		testkit.Equal(t, "repeated", fmt.Sprint(x.Sequence, x.Cancelled, x.Groups), "1 true [g]")
		for name, want := range map[query.PacketName]string{
			{Seq: 2}: "NOT_FOUND sequence", {ID: "b"}: "NOT_FOUND packet_id", {}: "INVALID_ARGUMENT sequence",
		} {
			_, err := d.queries.Cancel(t.Context(), "r", name)
			testkit.Equal(t, fmt.Sprint(name), refusalText(err), want)
		}
	})
}

func TestEraseFindsADeadLetterByItsForgottenID(t *testing.T) {
	withCancel(t, func(t *testing.T, d *deliveryHarness) {
		d.sendWithID("a")
		w := d.open(SessionConfig{})
		w.settle(dead(&w.take(1)[0], "no")).want("OK")
		actorstest.Pass(3 * time.Minute)
		x := testkit.Must(d.queries.Cancel(t.Context(), "r", query.PacketName{ID: "a"}))
		testkit.Equal(t, "a cancel is too late", fmt.Sprint(x.Sequence, x.Cancelled), "1 false")
		x = testkit.Must(d.queries.Erase(t.Context(), "r", query.PacketName{ID: "a"}))
		info := testkit.Must(d.queries.Lookup(t.Context(), "r", query.PacketName{ID: "a"}))
		testkit.Equal(t, "erased", fmt.Sprint(x.Index > 0, info.Stored, info.Groups[0].State), fmt.Sprint(true, nil, "cancelled"))
	})
}

func TestEraseByIDRemovesEveryPacketThatHadIt(t *testing.T) {
	withCancel(t, func(t *testing.T, d *deliveryHarness) {
		d.sendWithID("a")
		w := d.open(SessionConfig{})
		w.settle(dead(&w.take(1)[0], "no")).want("OK")
		actorstest.Pass(3 * time.Minute)
		d.sendWithID("a")
		x := testkit.Must(d.queries.Erase(t.Context(), "r", query.PacketName{ID: "a"}))
		testkit.Equal(t, "erased, others", fmt.Sprint(x.Sequence, x.Others, x.MoreMayExist), "2 [1] false")
		for seq := range repository.Seq(2) {
			testkit.Equal(t, "stored", testkit.Must(d.queries.Lookup(t.Context(), "r", query.PacketName{Seq: seq + 1})).Stored, nil)
		}
	})
}

func TestErasedResultIsNotServedFromMemory(t *testing.T) {
	withCancel(t, func(t *testing.T, d *deliveryHarness) {
		d.sendWithID("a")
		w := d.open(SessionConfig{})
		s := done(&w.take(1)[0])
		s.Result = []byte("secret")
		w.settle(s).want("OK")
		q := query.ResultQuery{Repo: "r", Group: "g", ID: "a", AllowEmpty: true}
		testkit.Equal(t, "before", string(testkit.Must(d.queries.Result(t.Context(), q)).Result), "secret")
		testkit.Must(d.queries.Erase(t.Context(), "r", query.PacketName{ID: "a"}))
		x := testkit.Must(d.queries.Result(t.Context(), q))
		testkit.Equal(t, "after", fmt.Sprint(x.State, x.Result != nil), fmt.Sprint(query.ResultDone, false))
	})
}

func TestEraseBySequenceClearsTheChecksumOfASettledPacket(t *testing.T) {
	withCancel(t, func(t *testing.T, d *deliveryHarness) {
		d.sendWithID("a")
		w := d.open(SessionConfig{})
		w.settle(done(&w.take(1)[0])).want("OK")
		testkit.Must(d.queries.Erase(t.Context(), "r", query.PacketName{Seq: 1}))
		d.partition("r").Read(func(m *repository.View) {
			seq, f, found, err := m.FindID([]byte("r"), []byte("a"), 0)
			testkit.Equal(t, "the id's record", fmt.Sprint(seq, f.Content, found, err), "1 0 true <nil>")
		})
	})
}
