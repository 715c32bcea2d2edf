package metric

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// DurationsVec is one durations for each group, or part of one.
type DurationsVec struct {
	desc        *prometheus.Desc
	ReportEmpty bool // there is one before the first group

	mu       sync.Mutex
	byLabels map[[2]string]*Durations // by the labels' values
	labels   int
}

func NewDurationsVec(name, help string, labels ...string) *DurationsVec {
	return &DurationsVec{
		desc: prometheus.NewDesc(name, help, labels, nil), byLabels: map[[2]string]*Durations{}, labels: len(labels),
	}
}

// With returns the durations with these labels, to be kept by who adds to them often.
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
	if v.ReportEmpty && len(v.byLabels) == 0 { // as depths has it
		ch <- (&Durations{desc: v.desc}).snapshot(make([]string, v.labels)...)
	}
}

// AddZeros gives every group a value: an alert on 0 does not fire for a series that is absent. groups may be nil.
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
