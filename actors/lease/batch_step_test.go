package lease

import "testing"

// The details of a failure are in the step that reports it. A dead letter has no delay.
func TestStepSaysWhy(t *testing.T) {
	for o, want := range map[SettleOutcome]uint64{Retry: 700, Dead: 0} {
		var b Batch[int]
		b.Reset(granted(2))
		b.NextDelivery(1)
		b.Settle(10, o, FailureDetail{Text: []byte("busy"), AfterMs: 700}, nil, 1)
		if s, ok := b.NextStep(); !ok || string(s.Error) != "busy" || s.AfterMs != want {
			t.Errorf("outcome %d: %+v, want a delay of %d", o, s, want)
		}
	}
}
