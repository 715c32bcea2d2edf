// Package metric declares and registers Prometheus metrics (set.go). It also has three collectors that the Prometheus library lacks.
// family.go reads several metrics together at each scrape. durations.go has a histogram that is updated in batches. vec.go has metrics by
// consumer group.
package metric

import (
	"fmt"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// Set holds the metrics of one component, so that they can be registered and unregistered together. The zero value is
// empty. Only Unregister is safe for concurrent use.
type Set struct {
	all        []prometheus.Collector
	unregister func() // nil until Register has succeeded
}

// Add adds c to s, and returns c.
func Add[C prometheus.Collector](s *Set, c C) C {
	s.all = append(s.all, c)
	return c
}

// Counter adds a counter.
func (s *Set) Counter(name, help string) prometheus.Counter {
	return Add(s, prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help}))
}

// Counters adds a counter with one label. It initializes the series of each given label value to 0, so that an alert
// sees the first increase.
func (s *Set) Counters(name, help, label string, values ...string) *prometheus.CounterVec {
	vec := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{label})
	for _, value := range values {
		vec.WithLabelValues(value)
	}
	return Add(s, vec)
}

// Gauge adds a gauge.
func (s *Set) Gauge(name, help string) prometheus.Gauge {
	return Add(s, prometheus.NewGauge(prometheus.GaugeOpts{Name: name, Help: help}))
}

// Histogram adds a histogram.
func (s *Set) Histogram(name, help string, buckets []float64) prometheus.Histogram {
	return Add(s, prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}))
}

// GaugeFunc adds a gauge that gets its value from the callback at each scrape. The labels are given as alternating names and values.
func (s *Set) GaugeFunc(name, help string, read func() float64, labels ...string) {
	Add(s, prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: fromPairs(labels)}, read))
}

// CounterFunc adds a counter that gets its value from the callback at each scrape. The labels are alternating names and values.
func (s *Set) CounterFunc(name, help string, read func() float64, labels ...string) {
	Add(s, prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help, ConstLabels: fromPairs(labels)}, read))
}

func fromPairs(pairs []string) prometheus.Labels {
	labels := prometheus.Labels{}
	for i := 0; i < len(pairs); i += 2 {
		labels[pairs[i]] = pairs[i+1]
	}
	return labels
}

// Register registers all metrics of the set. If it returns an error, no metric stays registered.
func (s *Set) Register(reg prometheus.Registerer) error {
	// Remove only the metrics that this call has registered. A rejected duplicate has the name of another
	// component's metric, and unregistering the duplicate would remove that metric.
	remove := func(registered []prometheus.Collector) {
		for _, c := range registered {
			reg.Unregister(c)
		}
	}
	for i, c := range s.all {
		if err := reg.Register(c); err != nil {
			remove(s.all[:i])
			return fmt.Errorf("register metrics: %w", err)
		}
	}
	s.unregister = sync.OnceFunc(func() { remove(s.all) })
	return nil
}

// Unregister undoes a successful Register. A second call does nothing.
func (s *Set) Unregister() {
	if s.unregister != nil {
		s.unregister()
	}
}
