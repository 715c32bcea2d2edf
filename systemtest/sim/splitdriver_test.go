package sim

import (
	"math"
	"math/rand/v2"
	"slices"

	"github.com/waystation/waystation/cluster/meta"
)

// splitPace makes the splits advance while there are faults. A split has many steps that need a leader, so at a run's usual rates few
// would even be sealed. Each phase of a split therefore gets the usual faults for a random time, and then a lull until the next phase.
type splitPace struct {
	askFrom  int // the step from which the operator asks for more partitions
	phase    int
	lullFrom int // a step
}

var (
	// lullKinds are the ops that advance a split, and lullSkips the faults that are rare in a lull.
	lullKinds = []opKind{
		opTick, opDeliver, opDeliver, opDeliver, opDeliver, opWrite, opSync, opApply, opPropose, opCall, opDeliverCall,
		opAskForSplits, opSplit, opMove, opReconcile, opStart, opReconnect,
	}
	lullSkips = []opKind{opDrop, opCut, opCrash, opPowerLoss, opTransfer, opAdmin, opZoneFault, opPeerExited}
)

func (d *driver) planSplits() {
	r := rand.New(rand.NewPCG(d.w.settings.Seed, 24))
	d.weights[opAskForSplits], d.weights[opSplit] = 1, 12*math.Exp(-2*r.Float64())
	d.pace = splitPace{askFrom: 500 + r.IntN(3000)}
	d.pace.lullFrom = d.pace.askFrom
}

// splitPhase returns a number that grows with each seal, each switch of the layout, and each deletion of a parent.
func (w *world) splitPhase() int {
	l := w.layout()
	_, retiring := w.oracle.view.RetiringParent()
	sealed := w.oracle.groups[meta.RaftGroupOf(l.NextParent())].seal.index != 0
	return 3*l.Splits - int(oneIf(retiring)) + int(oneIf(sealed))
}

// paceSplits returns the kind of op to try in place of k.
func (d *driver) paceSplits(k opKind) opKind {
	w, p := d.w, &d.pace
	if phase := w.splitPhase(); phase != p.phase {
		p.phase, p.lullFrom = phase, w.steps+d.r.IntN(600)
	}
	if w.steps < p.lullFrom || p.phase >= 3*w.settings.Splits {
		return k
	}
	if d.r.IntN(2) == 0 || slices.Contains(lullSkips, k) && d.r.IntN(20) > 0 {
		return oneOf(d.r, lullKinds...)
	}
	return k
}
