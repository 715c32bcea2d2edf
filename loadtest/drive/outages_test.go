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
	o.begin("kill", "kill node-2", 100*ms)
	o.recordReceipt(0, 99*ms, 101*ms) // sent before the fault, so it does not count
	o.recordReceipt(0, 100*ms, 102*ms)
	o.recordReceipt(2, 103*ms, 104*ms) // the same partition
	if len(*said) != 1 {
		t.Fatalf("said %q", *said)
	}
	o.recordReceipt(3, 500*ms, 850*ms)
	o.recordReceipt(1, 900*ms, 901*ms)
	if want := []string{"kill node-2", "all partitions recovered 750ms after: kill node-2"}; !slices.Equal(*said, want) {
		t.Errorf("said %q", *said)
	}
	if n := o.openCount.Load(); n != 0 {
		t.Errorf("%d wait", n)
	}
}

func TestOutagesSummary(t *testing.T) {
	o, _ := newTestOutages()
	back := func(at time.Duration) { o.recordReceipt(0, at, at); o.recordReceipt(1, at, at) }
	strike := func(kind string, at, took time.Duration) {
		o.begin(kind, kind, at)
		back(at + took)
	}
	strike("kill", 100*ms, 30*ms)
	strike("kill", 200*ms, 10*ms)
	strike("kill", 300*ms, 20*ms)
	o.begin("pause", "pause", 400*ms)
	strike("kill", 410*ms, 90*ms)
	o.begin("powerloss", "powerloss", 600*ms)
	want := []string{
		"4 × kill: time until all partitions acknowledged packets again: median 25 ms, max 90 ms",
		"1 × pause: time until all partitions acknowledged packets again: median 100 ms, max 100 ms",
		"1 × powerloss; 1 had not recovered when the load ended",
	}
	if got := o.summary(); !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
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
		if want := []string{"kill", "kill", "restart", "restart", "restart"}; !slices.Equal(fleet.does, want) || len(*said) != len(want) {
			t.Errorf("did %v, said %v", fleet.does, *said)
		}
		fleet.err = errors.New("no")
		for name, err := range map[string]error{
			"fault kill":      f.repeat(t.Context(), t.Context(), options.Fault{Kind: options.Kill, Every: time.Second}),
			"rolling restart": f.rollingRestart(t.Context()),
		} {
			if !errors.Is(err, fleet.err) || !strings.Contains(err.Error(), name) {
				t.Errorf("got %v, want %s", err, name)
			}
		}
	})
}
