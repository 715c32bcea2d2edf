package metric

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/internal/protocol/namespace"
)

// GroupDesc describes a metric of consumer groups. Callers name a group by its stored name, which
// becomes the labels namespace and group. A group whose namespace is deleted is not exported.
type GroupDesc struct {
	Desc  *prometheus.Desc
	names namespace.Names
	more  int
}

// NewGroupDesc describes a metric with the labels namespace and group, and at most two more.
func NewGroupDesc(names namespace.Names, name, help string, more ...string) GroupDesc {
	return GroupDesc{prometheus.NewDesc(name, help, append([]string{"namespace", "group"}, more...), nil), names, len(more)}
}

// Group declares a metric that has the labels "namespace" and "group", and at most two more.
func (f *Families) Group(names namespace.Names, name, help string, more ...string) GroupDesc {
	d := NewGroupDesc(names, name, help, more...)
	f.add(d.Desc)
	return d
}

// Describe sends the one descriptor.
func (d GroupDesc) Describe(ch chan<- *prometheus.Desc) { ch <- d.Desc }

// Send sends one sample of a group.
func (d GroupDesc) Send(ch chan<- prometheus.Metric, kind prometheus.ValueType, value float64, group string, more ...string) {
	if labels, ok := d.labels(group, more); ok {
		ch <- prometheus.MustNewConstMetric(d.Desc, kind, value, labels...)
	}
}

func (d GroupDesc) labels(group string, more []string) (values []string, ok bool) {
	ns, plain, ok := d.names.Split(group)
	return append([]string{ns, plain}, more...), ok
}

// SendFunc reports one sample for a consumer group. The last arguments are the values of any additional labels.
type SendFunc func(value float64, group string, more ...string)

// Gauge returns a collector that gets its samples from the callback at each scrape.
func (d GroupDesc) Gauge(read func(SendFunc)) prometheus.Collector { return &groupGauge{d, read} }

type groupGauge struct {
	GroupDesc
	read func(SendFunc)
}

func (g *groupGauge) Collect(ch chan<- prometheus.Metric) {
	g.read(func(value float64, group string, more ...string) {
		g.Send(ch, prometheus.GaugeValue, value, group, more...)
	})
}

// seriesKey is a group's stored name and the values of the other labels.
type seriesKey struct {
	group string
	more  [2]string
}

// groupVec holds series of type S. It is safe for concurrent use.
type groupVec[S any] struct {
	GroupDesc

	mu     sync.Mutex
	series map[seriesKey]*S
}

// With returns the series of a group with these values of the other labels. It takes a lock, so frequent
// callers keep the result.
func (v *groupVec[S]) With(group string, more ...string) *S {
	key := seriesKey{group: group}
	copy(key.more[:], more)
	v.mu.Lock()
	defer v.mu.Unlock()
	s := v.series[key]
	if s == nil {
		if v.series == nil {
			v.series = map[seriesKey]*S{}
		}
		s = new(S)
		v.series[key] = s
	}
	return s
}

// Delete deletes all series of a group.
func (v *groupVec[S]) Delete(group string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	maps.DeleteFunc(v.series, func(k seriesKey, _ *S) bool { return k.group == group })
}

// Groups returns the group of each series.
func (v *groupVec[S]) Groups() (groups []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for key := range v.series {
		groups = append(groups, key.group)
	}
	return groups
}

// all returns a copy of the series, so that no lock is held while they are sent.
func (v *groupVec[S]) all() map[seriesKey]*S {
	v.mu.Lock()
	defer v.mu.Unlock()
	return maps.Clone(v.series)
}

// DurationsVec is a set of Durations by group.
type DurationsVec struct {
	groupVec[Durations]
	ReportEmpty bool // while there is no series, export one with empty labels
}

// NewDurationsVec returns an empty set. The arguments are those of NewGroupDesc.
func NewDurationsVec(names namespace.Names, name, help string, more ...string) *DurationsVec {
	return &DurationsVec{groupVec: groupVec[Durations]{GroupDesc: NewGroupDesc(names, name, help, more...)}}
}

// Collect sends each group's histogram.
func (v *DurationsVec) Collect(ch chan<- prometheus.Metric) {
	all := v.all()
	if v.ReportEmpty && len(all) == 0 { // so that a sum is 0, not absent
		all = map[seriesKey]*Durations{{}: {}}
	}
	for key, d := range all {
		if labels, ok := v.labels(key.group, key.more[:v.more]); ok {
			ch <- d.snapshot(v.Desc, labels...)
		}
	}
}

// Counter is one series of a CounterVec.
type Counter struct{ atomic.Uint64 }

// CounterVec is a set of counters by group.
type CounterVec struct{ groupVec[Counter] }

// NewCounterVec returns an empty set. The arguments are those of NewGroupDesc.
func NewCounterVec(names namespace.Names, name, help string, more ...string) *CounterVec {
	return &CounterVec{groupVec[Counter]{GroupDesc: NewGroupDesc(names, name, help, more...)}}
}

// Collect sends the counters that exist.
func (v *CounterVec) Collect(ch chan<- prometheus.Metric) {
	for key, c := range v.all() {
		v.Send(ch, prometheus.CounterValue, float64(c.Load()), key.group, key.more[:v.more]...)
	}
}

// Sums returns, for each group, the sum of the counters whose first further label has one of the values.
func (v *CounterVec) Sums(values ...string) map[string]uint64 {
	sums := map[string]uint64{}
	for key, c := range v.all() {
		if slices.Contains(values, key.more[0]) {
			sums[key.group] += c.Load()
		}
	}
	return sums
}

// CollectFor is Collect for a set with one more label. It sends a counter for each of the groups and each
// of the label's values, without storing those that are 0. It deletes the counters of other groups.
func (v *CounterVec) CollectFor(ch chan<- prometheus.Metric, groups func() []string, values []string) {
	all := v.all() // before the groups are listed, so that a new group does not count as deleted
	for _, group := range groups() {
		for _, value := range values {
			key, n := seriesKey{group, [2]string{value}}, uint64(0)
			if c := all[key]; c != nil {
				n = c.Load()
				delete(all, key)
			}
			v.Send(ch, prometheus.CounterValue, float64(n), group, value)
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for key := range all {
		delete(v.series, key)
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
