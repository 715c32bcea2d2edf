package repository

import (
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
)

// finish ends a packet that a worker has settled as done.
func (m *referenceModel) finish(r *modelRepo, l *modelLane, p *modelPacket) {
	r.end(l, p, "done")
	if l.finished == nil {
		l.finished = map[Seq]int64{}
	}
	atMs := int64(0)
	if m.first().state.Has(feature.KnownOutcomes) {
		atMs = m.now
	}
	for l.finished[p.seq] = atMs; p.of != 0; l.finished[p.seq] = atMs {
		p = r.packets[p.of-1]
	}
}

// checkKnownDone checks that a packet is done only if a worker has finished it, and that it is then known to be done for at least
// an hour, unless a seek has given it another state.
func (m *referenceModel) checkKnownDone(x *Machine, r *modelRepo, g GroupID, p *modelPacket, state PacketState) {
	atMs, finished := r.lanes[g].finished[p.seq]
	done := testkit.Must(x.KnownStatus(g, []byte(r.name), p.seq, 0)).State == StateDone
	recent := atMs != 0 && m.now < atMs+hour && (state == StateDone || state == StatePassed)
	if done && !finished || !done && recent {
		m.t.Fatalf("%q/%d in group %d: done is %v, but finished is %v (at %d)", r.name, p.seq, g, done, finished, atMs)
	}
}
