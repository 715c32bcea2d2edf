package actors

import (
	"testing"
	"testing/synctest"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
)

// A command that waits behind another one is answered when the leadership ends: a redrive would hang otherwise.
func TestWaitingCommandsAreAnsweredWithoutALeader(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		h := newHarness(t, nil)
		p := h.relay.Partitions()[0]
		h.proposer.Hold(p.Group(), true)
		answers := make(chan error, 2)
		for range 2 {
			p.Command(func(e *repository.EntryBuilder) { e.AddExpire(1) }, func(_ *repository.Results, err error) { answers <- err })
			synctest.Wait() // the first one is in flight by then
		}
		h.proposer.Resign(p.Group())
		synctest.Wait()
		if len(answers) != 2 {
			t.Fatalf("%d of 2 commands were answered", len(answers))
		}
		for range 2 {
			if <-answers == nil {
				t.Error("a command took effect without a leader")
			}
		}
	})
}
