package drive

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waystation/waystation/loadtest/history"
	"github.com/waystation/waystation/loadtest/report"
)

// errNoReceipts means that the test has nothing to verify.
var errNoReceipts = errors.New("no packet was acknowledged")

func (r *testRun) result() (report.Report, error) {
	t := r.verifier.Totals(r.o.Work)
	if t.Acked == 0 {
		if err := r.publisher.lastErr.Load(); err != nil {
			return report.Report{}, fmt.Errorf("%w: %w", errNoReceipts, *err)
		}
		return report.Report{}, errNoReceipts
	}
	histories := r.history.Check(historyCheckTimeout, r.verifier.Number)
	t.NotLinear = int64(len(histories.NotLinearizable))
	f := r.figures
	f.Ack, f.Delivery, f.Gap = r.publisher.ackLatency.latency.Quantiles(), r.handler.deliveryLatency.latency.Quantiles(), r.gap.Longest()
	var scenario *report.Scenario
	if r.scenario != nil {
		scenario = &report.Scenario{Name: string(r.o.Scenario.Name)}
		r.scenario.evaluate(scenario, &t)
	}
	res := report.New(t, f)
	res.Add(scenario)
	res.Notes = slices.Concat(r.notes(), r.historyNotes(histories), r.lostNotes)
	return res, nil
}

func (r *testRun) historyNotes(h history.Result) []string {
	notes := []string{h.String()}
	for _, repo := range h.NotLinearizable {
		notes = append(notes, "history is not linearizable: "+r.names.repos[repo])
	}
	return notes
}

func (r *testRun) notes() (notes []string) {
	note := func(format string, args ...any) { notes = append(notes, fmt.Sprintf(format, args...)) }
	if r.cfg.Driver != nil {
		note("the %s client carried the packets; rates and latencies include the pipes to its processes", r.o.Client)
	}
	notes = append(notes, r.outages.summary()...)
	if longer := r.overtime.Round(100 * time.Millisecond); longer > 0 {
		note("the load continued for %v after --duration, until the node changes were complete", longer)
	}
	if r.o.Work {
		note("deliberate settlements with an old lease token: %d", r.handler.probe.attempts.Load())
		if r.confirmed > 0 {
			note("settlements whose answer was lost, confirmed by a lookup: %d", r.confirmed)
		}
		if n := r.handler.foreign.Load(); n > 0 {
			note("packets of other senders delivered to the test's consumer group: %d", n)
		}
	}
	if r.cfg.Fleet == nil {
		note("the test's repositories on the target start with %s; their remaining packets stay until retention drops them", r.names.prefix)
	}
	if err := r.publisher.lastErr.Load(); err != nil {
		note("last failed packet: %v", *err)
	}
	return slices.Concat(notes, r.refusals.note("temporary refusals, all retried"), r.resends.refused.note("failed resends"), r.handler.refused.note("refused settlements"))
}
