package api

import (
	"testing"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

func TestLaterSettlementsWaitForARefusedOne(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		order := settleOrder{}
		refuseNext := func(seq repository.Seq) {
			x := delivery.Settlement{Repo: "r", Token: 7, Seq: seq, Outcome: delivery.OutcomeDone}
			testkit.Equal(t, "refused", order.admit(&x, func() error { return refuse.Invalid("next", "no") }) != nil, true)
		}
		awaited := func(token repository.Token, seq repository.Seq, outcome delivery.Outcome) uint64 {
			order.forgetOld()
			if err := order.admit(&delivery.Settlement{Repo: "r", Token: token, Seq: seq, Outcome: outcome}, func() error { return nil }); err != nil {
				return ErrorOf(err).Expected
			}
			return 0
		}
		const done = delivery.OutcomeDone
		refuseNext(2)
		testkit.Equal(t, "an earlier packet, another lease, a later packet", []uint64{awaited(7, 1, done), awaited(8, 3, done), awaited(7, 3, done)}, []uint64{0, 0, 2})
		testkit.Equal(t, "as they are sent again", []uint64{awaited(7, 2, done), awaited(7, 4, done), awaited(7, 3, done), awaited(7, 4, done)}, []uint64{0, 3, 0, 0})
		refuseNext(5)
		testkit.Equal(t, "before and after a failure", []uint64{awaited(7, 6, done), awaited(7, 5, delivery.OutcomeRetry), awaited(7, 7, done)}, []uint64{5, 0, 0})
		refuseNext(8)
		<-time.After(resendPatience + time.Second)
		testkit.Equal(t, "if it is never sent again", awaited(7, 9, done), 0)
	})
}
