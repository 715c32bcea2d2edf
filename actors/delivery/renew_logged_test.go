package delivery

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

// withPulledLease runs f with one partition. An anonymous worker has just pulled the three packets of "r" for a minute.
func withPulledLease(t *testing.T, maxAttempts uint64, f func(t *testing.T, d *deliveryHarness, held []Delivery)) {
	t.Helper()
	withDelivery(t, func(s *harnessSettings) { s.relay.Partitions = 1 }, func(t *testing.T, d *deliveryHarness) {
		d.update(func(c *repository.GroupConfig) { c.MaxAttempts = maxAttempts })
		d.send("r", 3)
		held := d.pull(PullConfig{LeaseMs: 60_000})
		testkit.Equal(t, "pulled", seqs(held), "[1 2 3]")
		f(t, d, held)
	})
}

func leaseFor(x *Delivery, length time.Duration) LeaseRef {
	return LeaseRef{Repo: x.Repo, Token: x.Token, LeaseMs: new(uint32(length.Milliseconds()))}
}

func packetFor(x *Delivery, length time.Duration) LeaseRef {
	ref := leaseFor(x, length)
	ref.Seq = x.Seq
	return ref
}

// mustRenew returns the time that the last reply promises.
func (d *deliveryHarness) mustRenew(list ...LeaseRef) (left time.Duration) {
	d.t.Helper()
	for _, x := range testkit.Must(d.service.Renew(d.t.Context(), "g", list)) {
		testkit.Equal(d.t, "refusal of a renewal", x.Refusal, nil)
		left = time.Duration(x.ExpiresMs-time.Now().UnixMilli()) * time.Millisecond
	}
	return left
}

func (d *deliveryHarness) mustFinish(x *Delivery) {
	d.t.Helper()
	testkit.Equal(d.t, "refusal of a settlement", testkit.Must(d.service.Settle(d.t.Context(), "g", []Settlement{done(x)}))[0].Refusal, nil)
}

func (d *deliveryHarness) isLeased(repo string) (leased bool) {
	testkit.NoError(d.t, d.partition(repo).View(func(m *repository.View) error {
		info, err := m.Lane(1, []byte(repo))
		leased = info.Token != 0
		return err
	}))
	return leased
}

// wantEndIn checks when the lease of "r" ends.
func (d *deliveryHarness) wantEndIn(left time.Duration) {
	d.t.Helper()
	if left > 0 {
		actorstest.Pass(left - time.Millisecond)
		testkit.Equal(d.t, "leased just before its end", d.isLeased("r"), true)
	}
	actorstest.Pass(min(left, time.Millisecond))
	testkit.Equal(d.t, "leased at its end", d.isLeased("r"), false)
}

func TestRenewalWithALengthSetsTheEnd(t *testing.T) {
	for _, length := range []time.Duration{time.Millisecond, 10 * time.Second, time.Hour} {
		withPulledLease(t, 5, func(t *testing.T, d *deliveryHarness, held []Delivery) {
			testkit.Equal(t, "promised", d.mustRenew(leaseFor(&held[0], length)), length)
			d.mustFinish(&held[0])
			d.wantEndIn(length)
			testkit.Equal(t, "attempt", d.pull(PullConfig{WaitMs: 5000})[0].Attempt, 2)
		})
	}
}

func TestPlainRenewalNeverShortensAStoredEnd(t *testing.T) {
	withPulledLease(t, 5, func(t *testing.T, d *deliveryHarness, held []Delivery) {
		d.mustRenew(leaseFor(&held[0], 2*time.Minute))
		actorstest.Pass(time.Second)
		testkit.Equal(t, "promised", d.mustRenew(refOf(&held[0])), 119*time.Second)
		actorstest.Pass(100 * time.Second)
		testkit.Equal(t, "promised later", d.mustRenew(refOf(&held[0])), time.Minute)
		actorstest.Pass(10 * time.Second)
		d.reelect("r")
		d.wantEndIn(50*time.Second + takeoverMargin)
	})
}

