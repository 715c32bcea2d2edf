package delivery

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// vary gives group "g" a variant.
func (d *deliveryHarness) vary(v repository.Variant) {
	d.t.Helper()
	c := repository.DefaultGroupConfig("g")
	c.Variant = v
	d.service.UpdateGroup(d.groups.set(c))
}

// reposOf lists the repositories of deliveries, in order.
func reposOf(list []Delivery) (out []string) {
	for i := range list {
		out = append(out, list[i].Repo)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// drainAll takes and settles what a worker is given, until there is no more. Only in a
// bubble.
func (w *testWorker) drainAll() (all []Delivery) {
	w.d.t.Helper()
	for {
		actorstest.Pass(10 * time.Millisecond)
		list := w.Take(1000, nil)
		if len(list) == 0 {
			return all
		}
		w.allDone(list)
		all = append(all, list...)
	}
}

func half(v *repository.Variant) {
	v.Name, v.Share, v.Epoch, v.Run = "canary", repository.HundredPercent/2, 1, 1
}

// Each repository always goes to the same kind of worker, and one worker of each kind processes all
// packets.
func TestVariantGetsItsShare(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		var v repository.Variant
		half(&v)
		d.vary(v)
		stable, canary := d.open(SessionConfig{Worker: "s", Credit: 100}), d.open(SessionConfig{Worker: "c", Variant: "canary", Credit: 100})
		other := d.open(SessionConfig{Worker: "o", Variant: "blue", Credit: 100})
		const repos = 60
		var first []string
		for round := range 3 {
			for i := range repos {
				d.send(fmt.Sprintf("r%d", i), 2)
			}
			got, rest := reposOf(canary.drainAll()), reposOf(stable.drainAll())
			if len(got)+len(rest) != repos || len(got) < repos/4 || len(rest) < repos/4 {
				t.Fatalf("round %d: %d repositories went to the variant, %d to the others, of %d", round, len(got), len(rest), repos)
			}
			if first = append(first, got...); !slices.Equal(first[:len(got)], got) {
				t.Errorf("round %d: another share: %v, and before %v", round, got, first[:len(got)])
			}
		}
		other.nothing()
	})
}

// Stable workers take over the repositories of a variant without workers.
func TestVariantWithoutWorkers(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.vary(repository.Variant{Name: "canary", Share: repository.HundredPercent, Epoch: 1, Run: 1})
		stable := d.open(SessionConfig{Worker: "s", Credit: 100})
		d.send("a", 1)
		stable.allDone(stable.want(1, "[1]"))
		canary := d.open(SessionConfig{Worker: "c", Variant: "canary", Credit: 100})
		actorstest.Pass(time.Second)
		d.send("a", 1)
		canary.allDone(canary.want(1, "[2]"))
		stable.nothing()
		canary.Close()
		d.send("a", 1)
		stable.nothing() // it may come back
		actorstest.Pass(variantGrace + 2*time.Second)
		stable.want(1, "[3]")
	})
}

// A matching packet moves its repository to the variant, in order, even if the variant's worker
// connects later.
func TestPacketTakesItsRepositoryToTheVariant(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.vary(repository.Variant{Name: "canary", MatchName: "x-debug-tag", MatchValue: "canary", Epoch: 1, Run: 1})
		stable, canary := d.open(SessionConfig{Worker: "s", Credit: 100}), d.open(SessionConfig{Worker: "c", Variant: "canary", Credit: 100})
		d.send("a", 1)
		held := stable.want(1, "[1]")
		tagged := actorstest.Packet(wire.PacketFields{RepoID: "a", Content: []byte("x"), Metadata: map[string]string{"x-debug-tag": "canary"}})
		if got := d.publish(tagged); got[0].refusal != nil {
			t.Fatal(got[0].refusal)
		}
		canary.nothing() // the stable worker has the lease
		stable.allDone(held)
		canary.allDone(canary.want(1, "[2]"))
		for i := range 3 {
			d.send("a", 1)
			d.send("b", 1)
			canary.allDone(canary.want(1, fmt.Sprintf("[%d]", i+3)))
			stable.allDone(stable.want(1, fmt.Sprintf("[%d]", i+1)))
		}
	})
}

