package lease

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

func TestBatchGivesUpWhatIsNotSettled(t *testing.T) {
	for before, want := range map[string]string{
		"":                          "3 next: through 0, release",
		"done 10":                   "2 next: through 10, release",
		"done 20":                   "2 next: through 0, release",
		"retry 30":                  "2 next: through 0, release",
		"done 10\nretry 20":         "0 next: through 10, retry 20",
		"done 10\ndone 20\ndone 30": "0 next: through 30, done",
		"suspend\nresume 20":        "2 next: through 0, release",
		"end":                       "0 next:",
		"done 10\nnext\nfailed":     "2 next:", // the worker has run 10, and settles it again
	} {
		b := batchOf(3)
		script(b, before)
		testkit.Equal(t, before, fmt.Sprint(b.ReleaseUnsettled(false), " ", script(b, "next")), want+"\n")
	}
}

// Checks the last output line of each script, on a batch with no delivered packets.
func TestBatchAfterInterruptions(t *testing.T) {
	for lines, want := range map[string]string{
		"hand,end":                             "end: 1 held, 2 unseen",
		"end,hand":                             "hand:",
		"end,lose 0,dead 10":                   "dead 10: over, 0 freed",
		"suspend,hand":                         "hand:",
		"suspend,rewind":                       "rewind: 0 held",
		"suspend,resume 20,hand":               "hand: 20",
		"suspend,resume 20,rewind,hand":        "hand: 20",
		"suspend,resume 20,done 10":            "done 10: repeated, 0 freed",
		"release,suspend,resume 10,hand":       "hand: 10",
		"retry 30,release,next":                "next: through 0, release",
		"retry 10,lose 0,next":                 "next: through 0, retry 10",
		"done 10,lose 0":                       "lose 0: 0 freed",
		"hand,retry 10,next,failed,hand":       "hand:",
		"hand,retry 10,next,failed,done 10":    "done 10: taken, 0 freed",
		"hand,done 10,next,failed,retry 10":    "retry 10: taken, 2 freed",
		"hand,done 10,next,failed,rewind,end":  "end: 0 held, 3 unseen",
		"done 30,retry 20,done 30":             "done 30: over, 0 freed",
		"done 10,done 30,next,ended":           "ended: 10, #1 (10) ok, #2 (30) over",
		"hand,suspend":                         "suspend: 1 held, 2 unseen",
		"done 30,done 20,end":                  "end: 0 held, 1 unseen, #1 (30) over, #2 (20) over",
		"done 10,next,applied,done 20,done 20": "done 20: taken, 0 freed",
		"done 20,done 20,end":                  "end: 0 held, 2 unseen, #1 (20) over, #2 (20) over",
		"hand,release,done 20":                 "done 20: over, 0 freed",
		"hand,done 20,release":                 "release: 1 freed, #1 (20) over",
		"hand,done 20,release,done 20":         "done 20: over, 0 freed",
		"done 10,retry 20,end,done 10":         "done 10: over, 0 freed",
		"done 10,done 20,next,failed,dead 20":  "dead 20: taken, 1 freed",
		"hand,done 10,next,failed,hand":        "hand: 20",
		"done 10,next,applied,rewind,hand":     "hand: 20",
		"done 10,next,applied,suspend":         "suspend: 0 held, 2 unseen",
		"done 20,end,end":                      "end: 0 held, 0 unseen",
	} {
		b := &Batch[int]{}
		b.Reset(granted(3))
		if got := script(b, strings.ReplaceAll(lines, ",", "\n")); !strings.HasSuffix(got, "\n"+want+"\n") {
			t.Errorf("got:\n%swant at the end: %s", got, want)
		}
	}
}

func TestOnlyTheLastStepIsCurrent(t *testing.T) {
	b := batchOf(2)
	script(b, "done 10")
	old, _ := b.NextStep()
	testkit.Equal(t, "a part ends the lease", b.StepCompletesLease(), false)
	script(b, "suspend\nresume 10\ndone 10\ndone 20")
	last, _ := b.NextStep()
	testkit.Equal(t, "old, last, ends", fmt.Sprint(b.IsCurrentStep(old.ID), b.IsCurrentStep(last.ID), b.StepCompletesLease()), "false true true")
	b.End(nil)
	testkit.Equal(t, "after the end", b.IsCurrentStep(last.ID) || b.StepCompletesLease(), false)
}

