package metric

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/internal/testkit"
)

// gather returns a map from each series' name and labels to its value. For a histogram, the value is the sample count.
func gather(reg prometheus.Gatherer) map[string]float64 {
	all := map[string]float64{}
	for _, f := range testkit.Must(reg.Gather()) {
		for _, m := range f.GetMetric() {
			name := f.GetName()
			for _, l := range m.GetLabel() {
				name += " " + l.GetName() + "=" + l.GetValue()
			}
			all[name] = m.GetCounter().GetValue() + m.GetGauge().GetValue() + float64(m.GetHistogram().GetSampleCount())
		}
	}
	return all
}

func TestSetRemovesOnlyItsOwnMetrics(t *testing.T) {
	var first, second Set
	reg := prometheus.NewPedanticRegistry()
	first.Counter("shared", "Some.").Add(1)
	second.Counter("own", "Some.")
	second.Counter("shared", "Some.").Add(2)
	testkit.NoError(t, first.Register(reg))

	testkit.Equal(t, "a name is registered twice", second.Register(reg) == nil, false)
	second.Unregister()
	testkit.Equal(t, "after the refusal", gather(reg), map[string]float64{"shared": 1})

	first.Unregister()
	testkit.NoError(t, second.Register(reg))
	first.Unregister()
	testkit.Equal(t, "after the first has stopped twice", gather(reg), map[string]float64{"own": 0, "shared": 2})
}
