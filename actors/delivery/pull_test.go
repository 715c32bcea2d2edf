package delivery

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

func (d *deliveryHarness) pull(cfg PullConfig) []Delivery {
	d.t.Helper()
	if cfg.Group == "" {
		cfg.Group = "g"
	}
	list, err := d.service.Pull(d.t.Context(), cfg)
	if err != nil {
		d.t.Fatalf("pull: %v", err)
	}
	return list
}

func TestPullTakesWhatIsThere(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		start := time.Now()
		if got := d.pull(PullConfig{}); len(got) != 0 {
			t.Errorf("pulled %s of nothing", seqs(got))
		}
		if waited := time.Since(start); waited > 100*time.Millisecond {
			t.Errorf("a pull that must not wait took %v", waited)
		}
		for i := range 4 {
			d.send(fmt.Sprint("r", i), 3)
		}
		first := d.pull(PullConfig{Max: 5, WaitMs: 10_000})
		if len(first) != 5 {
			t.Errorf("pulled %d of 12, want 5", len(first))
		}
		second := d.pull(PullConfig{Max: 100, WaitMs: 10_000})
		seen := map[string]bool{}
		for _, x := range append(first, second...) {
			key := fmt.Sprint(x.Repo, x.Seq)
			if seen[key] {
				t.Errorf("%s was pulled twice", key)
			}
			seen[key] = true
			if x.Attempt != 1 {
				t.Errorf("%s is attempt %d: what was not returned was charged", key, x.Attempt)
			}
		}
	})
}

// A pull waits for a first packet, and no longer than it was told.
func TestPullWaits(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		start := time.Now()
		if got := d.pull(PullConfig{WaitMs: 10_000}); len(got) != 0 {
			t.Errorf("pulled %s of nothing", seqs(got))
		}
		if waited := time.Since(start); waited != 10*time.Second {
			t.Errorf("waited %v for nothing", waited)
		}
		sent := make(chan struct{})
		go func() {
			defer close(sent)
			<-time.After(3 * time.Second)
			d.send("r", 2)
		}()
		start = time.Now()
		if got := d.pull(PullConfig{WaitMs: 10_000}); seqs(got) != "[1 2]" {
			t.Errorf("pulled %s", seqs(got))
		}
		if waited := time.Since(start); waited < 3*time.Second || waited > 3100*time.Millisecond {
			t.Errorf("waited %v for a packet that came after 3 s", waited)
		}
		<-sent
	})
}

func TestPullThatIsGivenUp(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if _, err := d.service.Pull(ctx, PullConfig{Group: "g", WaitMs: 10_000}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
		d.send("r", 1)
		if got := d.pull(PullConfig{}); seqs(got) != "[1]" || got[0].Attempt != 1 {
			t.Errorf("what the other pull did not take: %+v", got)
		}
	})
}

// Without a majority a new group cannot be created. The pull reports that soon after its wait.
func TestPullOfAGroupThatNobodyMakes(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		start := time.Now()
		_, err := d.service.Pull(t.Context(), PullConfig{Group: "nobody makes it", WaitMs: 1000})
		var refusal *refuse.Refusal
		if !errors.As(err, &refusal) || refusal.Code != refuse.CodeUnavailable || time.Since(start) > 10*time.Second {
			t.Errorf("after %v: %v", time.Since(start), err)
		}
	})
}

// A worker's open leases are returned first, and alone, because it may have crashed with them.
func TestPullUnderAName(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.send("a", 2)
		first := d.pull(PullConfig{Worker: "ci"})
		if seqs(first) != "[1 2]" {
			t.Fatalf("pulled %s", seqs(first))
		}
		d.send("b", 1)
		again := d.pull(PullConfig{Worker: "ci"})
		if seqs(again) != "[1 2]" || !again[0].Redelivered || again[0].Token != first[0].Token || again[0].Attempt != 1 {
			t.Errorf("pulled again: %+v", again)
		}
		out, err := d.service.Settle(context.Background(), "g", dones(again))
		if err != nil || out[0].Refusal != nil || out[1].Refusal != nil {
			t.Fatalf("settled: %+v, %v", out, err)
		}
		if got := d.pull(PullConfig{Worker: "ci"}); len(got) != 1 || got[0].Repo != "b" || got[0].Redelivered {
			t.Errorf("then: %+v", got)
		}
	})
}

func TestRepeatedPullStatesWhenTheLeaseEnds(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d, pull := newDeliveryHarness(t, nil), PullConfig{Worker: "ci", LeaseMs: 20_000}
		d.send("r", 3)
		held := d.pull(pull)
		actorstest.Pass(15 * time.Second)
		testkit.Equal(t, "time left", d.pull(pull)[0].ExpiresMs-time.Now().UnixMilli(), 5000)
		d.mustFinish(&held[0])
		actorstest.Pass(12 * time.Second)
		testkit.Equal(t, "time left after a settlement", d.pull(pull)[0].ExpiresMs-time.Now().UnixMilli(), 8000)
		d.reelect("r")
		actorstest.Pass(9 * time.Second)
		d.mustFinish(&held[1])
		actorstest.Pass(14 * time.Second)
		testkit.Equal(t, "the same under a new leader", d.pull(pull)[0].ExpiresMs-time.Now().UnixMilli(), 6000)
		d.wantEndIn(6 * time.Second)
	})
}