// A new leader finds the matches in the lanes, even without a stable worker and after the matching
// packet is gone.
func TestNextLeaderKnowsWhatMatched(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.vary(repository.Variant{Name: "canary", MatchName: "tag", MatchValue: "x", Epoch: 1, Run: 1})
		canary := d.open(SessionConfig{Worker: "c", Variant: "canary", Credit: 100})
		d.send("a", 1) // nobody is there for it yet
		canary.nothing()
		d.publish(actorstest.Packet(wire.PacketFields{RepoID: "a", Content: []byte("x"), Metadata: map[string]string{"tag": "x"}}))
		actorstest.Pass(2 * time.Second)
		canary.allDone(canary.want(2, "[1 2]"))
		g := d.partition("a").Group()
		d.proposer.Resign(g)
		actorstest.Pass(time.Second)
		v := canary.s.g.variants
		v.mu.Lock()
		clear(v.matched) // as on another node
		v.mu.Unlock()
		d.proposer.Lead(g)
		actorstest.Pass(time.Second)
		d.send("a", 1)
		canary.allDone(canary.want(1, "[3]"))
		d.proposer.Resign(g)
		actorstest.Pass(time.Second)
		v.mu.Lock()
		clear(v.matched)
		v.mu.Unlock()
		d.proposer.Lead(g)
		actorstest.Pass(time.Second)
		d.vary(repository.Variant{Name: "canary", Share: 1, MatchName: "tag", MatchValue: "x", Epoch: 1, Run: 2})
		d.send("a", 1)
		canary.want(1, "[4]")
	})
}

// However the variant's workers and share change, every packet is processed, in order within its
// repository.
func TestComingAndGoing(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, func(s *harnessSettings) { s.delivery.WindowLanes = 8 })
		const repos, rounds = 40, 30
		v := repository.Variant{Name: "canary", MatchName: "tag", MatchValue: "x", Epoch: 1}
		last := map[string]repository.Seq{}
		all := 0
		work := func(w *testWorker) {
			list := w.Take(1000, nil)
			for i := range list {
				x := &list[i]
				if x.Seq != last[x.Repo]+1 {
					t.Fatalf("%s: %d after %d", x.Repo, x.Seq, last[x.Repo])
				}
				last[x.Repo] = x.Seq
			}
			w.allDone(list)
			all += len(list)
		}
		stable := d.open(SessionConfig{Worker: "s", Credit: 7})
		var canary *testWorker
		for round := range rounds {
			v.Share, v.Run = uint64(round*1237%repository.HundredPercent), v.Run+1
			if round%3 == 0 {
				d.vary(v)
			}
			switch round % 5 {
			case 1:
				canary = d.open(SessionConfig{Worker: "c", Variant: "canary", Credit: 5})
			case 4:
				canary.Drain()
				work(canary)
				canary.Release()
				canary.Close()
				canary = nil
			}
			for i := range repos {
				f := wire.PacketFields{RepoID: fmt.Sprint("r", i), Content: []byte("x")}
				if (i+round)%17 == 0 {
					f.Metadata = map[string]string{"tag": "x"}
				}
				d.publish(actorstest.Packet(f))
			}
			for range 5 {
				actorstest.Pass(100 * time.Millisecond)
				work(stable)
				if canary != nil {
					work(canary)
				}
			}
		}
		if canary != nil {
			canary.Close()
		}
		for range 200 {
			actorstest.Pass(100 * time.Millisecond)
			work(stable)
		}
		if all != repos*rounds {
			t.Errorf("%d of %d packets were worked off", all, repos*rounds)
		}
	})
}

// TestFailingVariantIsStopped: once too many of its settlements failed the stable
// workers get everything, and the group is told why.
func TestFailingVariantIsStopped(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		stopped := make(chan string, 10)
		d := newDeliveryHarness(t, func(s *harnessSettings) {
			s.delivery.StopVariant = func(_ context.Context, group string, run uint64, why string) error {
				stopped <- fmt.Sprint(group, " ", run, ": ", why)
				return nil
			}
		})
		d.vary(repository.Variant{Name: "canary", Share: repository.HundredPercent, MaxFailures: 2000, Epoch: 1, Run: 7})
		stable, canary := d.open(SessionConfig{Worker: "s", Credit: 1000}), d.open(SessionConfig{Worker: "c", Variant: "canary", Credit: 1000})
		for i := range trialSettlements {
			d.send(fmt.Sprintf("r%d", i), 1)
		}
		list := canary.take(trialSettlements)
		for i := range list {
			if i%4 == 0 {
				canary.settle(dead(&list[i], "no")).want("OK")
			} else {
				canary.settle(done(&list[i])).want("OK")
			}
		}
		actorstest.Pass(time.Second)
		if len(stopped) != 1 {
			t.Fatalf("stopped %d times", len(stopped))
		}
		if why := <-stopped; why != "g 7: 21 of 81 settlements failed" {
			t.Errorf("stopped: %s", why)
		}
		testkit.Equal(t, "event", strings.Contains(d.log.String(), `event=variant_stopped cause="variant \"canary\" of group \"g\": 21 of 81`), true)
		d.send("again", 1)
		stable.allDone(stable.want(1, "[1]"))
		canary.nothing()
		d.vary(repository.Variant{Name: "canary", Share: repository.HundredPercent, MaxFailures: 2000, Epoch: 1, Run: 8})
		actorstest.Pass(time.Second)
		d.send("again", 1)
		canary.want(1, "[2]")
	})
}

