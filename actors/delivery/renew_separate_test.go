package delivery

import (
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

const messageGroup = "sqs/q.fifo/abcdefgh/g"

// withReceivedMessages runs f after a pull has leased three packets of a FIFO queue for an hour.
func withReceivedMessages(t *testing.T, f func(t *testing.T, d *deliveryHarness, held []Delivery)) {
	t.Helper()
	withDelivery(t, func(s *harnessSettings) { s.relay.Partitions = 1 }, func(t *testing.T, d *deliveryHarness) {
		d.update(func(c *repository.GroupConfig) { c.MaxAttempts, c.BackoffBaseMs, c.BackoffMaxMs = 0, 1, 1 })
		d.send(messageGroup, 3)
		f(t, d, d.wantPulled("[1 2 3]"))
	})
}

func (d *deliveryHarness) wantPulled(want string) []Delivery {
	d.t.Helper()
	list := d.pull(PullConfig{LeaseMs: 3600_000})
	testkit.Equal(d.t, "pulled", seqs(list), want)
	return list
}

// throughLeaderChanges runs a test without a change of leader, with elections, and with a split.
func throughLeaderChanges(t *testing.T, f func(t *testing.T, d *deliveryHarness, held []Delivery, change func())) {
	for name, change := range map[string]func(*deliveryHarness){
		"calm": func(*deliveryHarness) {}, "election": func(d *deliveryHarness) { d.reelect(messageGroup) }, "split": (*deliveryHarness).split,
	} {
		t.Run(name, func(t *testing.T) {
			withReceivedMessages(t, func(t *testing.T, d *deliveryHarness, held []Delivery) {
				f(t, d, held, func() { change(d) })
			})
		})
	}
}

func TestReleasedPacketReturnsWhileLaterOnesStayWithTheirWorker(t *testing.T) {
	throughLeaderChanges(t, func(t *testing.T, d *deliveryHarness, held []Delivery, change func()) {
		d.send(messageGroup, 1)
		d.mustRenew(packetFor(&held[0], 0))
		change()
		again := d.wantPulled("[1]")
		testkit.Equal(t, "attempt", again[0].Attempt, 2)
		d.mustFinish(&held[1])
		d.mustFinish(&again[0])
		testkit.Equal(t, "promised", d.mustRenew(packetFor(&held[2], time.Minute)), time.Minute)
		actorstest.Pass(time.Minute - time.Second)
		d.wantPulled("[]")
		last := d.pull(PullConfig{WaitMs: 2000})
		testkit.Prints(t, "after the minute, with attempts", "[3 4] 2 1", seqs(last), last[0].Attempt, last[1].Attempt)
	})
}

func TestEachPacketKeepsItsTimeUnderANewLeader(t *testing.T) {
	throughLeaderChanges(t, func(_ *testing.T, d *deliveryHarness, held []Delivery, change func()) {
		d.mustRenew(packetFor(&held[0], 2*time.Hour), packetFor(&held[1], time.Minute))
		change()
		actorstest.Pass(2 * time.Minute)
		d.wantPulled("[]")
		d.mustFinish(&held[0])
		actorstest.Pass(time.Second)
		d.mustFinish(&d.wantPulled("[2]")[0])
		actorstest.Pass(57 * time.Minute)
		d.wantPulled("[]")
		d.mustRenew(packetFor(&held[2], 0))
		d.wantPulled("[3]")
	})
}

func TestEarlierPacketsReturnBeforeAnExtendedOne(t *testing.T) {
	throughLeaderChanges(t, func(_ *testing.T, d *deliveryHarness, held []Delivery, change func()) {
		d.mustRenew(packetFor(&held[2], 2*time.Hour))
		change()
		actorstest.Pass(time.Hour + 2*time.Second)
		d.wantPulled("[1 2]")
		d.mustFinish(&held[2])
	})
}

func TestTokenOfAReturnedPacketIsStale(t *testing.T) {
	withReceivedMessages(t, func(t *testing.T, d *deliveryHarness, held []Delivery) {
		d.mustRenew(packetFor(&held[0], 0), packetFor(&held[1], time.Second))
		actorstest.Pass(2 * time.Second) // a stored time has a margin of one second
		foreign := held[2]
		foreign.Token++
		for _, x := range []*Delivery{&held[0], &held[1], &foreign} {
			renewal := testkit.Must(d.service.Renew(t.Context(), "g", []LeaseRef{packetFor(x, time.Hour)}))[0]
			settlement := testkit.Must(d.service.Settle(t.Context(), "g", []Settlement{done(x)}))[0]
			testkit.Equal(t, "codes", []string{renewal.Refusal.Code, settlement.Refusal.Code}, []string{refuse.CodeStaleLease, refuse.CodeStaleLease})
		}
		d.wantPulled("[1 2]")
	})
}

func TestRequestsThatMeetTheEndOfTheirLeaseStillApply(t *testing.T) {
	withReceivedMessages(t, func(t *testing.T, d *deliveryHarness, held []Delivery) {
		w, release := d.open(SessionConfig{Credit: 1}), d.taps[0].holdCommands()
		w.Drain()
		w.renew(packetFor(&held[0], 0))
		actorstest.Pass(0)
		renewal, settlement := w.renew(packetFor(&held[2], 0)), w.settle(done(&held[1]))
		release()
		settlement.want("OK")
		x, answered := renewal.answer(0)
		testkit.Prints(t, "renewal", "true <nil>", answered, x.Refusal)
		d.wantPulled("[1 3]")
	})
}
