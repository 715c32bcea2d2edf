package cluster

import (
	"context"
	"testing"
	"time"
)

func TestSnapshotPaceWaitsForEachWholeStep(t *testing.T) {
	withRig(t, func(r *engineRig) {
		const stepTime = time.Second * snapshotStepBytes / startBackgroundRate
		p := snapshotPace{background: r.background}
		r.equal("within a step", all(p.advance(snapshotStepBytes-1), r.background.nextStep), all(nil, "0s"))
		r.equal("one step", all(p.advance(snapshotStepBytes), r.background.nextStep), all(nil, stepTime))
		r.equal("two more", all(p.advance(3*snapshotStepBytes+1), p.counted, r.sinceOpen()), all(nil, 3*snapshotStepBytes, 2*stepTime))
		r.must(r.Stop(context.Background()))
		r.is(p.advance(4*snapshotStepBytes), ErrStopped)
	})
}