// TestFailingVariantCostsNoPackets: in a quiet group too a variant that fails at everything is stopped before a packet has
// used up its attempts, and stable workers do all packets.
func TestFailingVariantCostsNoPackets(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.vary(repository.Variant{Name: "canary", Share: repository.HundredPercent, MaxFailures: 2000, Epoch: 1, Run: 7})
		stable, canary := d.open(SessionConfig{Worker: "s", Credit: 1000}), d.open(SessionConfig{Worker: "c", Variant: "canary", Credit: 1000})
		const repos, each = 3, 8
		for i := range repos {
			d.send(fmt.Sprintf("r%d", i), each)
		}
		all, failed := 0, 0
		for range 600 {
			actorstest.Pass(time.Second)
			all += len(stable.drainAll())
			list := canary.Take(1000, nil)
			seen := map[string]bool{}
			for i := range list {
				if x := &list[i]; !seen[x.Repo] { // what comes behind it goes back
					seen[x.Repo] = true
					failed++
					canary.settle(retry(x, "no")).want("OK")
				}
			}
		}
		if letters := d.dead(query.DeadLetterQuery{Group: "g"}); all != repos*each || len(letters) != 0 {
			t.Errorf("%d of %d packets done, %d dead letters, after %d failures", all, repos*each, len(letters), failed)
		}
	})
}

func TestTrialCountsTheLastSettlements(t *testing.T) {
	var x variantTrial
	if x.record(1, 20, settledFailed, 2000) || x.record(1, 80, settledDone, 2000) {
		t.Error("20 of 100 are not more than 20 %")
	}
	if x.record(1, 60, settledDone, 2000) || x.failures != 0 {
		t.Errorf("%d failures left of those that are long past", x.failures)
	}
	if x.record(1, 20, settledFailed, 2000) || !x.record(1, 1, settledFailed, 2000) || x.record(1, 50, settledFailed, 2000) || !x.failed(1) {
		t.Errorf("the 21st failure stops it, once: %+v", x)
	}
	if x.record(2, 20, settledFailed, 2000) || x.failed(2) {
		t.Error("another run begins with nothing")
	}
	if !x.record(2, 1, settledFailed, 2000) {
		t.Error("after 21 failures 20 % of 100 can't be kept any more")
	}
	if x.record(3, 99, settledDead, 0) || x.record(4, 99, settledLastAttempt, repository.HundredPercent) {
		t.Error("stopped without a limit")
	}
}

// TestTrialSparesPackets: a variant that fails at most of what it gets is stopped before a packet's last attempt, and soon
// once it has packets made dead letters; one bad packet among good ones does not stop it.
func TestTrialSparesPackets(t *testing.T) {
	for name, x := range map[string]struct {
		outcomes []trialOutcome
		stops    bool
	}{
		"the first packet's last attempt":     {[]trialOutcome{settledFailed, settledFailed, settledFailed, settledLastAttempt}, true},
		"one bad packet among good ones":      {[]trialOutcome{settledDone, settledFailed, settledDone, settledFailed, settledDone, settledFailed, settledDone, settledLastAttempt}, false},
		"a dead letter may be right":          {[]trialOutcome{settledDead, settledDead, settledDead, settledDead}, false},
		"everything is a dead letter":         {[]trialOutcome{settledDead, settledDead, settledDead, settledDead, settledDead}, true},
		"some dead letters, most things done": {[]trialOutcome{settledDone, settledDone, settledDone, settledDone, settledDead, settledDead}, false},
	} {
		var tried variantTrial
		stopped := false
		for _, o := range x.outcomes {
			stopped = tried.record(1, 1, o, 2000)
		}
		if stopped != x.stops {
			t.Errorf("%s: stopped %v", name, stopped)
		}
	}
}
