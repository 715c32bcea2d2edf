package lease

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
)

func TestLeaseSizeFollowsSpeed(t *testing.T) {
	var x Sizer
	testkit.Equal(t, "unmeasured", x.Size(4, 256, true).Packets(4), 4)
	for _, c := range []struct {
		why     string
		n       int
		took    time.Duration
		packets int
	}{
		{"slow", 4, 4 * time.Second, 4},
		{"fast: eight times the measured size", 4, time.Millisecond, 32},
		{"what fits into half a second", 16, 200 * time.Millisecond, 40},
		{"a small lease says nothing about a large one", 1, 100 * time.Millisecond, 40},
		{"no time at all", 20, 0, 160},
		{"the group's limit", 160, time.Millisecond, 256},
		{"slower", 100, time.Second, 50},
		{"slow again", 1, time.Second, 4},
		{"a lease that took too long raises nothing", 100, time.Second, 4},
	} {
		x.Add(c.n, c.n*100, c.took)
		testkit.Equal(t, c.why, x.Size(4, 256, true).Packets(4), c.packets)
	}
}

func TestLeasesGrowFromOnePacketOfCredit(t *testing.T) {
	var x Sizer
	var sizes []int
	for range 5 {
		n := x.Size(4, 32, true).Packets(1)
		x.Add(n, n*100, time.Duration(n)*time.Millisecond)
		sizes = append(sizes, n)
	}
	testkit.Equal(t, "sizes", fmt.Sprint(sizes), "[1 2 4 8 8]")
}

func TestExtraPacketsAreBounded(t *testing.T) {
	for _, c := range []struct {
		why                          string
		packetBytes, credit, packets int
		extra                        bool
	}{
		{"a full batch of credit", 1 << 10, 4, 32, true},
		{"in proportion to the credit", 1 << 10, 1, 8, true},
		{"at most a large lease", 1 << 10, 16, 32, true},
		{"large packets", 100 << 10, 4, 8, true},
		{"very large packets", 1 << 20, 4, 4, true},
		{"not allowed", 1 << 10, 4, 4, false},
	} {
		var x Sizer
		x.Add(32, 32*c.packetBytes, time.Millisecond)
		testkit.Equal(t, c.why, x.Size(4, 32, c.extra).Packets(c.credit), c.packets)
	}
}

func TestLargeLeaseUsesSpareCredit(t *testing.T) {
	z := Size{Batch: 4, Lease: 100, perCredit: 1}
	for _, c := range []struct{ waiting, free, others, want int }{
		{1000, 1000, 0, 100}, {1000, 64, 0, 48}, {1000, 64, 8, 24}, {1000, 64, 100, 4}, {1000, 3, 0, 3}, {7, 64, 0, 7},
	} {
		testkit.Equal(t, fmt.Sprint(c), z.Credit(c.waiting, c.free, c.others), c.want)
	}
}

// Checks the last output line of each script, on a batch whose first two packets of three are extra.
func TestExtraPacketsUseNoCredit(t *testing.T) {
	for lines, want := range map[string]string{
		"done 10":               "done 10: taken, 0 freed",
		"done 30":               "done 30: taken, 1 freed",
		"retry 10":              "retry 10: taken, 1 freed",
		"hand,end":              "end: 0 held, 1 unseen",
		"rewind":                "rewind: 3 held",
		"hand,rewind,end":       "end: 0 held, 3 unseen",
		"suspend,resume 10,end": "end: 0 held, 3 unseen",
	} {
		b := &Batch[int]{}
		b.Reset(granted(3))
		b.MarkExtra(2)
		if got := script(b, strings.ReplaceAll(lines, ",", "\n")); !strings.HasSuffix("\n"+got, "\n"+want+"\n") {
			t.Errorf("got:\n%swant at the end: %s", got, want)
		}
	}
}

func TestOnlyACompleteLeaseOvertakes(t *testing.T) {
	for before, want := range map[string]string{
		"done 10,next,done 20,done 30":  "next: through 30, done",
		"done 10,next,done 20":          "next:",
		"done 10,next,done 30":          "next:",
		"done 10,next,done 20,retry 30": "next:",
		"done 10,done 20,done 30,next":  "next:",
	} {
		b := batchOf(3)
		script(b, strings.ReplaceAll(before, ",", "\n"))
		b.Overtake()
		testkit.Equal(t, before, script(b, "next"), want+"\n")
	}
	b := batchOf(2)
	b.Settle(10, Done, FailureDetail{}, []byte("result"), 0)
	first, _ := b.NextStep()
	script(b, "done 20")
	b.Overtake()
	testkit.Equal(t, "a step with a result stays", b.IsCurrentStep(first.ID), true)
}

// Credit that a lease does not need keeps the other handlers available for further repositories.
func TestExtraPacketsSaveSpareCredit(t *testing.T) {
	for perCredit, want := range map[int]int{1: 24, 2: 16, 3: 11, 8: 4, 256: 4} {
		z := Size{Batch: 4, Lease: 32, perCredit: perCredit}
		testkit.Equal(t, fmt.Sprint("credit beside other lanes with ", perCredit), z.Credit(1000, 32, 7), 4)
		credit := z.Credit(1000, 32, 0)
		testkit.Equal(t, fmt.Sprint("credit with ", perCredit), credit, want)
		if perCredit > 1 {
			testkit.Equal(t, fmt.Sprint("packets with ", perCredit), z.Packets(credit), 32)
		}
	}
}
