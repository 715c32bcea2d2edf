package drive

import (
	"strconv"
	"sync/atomic"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
)

// counterScenario counts each repository's packets in its state. The count must always equal the number of earlier packets.
type counterScenario struct{ checked, wrong atomic.Int64 }

func newCounterScenario(r *testRun) *counterScenario {
	s := &counterScenario{}
	if r.o.Scenario.Stateful {
		r.handler.process = s.count
	}
	return s
}

func (s *counterScenario) count(d *client.Delivery) error {
	n, _ := strconv.ParseUint(string(d.State()), 10, 64) // 0 without a state
	s.checked.Add(1)
	n++
	if n != d.Sequence {
		s.wrong.Add(1)
	}
	d.SetState(strconv.AppendUint(nil, n, 10))
	return nil
}

// evaluate reports a wrong count as a corrupt packet.
func (s *counterScenario) evaluate(out *report.Scenario, t *verify.Totals) {
	out.Set("counts_checked", float64(s.checked.Load()))
	out.Set("counts_wrong", float64(s.wrong.Load()))
	out.Linef("deliveries with a counter as their state: %d, of which %d had a wrong count", s.checked.Load(), s.wrong.Load())
	t.Corrupt += s.wrong.Load()
}