func TestWhatAFailureCharges(t *testing.T) {
	for o, settled := range map[SettleOutcome]int{Retry: 2, Dead: 2, Release: 1} {
		b := batchOf(3)
		b.MarkInherited()
		testkit.Equal(t, "between its packets", script(b, "done 15\ndone 10"), "done 15: foreign, 0 freed\ndone 10: taken, 1 freed\n")
		b.Settle(20, o, FailureDetail{Uncharged: true}, nil, 2)
		s, _ := b.NextStep()
		testkit.Equal(t, "uncharged", s.Uncharged, o == Retry)
		testkit.Equal(t, "released", s.Kind == repository.SettleRelease, o == Release)
		answers, items := b.StepApplied(true, nil)
		testkit.Equal(t, "answer", answers[1], SettleReply[int]{Ticket: 2, Seq: 20})
		testkit.Equal(t, "settled", len(items), settled)
	}
}

func TestBatchDescribesItsPackets(t *testing.T) {
	items := granted(4)
	for i := range items {
		items[i].Ref.Length = 1 << i
	}
	var b Batch[int]
	b.Reset(items)
	b.MarkExtra(3)
	for i := range 4 {
		_, at, _ := b.NextDelivery(time.Duration(5 + i))
		testkit.Equal(t, "index", at, i)
	}
	testkit.Equal(t, "packets", len(b.items), 4)
	testkit.Equal(t, "payload", fmt.Sprint(b.Packet(30)), fmt.Sprint(items[2], true))
	testkit.Equal(t, "payload of another packet", fmt.Sprint(b.Packet(25)), fmt.Sprint(repository.GrantedPacket{}, false))
	testkit.Equal(t, "done at first", fmt.Sprint(b.Done()), "0 0s")

	b.Settle(20, Done, FailureDetail{}, nil, 0)
	testkit.Equal(t, "extra, with credit", [2]int{b.HeldExtra(), b.Held()}, [2]int{2, 1})
	testkit.Equal(t, "missing before 10 and 40", [2]repository.Seq{b.UnsettledBefore(10), b.UnsettledBefore(40)}, [2]repository.Seq{0, 10})
	b.Settle(10, Done, FailureDetail{}, nil, 0)
	testkit.Equal(t, "missing before 30 and 40", [2]repository.Seq{b.UnsettledBefore(30), b.UnsettledBefore(40)}, [2]repository.Seq{0, 30})
	testkit.Equal(t, "missing before a packet of no lease", b.UnsettledBefore(25), 0)
	b.NextStep()
	testkit.Equal(t, "the step completes the lease", b.StepCompletesLease(), false)
	b.StepApplied(false, nil)
	testkit.Equal(t, "done", fmt.Sprint(b.Done()), "2 5ns")
	testkit.Equal(t, "done bytes, extra", [2]int{b.DoneBytes(), b.HeldExtra()}, [2]int{3, 1})

	b.Suspend(nil)
	testkit.Equal(t, "extra while suspended", b.HeldExtra(), 0)
	testkit.Equal(t, "with credit after a new term", b.Resume(30), 2)
	testkit.Equal(t, "extra after a new term", b.HeldExtra(), 0)
	b.Settle(30, Retry, FailureDetail{}, nil, 0)
	testkit.Equal(t, "missing behind a failure", b.UnsettledBefore(40), 0)
	testkit.Equal(t, "undelivered behind a failure", b.Undelivered(), 0)
}

func TestOnlyOpenPacketsRemainToBeDelivered(t *testing.T) {
	var b Batch[int]
	b.Reset(granted(5))
	b.MarkExtra(5)
	b.NextDelivery(1)
	b.Settle(20, Done, FailureDetail{}, nil, 0)
	b.Settle(50, Retry, FailureDetail{}, nil, 0)
	testkit.Equal(t, "undelivered, extra, with credit", [3]int{b.Undelivered(), b.HeldExtra(), b.Held()}, [3]int{2, 3, 0})
	testkit.Equal(t, "with credit after a reconnect", b.Rewind(), 3)
	testkit.Equal(t, "undelivered, extra", [2]int{b.Undelivered(), b.HeldExtra()}, [2]int{3, 0})
	b.Suspend(nil)
	testkit.Equal(t, "undelivered while suspended", b.Undelivered(), 0)
}
