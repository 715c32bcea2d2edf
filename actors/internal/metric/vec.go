package metric

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// DurationsVec is a set of Durations with one or two labels.
type DurationsVec struct {
	desc        *prometheus.Desc
	ReportEmpty bool // while there is no series, export one with empty labels

	mu       sync.Mutex
	byLabels map[[2]string]*Durations // by the labels' values
	labels   int
}

// NewDurationsVec returns an empty set with the given label names.
func NewDurationsVec(name, help string, labels ...string) *DurationsVec {
	return &DurationsVec{
		desc: prometheus.NewDesc(name, help, labels, nil), byLabels: map[[2]string]*Durations{}, labels: len(labels),
	}
}

// With returns the Durations for these label values. It takes a lock, so frequent callers keep the
// result.
func (v *DurationsVec) With(labels ...string) *Durations {
	var key [2]string
	copy(key[:], labels)
	v.mu.Lock()
	defer v.mu.Unlock()
	d := v.byLabels[key]
	if d == nil {
		d = &Durations{desc: v.desc}
		v.byLabels[key] = d
	}
	return d
}

// Describe sends the one descriptor.
func (v *DurationsVec) Describe(ch chan<- *prometheus.Desc) { ch <- v.desc }

// Collect sends each group's histogram.
func (v *DurationsVec) Collect(ch chan<- prometheus.Metric) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for key, d := range v.byLabels {
		ch <- d.snapshot(key[:v.labels]...)
	}
	if v.ReportEmpty && len(v.byLabels) == 0 { // so that a sum is 0, not absent
		ch <- (&Durations{desc: v.desc}).snapshot(make([]string, v.labels)...)
	}
}

// AddZeros adds a zero for each group that has no value, because an alert on 0 does not fire for an
// absent series. groups may be nil.
func AddZeros[V any](values map[string]V, groups func() []string) {
	if groups == nil {
		return
	}
	var zero V
	for _, name := range groups() {
		if _, ok := values[name]; !ok {
			values[name] = zero
		}
	}
}