// Workers subtract the lease's length from a delivery's expiry, to estimate the node's clock.
func TestRedeliveryOfAnExtendedLeaseStatesItsOwnLength(t *testing.T) {
	withPulledLease(t, 5, func(t *testing.T, d *deliveryHarness, _ []Delivery) {
		d.send("other", 1)
		pull := PullConfig{LeaseMs: 60_000, Worker: "w"}
		d.mustRenew(leaseFor(&d.pull(pull)[0], time.Hour))
		testkit.Equal(t, "time left", d.pull(pull)[0].ExpiresMs-time.Now().UnixMilli(), 60_000)
	})
}

func TestNewLeaderKeepsAStoredEnd(t *testing.T) {
	for name, change := range map[string]func(*deliveryHarness){"election": func(d *deliveryHarness) { d.reelect("r") }, "split": (*deliveryHarness).split} {
		for length, want := range map[time.Duration]time.Duration{
			10 * time.Minute: 10*time.Minute - 10*time.Second + takeoverMargin, 30 * time.Second: 20*time.Second + takeoverMargin, 11 * time.Second: takeoverGrace,
		} {
			t.Run(fmt.Sprint(name, " ", length), func(t *testing.T) {
				withPulledLease(t, 5, func(_ *testing.T, d *deliveryHarness, held []Delivery) {
					d.mustRenew(leaseFor(&held[0], length))
					actorstest.Pass(10 * time.Second)
					change(d)
					d.wantEndIn(want)
				})
			})
		}
	}
}

func TestOnlyUnlimitedAttemptsStoreTheEndAtTheGrant(t *testing.T) {
	for maxAttempts, want := range map[uint64][2]time.Duration{0: {20 * time.Second, 20*time.Second + takeoverMargin}, 5: {time.Minute, time.Minute}} {
		withPulledLease(t, maxAttempts, func(_ *testing.T, d *deliveryHarness, held []Delivery) {
			actorstest.Pass(40 * time.Second)
			d.mustFinish(&held[0])
			d.wantEndIn(want[0])
		})
		withPulledLease(t, maxAttempts, func(_ *testing.T, d *deliveryHarness, _ []Delivery) {
			actorstest.Pass(40 * time.Second)
			d.reelect("r")
			d.wantEndIn(want[1])
		})
	}
}

func TestLeaseEndsWithItsLastUnsettledPacket(t *testing.T) {
	for name, c := range map[string]struct {
		then func(d *deliveryHarness, held []Delivery)
		left time.Duration
	}{
		"nothing is settled":     {func(*deliveryHarness, []Delivery) {}, 10 * time.Minute},
		"the longest is settled": {func(d *deliveryHarness, held []Delivery) { d.mustFinish(&held[0]) }, time.Minute},
		"a later one is settled": {func(d *deliveryHarness, held []Delivery) {
			d.mustRenew(packetFor(&held[2], time.Hour))
			d.mustFinish(&held[2])
		}, 10 * time.Minute},
		"the whole lease changes": {func(d *deliveryHarness, held []Delivery) { d.mustRenew(leaseFor(&held[0], time.Second)) }, time.Second},
		"the others have passed": {func(d *deliveryHarness, held []Delivery) {
			actorstest.Pass(2 * time.Minute)
			d.mustFinish(&held[0])
		}, 0},
		"the shorter end is logged": {func(d *deliveryHarness, held []Delivery) {
			d.mustFinish(&held[0])
			actorstest.Pass(time.Second)
			d.reelect("r")
		}, 59*time.Second + takeoverMargin},
		"a new leader knows only the end": {func(d *deliveryHarness, held []Delivery) {
			d.reelect("r")
			d.mustFinish(&held[0])
		}, 10*time.Minute + takeoverMargin},
	} {
		t.Run(name, func(t *testing.T) {
			withPulledLease(t, 5, func(_ *testing.T, d *deliveryHarness, held []Delivery) {
				d.mustRenew(packetFor(&held[0], 10*time.Minute), packetFor(&held[1], 0))
				c.then(d, held)
				d.wantEndIn(c.left)
			})
		})
	}
}

