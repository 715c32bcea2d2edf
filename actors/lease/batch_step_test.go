package lease

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

// The details of a failure are in the step that reports it. A dead letter has no delay.
func TestStepSaysWhy(t *testing.T) {
	for o, want := range map[SettleOutcome]uint64{Retry: 700, Dead: 0} {
		var b Batch[int]
		b.Reset(granted(2))
		b.NextDelivery(1)
		b.Settle(10, o, FailureDetail{Text: []byte("busy"), AfterMs: 700}, nil, 1)
		if s, ok := b.NextStep(); !ok || string(s.Error) != "busy" || s.RetryAfterMs != want {
			t.Errorf("outcome %d: %+v, want a delay of %d", o, s, want)
		}
	}
}

func TestStepCarriesResultsAndFailure(t *testing.T) {
	b := batchOf(4)
	b.Settle(10, Done, FailureDetail{}, nil, 1)
	b.Settle(20, Done, FailureDetail{}, []byte("result"), 2)
	b.FailUndeliverable(3, Dead, FailureDetail{Text: []byte("damaged")})
	s, _ := b.NextStep()
	testkit.Equal(t, "first step", fmt.Sprint(s), fmt.Sprint(Step{1, repository.Settle{Through: 20, Kind: repository.SettleDone, Results: []repository.SettleResult{{Seq: 20, Result: []byte("result")}}}}))
	b.Settle(30, Done, FailureDetail{}, nil, 3)
	answers, settled := b.StepApplied(false, nil)
	testkit.Equal(t, "answers and packets before the gap", [2]int{len(answers), len(settled)}, [2]int{2, 2})
	s, _ = b.NextStep()
	testkit.Equal(t, "second step", fmt.Sprint(s), fmt.Sprint(Step{2, repository.Settle{Through: 30, Kind: repository.SettleDead, Failed: 40, Error: []byte("damaged")}}))
}

func TestStepThatReportsAFailureIsNotOvertaken(t *testing.T) {
	b := batchOf(2)
	b.Settle(20, Done, FailureDetail{}, nil, 1)
	b.Settle(10, Retry, FailureDetail{}, nil, 2)
	s, _ := b.NextStep()
	b.Overtake()
	testkit.Equal(t, "in flight", b.IsCurrentStep(s.ID), true)
}

func TestStepBeforeAReleaseIsNotOvertaken(t *testing.T) {
	b := &Batch[int]{}
	b.Reset(granted(3))
	script(b, "hand\ndone 10\nnext\ndone 20\ndone 30\nrelease")
	b.Overtake()
	testkit.Equal(t, "in flight", b.StepInFlight(), true)
}

func TestNextPacketsAreProposedOnceAndBoundAStep(t *testing.T) {
	var b Batch[int]
	b.Reset([]repository.GrantedPacket{{Seq: 1}, {Seq: 2}})
	large := &Extras{Effects: repository.SettleResult{Next: []repository.PublishPacket{{Raw: make([]byte, 400<<10)}}}}
	b.SettleWith(1, Done, FailureDetail{}, nil, large, false, 0)
	b.SettleWith(2, Done, FailureDetail{}, nil, large, false, 0)
	b.SettleWith(2, Done, FailureDetail{}, nil, nil, false, 0) // a repeated settlement must not replace the extras
	for seq := repository.Seq(1); seq <= 2; seq++ {
		step, _ := b.NextStep()
		testkit.Equal(t, "results", step.Results, []repository.SettleResult{{Seq: seq, Next: large.Effects.Next}})
		b.Overtake()
		testkit.Equal(t, "still in flight", b.StepInFlight(), true)
		b.StepApplied(seq == 2, nil)
	}
}
