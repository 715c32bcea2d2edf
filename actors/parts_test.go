package actors

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
)

// countingSink counts its calls and results.
type countingSink struct{ calls, results int }

func (s *countingSink) Results(rs []PublishResult) {
	s.calls++
	s.results += len(rs)
}

// However many streams an entry answers, each gets its results in one call.
func TestAnswersGoInOneCall(t *testing.T) {
	for _, n := range []int{1, linearSearchSinks - 1, linearSearchSinks, linearSearchSinks + 1, 5 * linearSearchSinks} {
		var a resultGatherer
		sinks := make([]countingSink, n)
		for round := range 3 {
			for i := range 4 * n {
				a.next(&sinks[i*7%n]).Index = uint64(i)
			}
			a.flush()
			for i := range sinks {
				if sinks[i].calls != round+1 {
					t.Fatalf("%d sinks, round %d: sink %d was called %d times", n, round, i, sinks[i].calls)
				}
			}
		}
		total := 0
		for i := range sinks {
			total += sinks[i].results
		}
		if total != 12*n {
			t.Errorf("%d sinks got %d results, want %d", n, total, 12*n)
		}
	}
}

// Actors that are stuck take a worker each. The others are served all the same.
func TestStuckActorsDoNotStopTheDispatcher(t *testing.T) {
	d := newActorDispatcher()
	block := make(chan struct{})
	for range d.maxGoroutines {
		d.Schedule(func() { <-block })
	}
	var ran atomic.Bool
	actorstest.Await(t, "all workers to be stuck", func() bool {
		d.mu.Lock()
		defer d.mu.Unlock()
		return d.queue.len() == 0
	})
	d.Schedule(func() { ran.Store(true) })
	d.growIfStuck() // sees that work was taken
	d.growIfStuck() // and now that none was
	actorstest.Await(t, "the work behind the stuck", ran.Load)
	close(block)
	d.close()
}

// Everything scheduled runs once, from whichever goroutine, and before close ends.
func TestDispatcherRunsAll(t *testing.T) {
	d := newActorDispatcher()
	var ran atomic.Int64
	var senders sync.WaitGroup
	for range 4 {
		senders.Go(func() {
			for range 1000 {
				d.Schedule(func() { ran.Add(1) })
			}
		})
	}
	senders.Wait()
	d.close()
	if ran.Load() != 4000 {
		t.Errorf("%d of 4000 ran", ran.Load())
	}
}

// The metrics have their fixed names, and count what has happened.
func TestMetrics(t *testing.T) {
	h := newHarness(t, nil)
	h.group("g")
	pos := actorstest.PositionedPacket("r", "p", 1, 1, "x")
	h.publish(pos, actorstest.PositionedPacket("r", "p", 1, 2, "y"), actorstest.PositionedPacket("r", "p", 1, 9, "z"), actorstest.PlainPacket("", "no name"))
	h.publish(pos)
	for metric, want := range map[string]float64{
		"waystation_deduplicated_total":                  1,
		"waystation_actors_active":                       1,
		"waystation_actors_parked":                       0,
		"waystation_intake_bytes":                        0,
		"waystation_actor_restarts_total":                0,
		"waystation_batch_packets":                       1 + 2,
		"waystation_publish_duration_seconds":            2,
		"waystation_refusals_total reason=gap":           1,
		"waystation_refusals_total reason=invalid":       1,
		"waystation_refusals_total reason=mailbox":       0,
		"waystation_queue_depth group=g priority=high":   0,
		"waystation_queue_depth group=g priority=normal": 2,
		"waystation_queue_depth group=g priority=low":    0,
	} {
		if got, ok := actorstest.Gather(t, h.registry)[metric]; !ok || got != want {
			t.Errorf("%s is %v (there: %v), want %v", metric, got, ok, want)
		}
	}
	if _, err := NewRelay(testConfig(), h.proposer, h.state, h.relay.logger, h.registry); err == nil {
		t.Error("a second relay registered the same metrics")
	}
}

// All faults of a configuration are named at once.
func TestConfigValidate(t *testing.T) {
	ok := DefaultConfig()
	if err := ok.Validate(); err != nil {
		t.Errorf("the defaults: %v", err)
	}
	err := (&Config{Partitions: 1 << 17, Beat: time.Second, RestartMin: 2, RestartMax: 1}).Validate()
	if err == nil {
		t.Fatal("nothing was wrong")
	}
	for _, fault := range []string{"mailbox packets", "at most 65,536", "beat", "restart delay: largest", "content limit", "intake bytes"} {
		if !strings.Contains(err.Error(), fault) {
			t.Errorf("%q is not named in: %v", fault, err)
		}
	}
}

// Where a repository lies is part of the storage format: it may never change.
func TestPartitionOfIsFixed(t *testing.T) {
	// With the seeds 0 and 42.
	for repo, want := range map[string]string{"acme/api": "2 6", "r": "4 13", "日本/コード": "8 13"} {
		if got := fmt.Sprint(PartitionOf(0, 16, []byte(repo)), PartitionOf(42, 16, []byte(repo))); got != want {
			t.Errorf("%s: partitions %s, want %s", repo, got, want)
		}
	}
	var counts [16]int
	for i := range 16_000 {
		counts[PartitionOf(7, 16, fmt.Appendf(nil, "org/repository-%d", i))]++
	}
	for p, n := range counts {
		if n < 850 || n > 1150 {
			t.Errorf("partition %d has %d of 16,000 repositories", p, n)
		}
	}
}

func TestSettingsRefuseZero(t *testing.T) {
	cfg := DefaultConfig()
	beat := map[int64]bool{-1: false, 0: true, 100e6: true, 100e6 + 1: false}
	need := int64(cfg.Limits.MessageBytes())
	actorstest.CheckSettings(t, &cfg, map[string]map[int64]bool{
		"HashSeed": nil,
		"Beat":     beat, "SoleBeat": beat, "OwnBeat": beat,
		"Partitions":  {0: false, 65_536: true, 65_537: false},
		"RestartMax":  {0: false, int64(cfg.RestartMin): true},
		"IntakeBytes": {0: false, need: true, need - 1: false},
	})
}
