package report

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/google/pprof/profile"

	"github.com/waystation/waystation/internal/cpulabel"
)

// Busiest is the goroutine with the largest share of its node's CPU time. One goroutine uses at most one core, so the
// share limits how many cores the node can keep busy with the same kind of load.
type Busiest struct {
	Share    float64 `json:"share"`
	Function string  `json:"function"` // with which the goroutine began
}

// String also gives the number of cores.
func (b Busiest) String() string {
	return fmt.Sprintf("busiest %.1f %% of a node's CPU, which allows %.0f cores: %s", 100*b.Share, 1/b.Share, b.Function)
}

// minSamples is the size below which a profile says too little. A sample stands for 10 ms.
const minSamples = 50

// FindBusiest reads a node's CPU profile. It returns nil if the profile is too small. Goroutines that have the same first
// function and the same label count as one, so the share is rather too high than too low.
func FindBusiest(cpuProfile []byte) (*Busiest, error) {
	p, err := profile.ParseData(cpuProfile)
	if err != nil {
		return nil, fmt.Errorf("read CPU profile: %w", err)
	}
	type goroutine struct{ label, function string }
	var total int64
	var busiest goroutine
	samples := map[goroutine]int64{}
	for _, s := range p.Sample {
		total += s.Value[0]
		g := goroutine{strings.Join(s.Label[cpulabel.Key], ""), firstFunction(s)}
		if g.function == "" {
			continue
		}
		if samples[g] += s.Value[0]; samples[g] > samples[busiest] {
			busiest = g
		}
	}
	if total < minSamples || len(samples) == 0 {
		return nil, nil
	}
	return &Busiest{Share: round(float64(samples[busiest]) / float64(total)), Function: path.Base(busiest.function)}, nil
}

// firstFunction returns the outermost function of a sample, without wrappers. It returns "" for the scheduler and the
// garbage collector, whose work is spread over all cores.
func firstFunction(s *profile.Sample) string {
	for _, location := range slices.Backward(s.Location) {
		for _, line := range slices.Backward(location.Line) {
			switch name := line.Function.Name; {
			case name == "runtime.goexit", name == "runtime.main", strings.HasPrefix(name, "sync."), strings.Contains(name, ".gowrap"):
			case strings.HasPrefix(name, "runtime."):
				return ""
			default:
				return strings.TrimSuffix(name, "-fm")
			}
		}
	}
	return ""
}