func TestNextPullFindsPacketsThatWereRenewedWithZero(t *testing.T) {
	for maxAttempts, want := range map[uint64][]uint32{0: {2, 2, 2}, 5: {2}} {
		withPulledLease(t, maxAttempts, func(t *testing.T, d *deliveryHarness, held []Delivery) {
			start := time.Now()
			d.mustRenew(packetFor(&held[2], 0), packetFor(&held[0], 0))
			testkit.Equal(t, "pulled while packet 2 is held", len(d.pull(PullConfig{})), 0)
			d.mustRenew(packetFor(&held[1], 0))
			var attempts []uint32
			for _, x := range d.pull(PullConfig{}) {
				attempts = append(attempts, x.Attempt)
			}
			testkit.Equal(t, "attempts, and time taken", []any{attempts, time.Since(start)}, []any{want, time.Duration(0)})
		})
	}
}

func TestRenewalWithZeroFreesTheWorkersCredit(t *testing.T) {
	withPulledLease(t, 5, func(_ *testing.T, d *deliveryHarness, _ []Delivery) {
		d.send("other", 1)
		w := d.open(SessionConfig{Credit: 1})
		w.renew(leaseFor(&w.take(1)[0], 0))
		testkit.Equal(d.t, "delivered again", seqs(w.atOnce()), "[1]")
	})
}

func TestRenewalsOfOneCallShareAnEntry(t *testing.T) {
	withPulledLease(t, 5, func(t *testing.T, d *deliveryHarness, _ []Delivery) {
		d.fill(100, 1)
		var list []LeaseRef
		for i, x := range d.pull(PullConfig{Max: 100}) {
			list = append(list, packetFor(&x, time.Duration(i%2)*time.Hour))
		}
		actorstest.Pass(0)
		before := d.entries()
		d.mustRenew(list...)
		testkit.Equal(t, "renewals, entries", []any{len(list), d.entries() - before}, []any{100, uint64(1)})
	})
}

func TestRenewalsWithALengthThatAreRefused(t *testing.T) {
	refusalOf := func(d *deliveryHarness, x LeaseRef) string {
		r := testkit.Must(d.service.Renew(d.t.Context(), "g", []LeaseRef{x}))[0].Refusal
		return r.Code + " " + r.Field
	}
	withPulledLease(t, 5, func(t *testing.T, d *deliveryHarness, held []Delivery) {
		d.mustFinish(&held[0])
		d.mustFinish(&held[2])
		token := held[0].Token
		for _, c := range []struct {
			ref  LeaseRef
			want string
		}{
			{packetFor(&held[0], 0), "INVALID_ARGUMENT sequence"},
			{packetFor(&held[2], 0), "INVALID_ARGUMENT sequence"},
			{packetFor(&Delivery{Repo: "r", Token: token, Seq: 4}, 0), "INVALID_ARGUMENT sequence"},
			{LeaseRef{Repo: "r", Token: token, Seq: 2}, "INVALID_ARGUMENT lease_ms"},
			{leaseFor(&held[1], 12*time.Hour+time.Millisecond), "INVALID_ARGUMENT lease_ms"},
			{leaseFor(&Delivery{Repo: "r", Token: token + 1}, 0), "STALE_LEASE lease_token"},
		} {
			testkit.Equal(t, "refusal", refusalOf(d, c.ref), c.want)
		}
		d.wantEndIn(time.Minute)
	})
}

func TestRenewalWithALengthWaitsForItsEntry(t *testing.T) {
	withPulledLease(t, 5, func(t *testing.T, d *deliveryHarness, held []Delivery) {
		w, release := d.open(SessionConfig{Credit: 1}), d.taps[0].holdCommands()
		w.Drain()
		first := w.renew(leaseFor(&held[0], 0))
		if x, ok := first.answer(0); ok {
			t.Fatalf("answered before its entry: %+v", x)
		}
		d.reelect("r")
		x, _ := first.answer(0)
		testkit.Equal(t, "answer after the term", x.Refusal, refuse.NotLeader)
		release() // the command of the earlier term must not end the lease
		d.wantEndIn(59 * time.Second)
	})
}