// A reply too large for the client would leave its packets leased and unprocessed.
func TestPullIsBoundedByBytes(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, func(s *harnessSettings) { s.delivery.TakeBytes = 100 << 10 })
		for i := range 30 {
			d.publish(actorstest.Packet(wire.PacketFields{RepoID: fmt.Sprint("r", i), Content: make([]byte, 20<<10)}))
		}
		seen := 0
		for seen < 30 {
			got, size := d.pull(PullConfig{Max: 1000, WaitMs: 1000}), 0
			for i := range got {
				size += len(got[i].Packet)
				if got[i].Attempt != 1 {
					t.Errorf("%s was charged for not being returned: attempt %d", got[i].Repo, got[i].Attempt)
				}
			}
			if size > 125<<10 || len(got) == 0 {
				t.Fatalf("%d packets of %d bytes in one answer", len(got), size)
			}
			if _, err := d.service.Settle(context.Background(), "g", dones(got)); err != nil {
				t.Fatal(err)
			}
			seen += len(got)
		}
	})
}

func TestPullsThatAreRefused(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		for _, c := range []struct {
			cfg   PullConfig
			field string
		}{
			{PullConfig{}, "group"},
			{PullConfig{Group: "g", Max: 1025}, "max"},
			{PullConfig{Group: "g", WaitMs: 60_001}, "wait_ms"},
			{PullConfig{Group: "g", LeaseMs: 1}, "lease_ms"},
			{PullConfig{Group: "g", Worker: "\xff"}, "worker"},
		} {
			_, err := d.service.Pull(context.Background(), c.cfg)
			if r := actorstest.RefusalIn(err); r == nil || r.Code != refuse.CodeInvalidArgument || r.Field != c.field {
				t.Errorf("%+v: got %v, want a refusal of %s", c.cfg, err, c.field)
			}
		}
	})
}

// A hundred concurrent pulls get each packet exactly once.
func TestPullsAtOnce(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.group("g", func(c *repository.GroupConfig) { c.MaxBatch = 3 })
		const pulls, repos, each = 20, 30, 10
		got := make(chan Delivery, repos*each*2)
		for range pulls {
			go func() {
				for {
					list, err := d.service.Pull(t.Context(), PullConfig{Group: "g", Max: 7, WaitMs: 5000})
					if err != nil || len(list) == 0 {
						return
					}
					if _, err := d.service.Settle(t.Context(), "g", dones(list)); err != nil {
						return
					}
					for _, x := range list {
						got <- x
					}
				}
			}()
		}
		for i := range repos {
			d.send(fmt.Sprint("r", i), each)
		}
		last := map[string]repository.Seq{}
		for n := range repos * each {
			select {
			case x := <-got:
				if x.Attempt != 1 {
					t.Errorf("%s %d is attempt %d", x.Repo, x.Seq, x.Attempt)
				}
				last[x.Repo]++
			case <-time.After(time.Minute):
				t.Fatalf("only %d of %d came", n, repos*each)
			}
		}
		actorstest.Pass(10 * time.Second) // the pulls end
		if len(got) != 0 || len(last) != repos {
			t.Errorf("%d too many, %d repositories", len(got), len(last))
		}
	})
}

func TestPullWithoutAMaximumGets32Packets(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.send("a", 20)
		d.send("b", 20)
		testkit.Equal(t, "packets", len(d.pull(PullConfig{})), 32)
	})
}

func TestPullThatReleasesPacketsAsksForNoOthers(t *testing.T) {
	withDelivery(t, func(s *harnessSettings) { s.relay.Partitions, s.delivery.TakeBytes = 1, OverheadBytes*3/2 }, func(t *testing.T, d *deliveryHarness) {
		for _, repo := range []string{"a", "b", "c"} {
			d.send(repo, 1)
		}
		p, release := d.taps[0], func() {}
		d.onReads(func(int) { release = p.holdGrants() })
		testkit.Equal(t, "packets", len(d.pull(PullConfig{Max: 2})), 1)
		actorstest.Pass(0)
		testkit.Equal(t, "further grants", len(p.grants.calls), 0)
		d.onReads(nil)
		release()
		got := d.open(SessionConfig{}).atOnce()
		testkit.Equal(t, "packets left, attempt", []int{len(got), int(got[0].Attempt + got[1].Attempt)}, []int{2, 2})
	})
}

// The packets of a lease whose expiry is not applied yet still use credit.
func TestPullGetsItsMaximumBesideALeaseWhoseTimeHasPassed(t *testing.T) {
	withDelivery(t, func(s *harnessSettings) { s.relay.Partitions = 1 }, func(t *testing.T, d *deliveryHarness) {
		d.send("old", 2)
		d.pull(PullConfig{Worker: "w", LeaseMs: 1000})
		defer d.taps[0].holdNextSettle()()
		d.send("new", 5)
		actorstest.Pass(time.Second)
		got := d.pull(PullConfig{Worker: "w", Max: 3})
		testkit.Equal(t, "packets", []any{reposOf(got), seqs(got)}, []any{[]string{"new"}, "[1 2 3]"})
	})
}

func TestPullWaitsFiveSecondsLongerForItsGroup(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		began := time.Now()
		_, err := d.service.Pull(t.Context(), PullConfig{Group: "nobody makes it", WaitMs: 2000})
		testkit.Equal(t, "refusal, waited", []any{actorstest.RefusalIn(err), time.Since(began)}, []any{refusedGroupTimeout, 7 * time.Second})
	})
}
