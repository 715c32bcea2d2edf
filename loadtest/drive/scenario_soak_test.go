package drive

import (
	"testing"
	"time"

	"github.com/waystation/waystation/loadtest/options"
)

// samplesWithMemory returns samples with the given memory in MB and few open files.
func samplesWithMemory(memory func(i int) float64) (looks []resourceSample) {
	for i := range 80 {
		looks = append(looks, resourceSample{time.Duration(i) * time.Second, nodeResources{memory: memory(i) * 1e6, files: 50, goroutines: 100}})
	}
	return looks
}

func TestSoakTellsWhatGrows(t *testing.T) {
	for _, c := range []struct {
		name   string
		memory func(i int) float64
		missed string
	}{
		{"the same", func(int) float64 { return 300 }, ""},
		{"at first", func(i int) float64 { return 300 + 10*float64(min(i, 40)) }, ""},
		{"a saw", func(i int) float64 { return 300 + 30*float64(i%7) }, ""},
		{"all the time", func(i int) float64 { return 300 + 5*float64(i) }, "memory (RSS) still grows"},
		{"late", func(i int) float64 { return 300 + 20*float64(max(i-50, 0)) }, "memory (RSS) still grows"},
	} {
		s := newSoakScenario(&testRun{o: &options.Options{Scenario: options.Scenario{Name: options.Soak}}})
		s.samples = samplesWithMemory(c.memory)
		got := evaluated(s)
		if c.missed == "" && len(got.Missed) != 0 || c.missed != "" && (len(got.Missed) != 1 || got.Missed[0] != c.missed) {
			t.Errorf("%s: missed %q, want %q", c.name, got.Missed, c.missed)
		}
		if got.Figures["files_q4"] != 50 {
			t.Errorf("%s: %+v", c.name, got.Figures)
		}
	}
	if got := evaluated(newSoakScenario(&testRun{o: &options.Options{}})); len(got.Missed) != 1 {
		t.Errorf("without a look: %q", got.Missed)
	}
}
