package delivery

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/internal/metric"
)

// deliveryMetrics are what the delivery side counts.
type deliveryMetrics struct {
	delivery      *metric.DurationsVec
	process       *metric.DurationsVec
	rateLimitWait *metric.DurationsVec
	expired       prometheus.Counter
	damaged       prometheus.Counter

	variantSettlements *prometheus.CounterVec
	variantProcess     *metric.DurationsVec
	variantStops       *prometheus.CounterVec
	rateCuts           *prometheus.CounterVec
}

func newDeliveryMetrics(reg prometheus.Registerer, workers prometheus.Collector) (m deliveryMetrics, err error) {
	m = deliveryMetrics{
		delivery:      metric.NewDurationsVec("waystation_delivery_duration_seconds", "From a packet's acceptance to its hand-out.", "group"),
		process:       metric.NewDurationsVec("waystation_process_duration_seconds", "From a packet's hand-out to its settlement.", "group"),
		rateLimitWait: metric.NewDurationsVec("waystation_actors_rate_limit_wait_seconds", "How long workers waited for their group's rate limit while repositories were ready.", "group"),
		expired: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "waystation_actors_expired_leases_total", Help: "Leases that ran out.",
		}),
		damaged: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "waystation_actors_damaged_payloads_total", Help: "Packets whose stored bytes are not those that were accepted.",
		}),
		variantSettlements: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "waystation_actors_variant_settlements_total", Help: "Settlements of groups with a variant, by whose workers they are.",
		}, []string{"group", "variant", "outcome"}),
		variantProcess: metric.NewDurationsVec("waystation_actors_variant_process_seconds", "From a packet's hand-out to its settlement, by whose workers had it.", "group", "variant"),
		variantStops: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "waystation_actors_variant_stops_total", Help: "Variants that were stopped because they failed too often.",
		}, []string{"group"}),
		rateCuts: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "waystation_actors_worker_rate_cuts_total", Help: "How often a worker's rate was cut, because its packets took longer or failed.",
		}, []string{"group", "cause"}),
	}
	m.delivery.ReportEmpty, m.process.ReportEmpty = true, true
	collectors := []prometheus.Collector{m.delivery, m.process, m.rateLimitWait, m.expired, m.damaged, m.variantSettlements, m.variantProcess, m.variantStops, m.rateCuts, workers}
	for i, c := range collectors {
		if err := reg.Register(c); err != nil {
			for _, done := range collectors[:i] {
				reg.Unregister(done)
			}
			return m, err
		}
	}
	return m, nil
}
