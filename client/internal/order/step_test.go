package order

import (
	"testing"
)

func takeAll(l *Lane[int]) (keys []uint64) {
	for _, ok := l.Peek(); ok; _, ok = l.Peek() {
		keys = append(keys, l.Take().Key)
	}
	return keys
}

// Nothing but the count of failures carries over from one round to the next.
func TestEachRoundStartsAfresh(t *testing.T) {
	l := NewLane[int](true, 1)
	for i := range 3 {
		l.Push(i, true)
	}
	away, gap := Answer{Verdict: Unavailable}, Answer{Verdict: Gap, Expected: 2}
	for i, x := range []struct {
		answers []Answer // the other tries are lost
		want    Step
	}{
		{[]Answer{{Verdict: Busy, DelayMs: 9}, {Verdict: Unavailable, DelayMs: 5}, away}, Step{StepWait, 1, 9, false}},
		{nil, Step{}},
		{[]Answer{away, away, away}, Step{StepWait, 2, 0, false}},
		{[]Answer{{Verdict: Accepted}, gap, gap}, Step{}},
		{[]Answer{gap, gap}, Step{StepWait, 2, 0, false}},
		{[]Answer{{Verdict: Gap, Expected: 2, DelayMs: 3}}, Step{StepWait, 2, 3, false}},
		{[]Answer{{Verdict: Unknown}}, Step{StepWait, 2, 0, false}},
		{[]Answer{{Verdict: UnknownProducer}, {Verdict: UnknownProducer}}, Step{StepEpoch, 3, 0, false}},
		{[]Answer{{Verdict: Fenced}, away}, Step{StepEpoch, 4, 0, true}},
		{[]Answer{away, away}, Step{StepWait, 5, 0, false}},
	} {
		keys := takeAll(l)
		for k, a := range x.answers {
			l.Answer(keys[k], a)
		}
		l.Lost()
		if got := l.Step(); got != x.want {
			t.Fatalf("round %d: %+v, want %+v", i, got, x.want)
		}
		if x.want.Kind == StepEpoch {
			l.SetEpoch(l.Epoch())
			if _, ok := l.Peek(); ok {
				t.Fatal("sends under the same epoch")
			}
			l.SetEpoch(l.Epoch() + 1)
		}
		l.Resume()
	}
}

func TestLimitHalvesAndGrowsByRounds(t *testing.T) {
	l := NewLane[int](true, 1)
	for i, x := range []struct {
		push, open int
		verdict    Verdict
	}{{200, 200, Unavailable}, {0, 200, Accepted}, {1, 1, Unavailable}, {99, 100, Busy}, {0, 50, Busy}, {0, 25, Busy}, {0, 16, Accepted}, {0, 24, Accepted}, {0, 36, Busy}, {0, 18, Busy}} {
		for range x.push {
			l.Push(0, true)
		}
		keys := takeAll(l)
		if len(keys) != x.open {
			t.Fatalf("round %d: %d open, want %d", i, len(keys), x.open)
		}
		for _, key := range keys {
			l.Answer(key, Answer{Verdict: x.verdict})
		}
		l.Step()
		l.Resume()
	}
}
