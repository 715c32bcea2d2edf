package sim

import (
	"flag"
	"fmt"
	"runtime/debug"
	"testing"
	"testing/cryptotest"

	"go.uber.org/goleak"
)

var (
	seedFlag     = flag.Uint64("seed", 0, "run only this seed, and print a summary")
	seedsFlag    = flag.Int("seeds", 0, "run this many new seeds, on all cores")
	timeFlag     = flag.Duration("for", 0, "run new seeds on all cores for this duration")
	firstFlag    = flag.Uint64("first", 0, "with -seeds: the first seed, to make the runs repeatable")
	fromFlag     = flag.Uint64("from", 0, "run seeds from this one on, until stopped")
	stepFlag     = flag.Uint64("step", 1, "with -from: the increment between seeds")
	traceFlag    = flag.Bool("say", false, "print a trace of all events")
	noShrinkFlag = flag.Bool("noshrink", false, "with -seed: do not look for a shorter script")
	flipFlag     = flag.Bool("flips", false, "also corrupt records on disk")
	policyFlag   = flag.Bool("policies", false, "also use order policies, delayed packets, redrives and discards")
	managedFlag  = flag.Bool("managed", false, "add an operator to every seed, instead of every other")
	costlyFlag   = flag.Bool("costly", false, "use limits, superseding and live output in every seed, instead of one in six")
	statefulFlag = flag.Bool("stateful", false, "use states, timers and sends in every seed, instead of one in six")
	levelFlag    = flag.Int("level", 0, "start every seed at this feature level")
	splitFlag    = flag.Bool("splits", false, "split partitions in every seed, instead of one in four")
	zoneFlag     = flag.Bool("zones", false, "put the nodes into zones, with delays, lost zones, preferences and drains")
	longFlag     = flag.Bool("long", false, "run four times as many fixed seeds")
	eventFlag    = flag.Int("events", 8000, "number of random events per run")
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(800) // the heap is small, so by default the collector runs very often
	goleak.VerifyTestMain(m)
}

// runHistory is the record of one run.
type runHistory struct {
	settings      settings
	ops           []op
	hash          uint64
	err           error
	steps         int
	detectedFlips int
	// restored counts the replicas that were found to have lost acknowledged data.
	restored int
	acted    actions
}

// run boots a cluster, executes the given number of random ops, and heals the cluster.
func run(t *testing.T, s settings, events int) runHistory {
	// raft draws its election timeouts from crypto/rand.
	cryptotest.SetGlobalRandom(t, s.Seed)
	w := newWorld(s)
	d := newDriver(w)
	h := runHistory{settings: s, err: w.boot()}
	begin := w.steps
	for h.err == nil && len(h.ops) < events {
		o := d.next()
		h.ops = append(h.ops, o)
		_, h.err = w.do(o)
	}
	if h.err == nil {
		h.err = w.heal()
	}
	h.hash, h.steps = w.hash, w.steps-begin
	if *seedFlag != 0 {
		w.printStats()
	}
	h.detectedFlips, h.restored, h.acted = w.detectedFlips, w.detectedRestores, w.acted
	return h
}

// replay runs a script and then heals the cluster.
func replay(t *testing.T, s settings, ops []op) runHistory { return rerun(t, s, ops, true) }

func rerun(t *testing.T, s settings, ops []op, heal bool) runHistory {
	cryptotest.SetGlobalRandom(t, s.Seed)
	w := newWorld(s)
	h := runHistory{settings: s, ops: ops, err: w.boot()}
	begin := w.steps
	for _, o := range ops {
		if h.err != nil {
			break
		}
		if _, h.err = w.do(o); h.err != nil {
			break
		}
	}
	if h.err == nil && heal {
		h.err = w.heal()
	}
	h.hash, h.steps = w.hash, w.steps-begin
	return h
}

// fixedSeeds returns how many seeds a test runs: the given number with -long, and otherwise a quarter of it. `make sim` runs other seeds.
func fixedSeeds(all uint64) uint64 {
	if *longFlag {
		return all
	}
	return all / 4
}

func TestSeeds(t *testing.T) {
	switch {
	case *seedFlag != 0:
		report(t, run(t, seedSettings(*seedFlag), *eventFlag))
	case *fromFlag != 0:
		runSeedsUntilStopped(t)
	case *seedsFlag > 0 || *timeFlag > 0:
		runSeedsInParallel(t)
	default:
		for seed := uint64(1); seed <= fixedSeeds(40); seed++ {
			report(t, run(t, seedSettings(seed), *eventFlag))
		}
	}
}

// TestFlips checks that a corrupt record is detected and never served, and that its replica is
// replaced.
func TestFlips(t *testing.T) {
	met := 0
	for seed := uint64(1); seed <= fixedSeeds(16); seed++ {
		s := newSettings(seed)
		s.Flips = 1
		h := run(t, s, *eventFlag)
		report(t, h)
		met += h.detectedFlips
	}
	if met == 0 {
		t.Error("no flipped bit was detected")
	}
}

func report(t *testing.T, h runHistory) {
	t.Helper()
	if h.err != nil {
		// Print the seed first: shrinking is slow, and the test may time out during it.
		fmt.Printf("seed %d: %v\nagain: go test ./systemtest/sim -run TestSeeds -v -seed %d -events %d -flips=%t -policies=%t -managed=%t -costly=%t -stateful=%t -zones=%t -splits=%t -level=%d\n",
			h.settings.Seed, h.err, h.settings.Seed, *eventFlag, h.settings.Flips > 0, h.settings.Policies > 0, h.settings.Managed > 0, h.settings.Costly > 0, h.settings.Stateful > 0, h.settings.Zones > 0, *splitFlag, *levelFlag)
		if *noShrinkFlag {
			t.FailNow()
		}
		t.Errorf("seed %d: %v\n%s", h.settings.Seed, h.err, saveShortestScript(t, h))
	}
}

// TestSameSeedSameHistory checks determinism. Without it, no failure could be reproduced.
func TestSameSeedSameHistory(t *testing.T) {
	for seed := uint64(1); seed <= 6; seed++ {
		s := newSettings(seed)
		if seed%2 == 0 {
			s = s.managed()
		}
		if seed == 4 {
			s = s.stateful()
		}
		if seed == 6 {
			s = s.costly()
		}
		if seed >= 4 && s.Managed > 0 {
			s = s.splitting()
		}
		a, b := run(t, s, 2000), run(t, s, 2000)
		if a.hash != b.hash {
			t.Errorf("seed %d: two histories, %x and %x", seed, a.hash, b.hash)
		}
		if c := replay(t, a.settings, a.ops); c.hash != a.hash {
			t.Errorf("seed %d: its script has another history", seed)
		}
	}
}