func TestNewLeaderDoesNotRestartALongLease(t *testing.T) {
	const margin = 2 * time.Minute
	elect := func(d *deliveryHarness, _ []Delivery) { d.reelect("r") }
	for name, c := range map[string]struct {
		after10Minutes func(d *deliveryHarness, held []Delivery)
		left           time.Duration
	}{
		"nothing happens":  {func(*deliveryHarness, []Delivery) {}, 30*time.Minute + margin},
		"another election": {elect, 30*time.Minute + margin},
		"the end passes": {func(d *deliveryHarness, _ []Delivery) {
			actorstest.Pass(20 * time.Minute)
			d.reelect("r")
			actorstest.Pass(11 * time.Minute)
		}, margin - time.Minute},
		"a split":      {func(d *deliveryHarness, _ []Delivery) { d.split() }, 30*time.Minute + margin},
		"a renewal":    {func(d *deliveryHarness, held []Delivery) { d.mustRenew(refOf(&held[0])) }, 40*time.Minute + margin},
		"a settlement": {func(d *deliveryHarness, held []Delivery) { d.mustFinish(&held[0]) }, 40*time.Minute + margin},
	} {
		t.Run(name, func(t *testing.T) {
			withDelivery(t, func(s *harnessSettings) { s.relay.Partitions = 1 }, func(_ *testing.T, d *deliveryHarness) {
				d.send("r", 3)
				held := d.pull(PullConfig{LeaseMs: 3_600_000})
				actorstest.Pass(10 * time.Minute)
				c.after10Minutes(d, held)
				actorstest.Pass(20 * time.Minute)
				elect(d, held)
				d.wantEndIn(c.left)
			})
		})
	}
}

func TestOnlyTheFirstNewLeaderRestartsASilentWorkersLease(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		then func(d *deliveryHarness, held []Delivery)
		left time.Duration
	}{
		"nothing happens": {func(*deliveryHarness, []Delivery) {}, 50 * s},
		"another election": {func(d *deliveryHarness, _ []Delivery) {
			d.reelect("r")
			actorstest.Pass(21 * s)
		}, 30 * s},
		"the end is near": {func(*deliveryHarness, []Delivery) { actorstest.Pass(48 * s) }, 10 * s},
		"a split":         {func(d *deliveryHarness, _ []Delivery) { d.split() }, 50 * s},
		"a renewal":       {func(d *deliveryHarness, held []Delivery) { d.mustRenew(refOf(&held[0])) }, 80 * s},
		"a settlement":    {func(d *deliveryHarness, held []Delivery) { d.mustFinish(&held[0]) }, 80 * s},
		"a later leader's renewal": {func(d *deliveryHarness, held []Delivery) {
			d.reelect("r")
			d.mustRenew(refOf(&held[0]))
			actorstest.Pass(21 * s)
		}, 80 * s},
		"a renewal while the rest is logged": {func(d *deliveryHarness, held []Delivery) {
			actorstest.Pass(9*s - 10*time.Millisecond)
			_, _ = d.service.Renew(d.t.Context(), "g", []LeaseRef{{Repo: "r", Token: held[0].Token + 1}}) // delays the next round
			d.mustRenew(refOf(&held[0]))
		}, 80 * s},
	} {
		t.Run(name, func(t *testing.T) {
			withDelivery(t, func(s *harnessSettings) { s.relay.Partitions = 1 }, func(_ *testing.T, d *deliveryHarness) {
				d.send("r", 3)
				held := d.pull(PullConfig{LeaseMs: 80_000})
				actorstest.Pass(20 * s)
				d.reelect("r")
				actorstest.Pass(31 * s)
				c.then(d, held)
				d.reelect("r")
				d.wantEndIn(c.left)
			})
		})
	}
}

func TestClockStepDoesNotShortenALongLease(t *testing.T) {
	var step atomic.Int64
	nowMs := func() int64 { return time.Now().UnixMilli() + step.Load() }
	withDelivery(t, func(s *harnessSettings) { s.relay.NowMs, s.delivery.NowMs = nowMs, nowMs }, func(_ *testing.T, d *deliveryHarness) {
		d.send("r", 1)
		d.pull(PullConfig{LeaseMs: 3_600_000})
		actorstest.Pass(10 * time.Minute)
		step.Store((3 * time.Hour).Milliseconds())
		d.reelect("r")
		d.wantEndIn(52 * time.Minute)
	})
}
