package metric

import "github.com/prometheus/client_golang/prometheus"

// Families declares metrics that one collector reads together at each scrape. The collector must embed Families and
// implement Collect.
type Families struct{ descs []*prometheus.Desc }

// Gauge declares a gauge.
func (f *Families) Gauge(name, help string, labels ...string) Family {
	return Family{f.add(prometheus.NewDesc(name, help, labels, nil)), prometheus.GaugeValue}
}

// Counter declares a counter.
func (f *Families) Counter(name, help string, labels ...string) Family {
	return Family{f.add(prometheus.NewDesc(name, help, labels, nil)), prometheus.CounterValue}
}

func (f *Families) add(d *prometheus.Desc) *prometheus.Desc {
	f.descs = append(f.descs, d)
	return d
}

// Describe sends the descriptors.
func (f *Families) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range f.descs {
		ch <- d
	}
}

// Family is one metric that was declared through Families.
type Family struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
}

// Send sends one sample. The labels' values must be UTF-8.
func (f Family) Send(ch chan<- prometheus.Metric, value float64, labels ...string) {
	ch <- prometheus.MustNewConstMetric(f.desc, f.kind, value, labels...)
}
