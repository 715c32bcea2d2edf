package delivery

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

// A worker gives up packet 2 and keeps packet 1. Whatever then happens to packet 2 must not touch packet 1.
func TestWithdrawingAReturnedPacketKeepsTheLease(t *testing.T) {
	second := query.PacketName{Seq: 2}
	withdrawals := map[string]func(*deliveryHarness) []string{
		"cancel": func(d *deliveryHarness) []string {
			return testkit.Must(d.queries.Cancel(d.t.Context(), "r", second)).GetLeased()
		},
		"cancel in the group": func(d *deliveryHarness) []string {
			return testkit.Must(d.queries.CancelIn(d.t.Context(), testkit.Must(d.queries.GroupID("g")), "r", second)).GetLeased()
		},
		"erase": func(d *deliveryHarness) []string {
			return testkit.Must(d.queries.Erase(d.t.Context(), "r", second)).GetLeased()
		},
	}
	for name, withdraw := range withdrawals {
		for _, outcome := range []Outcome{OutcomeRelease, OutcomeRetry} {
			for packets, rest := range map[int]string{2: "[]", 3: "[3]"} {
				for _, elects := range []bool{false, true} {
					t.Run(fmt.Sprintf("%s, outcome %d, %d packets, election %v", name, outcome, packets, elects), func(t *testing.T) {
						withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
							d.send("r", packets)
							held := d.pull(PullConfig{Group: "g", Max: 3})
							returned := done(&held[1])
							returned.Outcome = outcome
							d.settleAtOnce(returned, "OK")
							testkit.Equal(t, "in flight in", withdraw(d), []string(nil))
							if elects {
								d.reelect("r")
							}
							d.settleAtOnce(done(&held[0]), "OK")
							d.settleAtOnce(done(&held[0]), "OK")
							d.settleAtOnce(done(&held[1]), stale)
							again := d.pull(PullConfig{Group: "g", Max: 3})
							testkit.Equal(t, "delivered afterwards", seqs(again), rest)
							for i := range again {
								testkit.Equal(t, "attempt", again[i].Attempt, uint32(1))
							}
						})
					})
				}
			}
		}
	}
}

func TestSupersedingAReturnedPacketKeepsTheLease(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.update(func(c *repository.GroupConfig) { c.NewestBy, c.StopSuperseded = "kind", true })
		d.sendOfKinds("r", "a", "b")
		held := d.pull(PullConfig{Group: "g", Max: 2})
		d.settleAtOnce(retry(&held[1], "no"), "OK")
		d.sendOfKinds("r", "b")
		d.settleAtOnce(done(&held[0]), "OK")
		testkit.Equal(t, "delivered afterwards", seqs(d.pull(PullConfig{Group: "g", Max: 3})), "[3]")
	})
}
