package report

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/google/pprof/profile"

	"github.com/waystation/waystation/internal/cpulabel"
	"github.com/waystation/waystation/internal/testkit"
)

// profileOf builds a profile from lines of a count, a label, and a stack with its outermost function first.
func profileOf(t *testing.T, lines ...string) []byte {
	t.Helper()
	p := &profile.Profile{SampleType: []*profile.ValueType{{Type: "samples", Unit: "count"}}}
	for _, line := range lines {
		fields := strings.Fields(line)
		s := &profile.Sample{Value: make([]int64, 1), Label: map[string][]string{cpulabel.Key: {fields[1]}}}
		testkit.NoError(t, testkit.ErrorOf(fmt.Sscan(fields[0], &s.Value[0])))
		for _, name := range fields[2:] {
			f := &profile.Function{ID: uint64(len(p.Function) + 1), Name: name}
			l := &profile.Location{ID: f.ID, Line: []profile.Line{{Function: f}}}
			p.Function, p.Location, s.Location = append(p.Function, f), append(p.Location, l), append([]*profile.Location{l}, s.Location...)
		}
		p.Sample = append(p.Sample, s)
	}
	var data bytes.Buffer
	testkit.NoError(t, p.Write(&data))
	return data.Bytes()
}

func TestBusiestGoroutineOfAProfile(t *testing.T) {
	b, err := FindBusiest(profileOf(t,
		"15 a sync.(*WaitGroup).Go.func1 x/cluster.apply",
		"15 b sync.(*WaitGroup).Go.func1 x/cluster.apply",
		"10 a x/storage.drain",
		"12 c sync.(*WaitGroup).Go.func1 x/cluster.write runtime.memmove",
		"8 c sync.(*WaitGroup).Go.func1 x/cluster.write x/storage.sync",
		"40 d runtime.gcBgMarkWorker",
	))
	testkit.NoError(t, err)
	testkit.Equal(t, "busiest", b.String(), "busiest 20.0 % of a node's CPU, which allows 5 cores: cluster.write")
}

func TestProfileOfAnIdleNodeHasNoBusiestGoroutine(t *testing.T) {
	if b, err := FindBusiest(profileOf(t, "3 a x/cluster.tick")); b != nil || err != nil {
		t.Errorf("got %v, %v", b, err)
	}
}
