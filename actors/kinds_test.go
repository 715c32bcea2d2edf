package actors

import (
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

// Kinds are the publishers' to choose, and labels take memory: there is an end to them.
func TestKindsAreBounded(t *testing.T) {
	k, reg := newKindCounters(), prometheus.NewRegistry()
	reg.MustRegister(k)
	for round := range 2 {
		for i := range 10 * maxKindLabels {
			k.count(fmt.Append(nil, "kind", i))
		}
		families, err := reg.Gather()
		if err != nil || len(families) != 1 || len(families[0].GetMetric()) != maxKindLabels+1 {
			t.Fatalf("%v, %v", families, err)
		}
		for _, m := range families[0].GetMetric() {
			want := round + 1
			if m.GetLabel()[0].GetValue() == otherKindsLabel {
				want *= 9 * maxKindLabels
			}
			if int(m.GetCounter().GetValue()) != want {
				t.Errorf("%v, want %d", m, want)
			}
		}
	}
}
