package drive

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/loadtest/options"
)

const ms = time.Millisecond

// newTestOutages is for repositories 0 to 3 on partitions 7, 9, 7 and 9.
func newTestOutages() (o *outageTracker, said *[]string) {
	said = new([]string)
	o = newOutageTracker([]int{7, 9, 7, 9}, func(_ time.Duration, what string) { *said = append(*said, what) })
	return o, said
}

func TestOutageEndsWithTheLastPartition(t *testing.T) {
	o, said := newTestOutages()
	o.recordReceipt(0, 1*ms, 2*ms)
	over := o.begin("kill", "kill node-2", 100*ms)
	o.recordReceipt(0, 99*ms, 101*ms) // sent before the fault, so it does not count
	o.recordReceipt(0, 100*ms, 102*ms)
	o.recordReceipt(2, 103*ms, 104*ms) // the same partition
	if len(*said) != 1 {
		t.Fatalf("said %q", *said)
	}
	over()
	o.recordReceipt(3, 500*ms, 850*ms)
	o.recordReceipt(1, 900*ms, 901*ms)
	if want := []string{"kill node-2", "all 2 partitions recovered 750ms after: kill node-2"}; !slices.Equal(*said, want) {
		t.Errorf("said %q", *said)
	}
	if got := o.countsByKind(); got != "kill 1" {
		t.Errorf("got %q", got)
	}
	if n := o.openCount.Load(); n != 0 {
		t.Errorf("%d wait", n)
	}
}

func TestOutageWaitsForBothHalvesOfASplitPartition(t *testing.T) {
	o, said := newTestOutages()
	o.begin("kill", "kill node-2", 100*ms)()
	o.recordReceipt(1, 100*ms, 101*ms)
	o.repartition([]int{14, 18, 15, 18})
	o.recordReceipt(0, 200*ms, 201*ms)
	o.recordReceipt(2, 300*ms, 400*ms)
	if want := []string{"kill node-2", "all 3 partitions recovered 300ms after: kill node-2"}; !slices.Equal(*said, want) {
		t.Errorf("said %q", *said)
	}
}

func TestOutagesSummary(t *testing.T) {
	o, _ := newTestOutages()
	back := func(at time.Duration) { o.recordReceipt(0, at, at); o.recordReceipt(1, at, at) }
	strike := func(kind string, at, took time.Duration) {
		over := o.begin(kind, kind, at)
		back(at + took)
		over()
	}
	strike("kill", 100*ms, 30*ms)
	strike("kill", 200*ms, 10*ms)
	strike("kill", 300*ms, 20*ms)
	// Overlapping faults do not count as faults that were alone.
	over := o.begin("pause", "pause", 400*ms)
	strike("kill", 410*ms, 90*ms)
	over()
	_ = o.begin("powerloss", "powerloss", 600*ms)
	want := []string{
		"4 × kill: time until all partitions acknowledged packets again: median 20ms, max 90ms; for the 3 that overlapped no other fault: median 20ms, max 30ms",
		"1 × pause: time until all partitions acknowledged packets again: median 100ms, max 100ms",
		"1 × powerloss: the load ended before all partitions recovered",
	}
	if got := o.summary(); !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestOutagesWithoutPartitions(t *testing.T) {
	var said []string
	o := newOutageTracker([]int{0, 0}, func(_ time.Duration, what string) { said = append(said, what) })
	o.begin("kill", "kill it", 0)()
	o.recordReceipt(1, ms, 2*ms)
	if want := []string{"kill it", "publishing recovered 2ms after: kill it"}; !slices.Equal(said, want) {
		t.Errorf("said %q", said)
	}
	var none *outageTracker
	none.recordReceipt(0, 0, 0)
}

// fakeFleet records its calls.
type fakeFleet struct {
	does []string
	err  error
}

func (f *fakeFleet) Do(_ context.Context, fault options.Fault, began func(string)) error {
	if f.err == nil {
		began(string(fault.Kind))
		f.does = append(f.does, string(fault.Kind))
	}
	return f.err
}

func (f *fakeFleet) RollingRestart(_ context.Context, turn func(i, n int) bool, began func(string)) error {
	for i := range 3 {
		if !turn(i, 3) {
			break
		}
		began("restart")
		f.does = append(f.does, "restart")
	}
	return f.err
}

func (f *fakeFleet) Resize(_ context.Context, n int, began func(string)) error {
	began("resize")
	f.does = append(f.does, strings.Repeat("x", n))
	return f.err
}

func TestFaultsHappenInTime(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		fleet := &fakeFleet{}
		o, said := newTestOutages()
		begin := time.Now()
		f := &faultScheduler{fleet: fleet, outages: o, now: func() time.Duration { return time.Since(begin) }, warmup: time.Second, duration: 4 * time.Second}
		load, end := context.WithTimeout(t.Context(), 2100*ms)
		defer end()
		testkit.NoError(t, f.repeat(load, t.Context(), options.Fault{Kind: options.Kill, Every: time.Second}))
		// The restarts are spread over what is measured: at 1, 2 and 3 s.
		begin = time.Now()
		if err := f.rollingRestart(t.Context()); err != nil || time.Since(begin) != 3*time.Second {
			t.Fatalf("%v after %v", err, time.Since(begin))
		}
		begin = time.Now()
		if err := f.resize(t.Context(), []int{1, 3, 2, 2}); err != nil || time.Since(begin) != 3*time.Second {
			t.Fatalf("%v after %v", err, time.Since(begin))
		}
		if want := []string{"kill", "kill", "restart", "restart", "restart", "x", "xxx", "xx", "xx"}; !slices.Equal(fleet.does, want) || len(*said) != len(want) {
			t.Errorf("did %v, said %v", fleet.does, *said)
		}
		if o.activeFaults != 0 {
			t.Errorf("%d are not over", o.activeFaults)
		}
		fleet.err = errors.New("no")
		for name, err := range map[string]error{
			"fault kill":      f.repeat(t.Context(), t.Context(), options.Fault{Kind: options.Kill, Every: time.Second}),
			"rolling restart": f.rollingRestart(t.Context()),
			"grow":            f.resize(t.Context(), []int{1}),
		} {
			if !errors.Is(err, fleet.err) || !strings.Contains(err.Error(), name) {
				t.Errorf("got %v, want %s", err, name)
			}
		}
	})
}

func TestScreen(t *testing.T) {
	for _, tc := range []struct {
		live bool
		want string
	}{
		{true, overwriteLine("one") + "\rkill\033[K\n" + overwriteLine("one") + overwriteLine("two") + "\r\033[K"},
		{false, "one\nkill\ntwo\n"},
	} {
		var b strings.Builder
		s := &progressDisplay{w: &b, live: tc.live}
		s.setLine("one")
		s.printAbove("kill")
		s.setLine("two")
		s.clear()
		if b.String() != tc.want {
			t.Errorf("live %v: %q", tc.live, b.String())
		}
	}
}
