package cluster

import (
	"fmt"
	"strings"
	"testing"
)

// tracedPlanner is a tracedMachine whose slices end two entries after the last one.
type tracedPlanner struct {
	*tracedMachine
	planned uint64
	needs   []byteSpan // of the last entry of each slice
	live    int64
}

func (r *engineRig) tracePlans(g *raftGroup) *tracedPlanner {
	p := &tracedPlanner{tracedMachine: g.sm.(*tracedMachine), planned: 5}
	g.sm = p
	return p
}

func (p *tracedPlanner) PlanSpill(upTo uint64, _ int, need func(uint64, int, int)) (uint64, error) {
	p.planned = min(upTo, p.planned+2)
	for _, x := range p.needs {
		need(p.planned, x.from, x.to)
	}
	return p.planned, p.r.note("plan", upTo)
}

func (p *tracedPlanner) LiveBytes() int64 { return p.live }

// runSpill runs a request to its end, in the apply loop and the spill reader.
func (r *engineRig) runSpill(s *spillRequest) error {
	done := make(chan spillResult, 1)
	s.done = done
	r.spiller.requests.push(s)
	r.running.Go(r.spiller.loop)
	r.running.Go(r.spillReader.loop)
	return (<-done).err
}

func TestFailedStepOfASpillStopsTheReplica(t *testing.T) {
	steps := []string{"settled 7 true", "plan 7", "spill 7"}
	for i, step := range steps {
		for _, fail := range []func() error{func() error { return errInjected }, func() error { panic(errInjected) }} {
			withRig(t, func(r *engineRig) {
				g := r.add(0)
				r.tracePlans(g).needs = []byteSpan{{0, 1}}
				r.on(step, fail)
				err := r.runSpill(&spillRequest{group: g, cheapUpTo: 7, canWait: true})
				r.expect(steps[:i+1]...)
				r.equal("reported", strings.Contains(fmt.Sprint(err), "injected"), true)
				r.is(r.Status(0).Err, err)
				r.equal("slices in memory, active spills", all(len(r.spillReader.loaded), len(r.spiller.active)), all(0, 0))
			})
		}
	}
}

// The log is truncated up to the index that the request ends with.
func TestCheapSpillThatStopsEarlyReportsWhatItCopied(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.cfg.GroupLogBytes = 1000
		g := r.sized(0, 11)
		r.tracePlans(g)
		s := &spillRequest{group: g, cheapUpTo: 12}
		r.must(r.runSpill(s))
		r.equal("events, index", all(r.take(), s.upTo), "[[settled 12 false plan 12 spill 7] 7]")
	})
}
