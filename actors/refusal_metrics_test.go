package actors

import (
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/messages/wire"
)

func TestOverloadsOfEveryReasonAreCounted(t *testing.T) {
	r := newManualRelay(t, nil)
	reasons := strings.Fields(`actors answer_memory backlog budget callers commands disk fenced forwarding gap grpc_memory http_memory in_flight
		internal invalid mailbox not_leader panic parked snapshot stopping too_old unknown unknown_producer`)
	var want []Overload
	for _, reason := range reasons {
		r.CountOverload(reason, "first", 1)
		r.CountOverload(reason, "latest", 2)
		want = append(want, Overload{reason, 3, "latest"})
	}
	r.CountOverload("", "not counted", 1)
	actorstest.Equal(t, "overloads", slices.SortedFunc(slices.Values(r.Overloads()), func(a, b Overload) int { return strings.Compare(a.Reason, b.Reason) }), want)
	got := actorstest.Gather(t, r.reg)
	for _, reason := range reasons {
		actorstest.Equal(t, reason, got["waystation_refusals_total reason="+reason], 3)
	}
}

func TestEachAnswerIsCountedOnce(t *testing.T) {
	r, sink := newManualRelay(t, nil), newSink(t)
	var answers []PublishResult
	for i, why := range []*refuse.Refusal{refusedFenced, refusedFenced, nil, refuse.Stopping, refusedFenced, nil} {
		answers = append(answers, PublishResult{Index: uint64(i), Refusal: why})
	}
	r.sendResults(sink, answers)
	r.sendResults(sink, nil)
	a := &r.addActor("r").mailbox.memory.actor
	a.answerResend(waitingResend{sink, 6, "id"}, intake.Outcome{Failure: intake.Decided, Result: repository.PublishResult{Seq: 4, ContentDiffers: true}})
	a.answerResend(waitingResend{sink, 7, "id"}, intake.Outcome{Failure: intake.Unknown})
	actorstest.Equal(t, "resend", sink.got[6], publishAnswer{repo: "r", id: "id", seq: 4, duplicate: true, contentDiffers: true})
	actorstest.Equal(t, "reused id is logged", strings.Count(r.log.String(), "packet id reused"), 1)
	actorstest.Equal(t, "calls of the sink", sink.calls, 3)
	got := actorstest.Gather(t, r.reg)
	for name, want := range map[string]float64{
		"deduplicated_total": 3, "refusals_total reason=fenced": 3, "refusals_total reason=stopping": 1, "refusals_total reason=unknown": 1,
	} {
		actorstest.Equal(t, name, got["waystation_"+name], want)
	}
}

// The end of a term refuses the packet in flight, its resend, and the packets behind it.
func TestRefusalsAtTheEndOfATermAreCounted(t *testing.T) {
	withRelay(t, nil, func(t *testing.T, h *relayHarness) {
		g, sink := h.partition("r").Group(), newSink(t)
		h.proposer.Hold(g, true)
		for i, id := range []string{"a", "b", "b", "c"} {
			h.offer(sink, uint64(i), actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: id}))
			actorstest.Pass(0)
		}
		h.proposer.Resign(g)
		actorstest.Pass(0)
		got := actorstest.Gather(t, h.registry)
		actorstest.Equal(t, "unknown, not proposed", []float64{got["waystation_refusals_total reason=unknown"], got["waystation_refusals_total reason=not_leader"]}, []float64{2, 2})
		actorstest.Equal(t, "resend", sink.await(2), publishAnswer{repo: "r", id: "b", refusal: refuse.Unknown})
	})
}

func TestRefusedWatchIsAnOverload(t *testing.T) {
	r := newManualRelay(t, nil)
	for range applied.MaxWatches + 1 {
		_, _ = r.p.Watch(1, "r", 0, 1)
	}
	actorstest.Equal(t, "refusals", actorstest.Gather(t, r.reg)["waystation_refusals_total reason=callers"], 1)
}
