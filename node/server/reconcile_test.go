package server

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/cluster/logclock"
)

func TestChangeOfMetaIsAppliedAtOnceAndAFailureIsLogged(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *timedFixture) {
		f.record("a", 0)
		advance(50 * time.Millisecond)
		f.eachPartition("groups", "a/1/10", servedGroups)

		must(t, errorOf(f.calls.SetGroup(f.ctx, "unreadable", 0, []byte{0xff})))
		advance(50 * time.Millisecond)
		const failure = `msg="partitions are not set up yet" error="group unreadable: `
		equal(t, "failure is logged", strings.Contains(f.log.String(), failure), true)
	})
}

func TestIgnoredFlagIsLoggedOnce(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *timedFixture) {
		f.stopLoops()
		f.cfg = configWith(t, "--partitions=3")
		ctx, cancel := context.WithTimeout(f.ctx, 2500*time.Millisecond)
		defer cancel()
		f.reconcileLoop(ctx, false)
		wantLines(t, &f.log, "flag=--partitions given=3 in_force=2", 1)

		relay, _ := directRelay(t, 2)
		equal(t, "compared without settings", (&node{relay: relay}).logIgnoredFlags(), false)
	})
}

func TestWrongClockIsReportedOnceUntilItIsSet(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *timedFixture) {
		for _, skew := range []time.Duration{time.Minute, 0} {
			f.clock.SetVoters(func() logclock.Voters {
				others := time.Now().Add(-skew).UnixNano()
				return logclock.Voters{Count: 3, Others: []int64{others, others}}
			})
			f.free.Store(testReserve - 1) // the lesser problem
			advance(3 * time.Second)
			equal(t, "problem", f.problem(), map[bool]string{true: "clock off by 1m0s", false: "disk nearly full"}[skew > 0])
			wantLines(t, &f.log, "event=clock_off", 1)
		}
		wantLines(t, &f.log, "event=clock_ok", 1)
	})
}
