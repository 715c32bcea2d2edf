package actors

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/metric"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// relayMetrics are the metrics of the way in. refusal_metrics.go counts the refusals. No label ever
// carries a repository.
type relayMetrics struct {
	*metric.Set
	batchPackets               prometheus.Histogram
	publishDuration            *metric.Durations
	stages                     *stageCounters
	byReason                   map[string]*reasonCounter
	refusals                   atomic.Uint64 // the total number of refusals for all reasons
	deduplicated               prometheus.Counter
	packingSaved               prometheus.Counter
	cancelled                  prometheus.Counter
	evicted                    prometheus.Counter
	restarts                   prometheus.Counter
	deadLetters                *metric.CounterVec
	kinds                      *kindCounters
	superseded, dropped        *metric.CounterVec
	deleted                    *metric.CounterVec
	unlogged                   unloggedDeletions
	contentHits, contentMisses prometheus.Counter
}

func newRelayMetrics(names namespace.Names) *relayMetrics {
	s := new(metric.Set)
	refusals := s.Counters("waystation_refusals_total", "Packets and requests that were refused, by reason.", "reason")
	contentIDs := s.Counters("waystation_actors_content_ids_total", "Packets with id_by_content, by outcome: hit if an earlier packet had the id, else miss.", "outcome")
	m := &relayMetrics{
		Set:             s,
		batchPackets:    s.Histogram("waystation_batch_packets", "Packets in a proposed entry.", prometheus.ExponentialBuckets(1, 2, 13)),
		publishDuration: metric.Add(s, metric.NewDurations("waystation_publish_duration_seconds", "From a packet's arrival to its receipt.")),
		stages:          newStageCounters(s),
		byReason:        make(map[string]*reasonCounter),
		kinds:           newKindCounters(s),
		packingSaved:    s.Counter("waystation_compression_saved_bytes_total", "Bytes by which compression has shortened the entries that this node proposed."),
		deduplicated:    s.Counter("waystation_deduplicated_total", "Packets that were sent again and got their first receipt."),
		cancelled:       s.Counter("waystation_actors_packets_cancelled_total", "Packets that were cancelled or erased while they waited."),
		evicted:         s.Counter("waystation_actors_packets_evicted_total", "Packets that no group waited for, and that were deleted to make room in a full backlog or under a disk limit."),
		restarts:        s.Counter("waystation_actor_restarts_total", "Restarts of repository actors that failed."),
		deadLetters:     metric.NewCounterVec(names, "waystation_dead_letters_total", "Packets that became dead letters, by group and reason.", "reason"),
		superseded:      metric.NewCounterVec(names, "waystation_superseded_total", "Packets that a later packet has replaced, by group."),
		dropped:         metric.NewCounterVec(names, "waystation_expired_deleted_total", "Packets that expired without a dead letter, by group."),
		deleted:         metric.NewCounterVec(names, "waystation_deleted_by_time_total", "Unprocessed packets and dead letters that were deleted because time went by.", "what"),
		contentHits:     contentIDs.WithLabelValues("hit"),
		contentMisses:   contentIDs.WithLabelValues("miss"),
	}
	for _, reason := range []string{
		refuse.ReasonInvalid, refuse.ReasonMailbox, refuse.ReasonBudget, refuse.ReasonInFlight, refuse.ReasonBacklog, refuse.ReasonGap, refuse.ReasonFenced,
		refuse.ReasonUnknownProducer, refuse.ReasonTooOld, refuse.ReasonUnknown, refuse.ReasonNotLeader, refuse.ReasonActors, refuse.ReasonParked, refuse.ReasonPanic,
		refuse.ReasonNamespaceDisk,
		refuse.ReasonStopping, refuse.ReasonInternal, refuse.ReasonDisk, refuse.ReasonSnapshot, refuse.ReasonCommands, refuse.ReasonCallers,
		refuse.ReasonHTTPMemory, refuse.ReasonGRPCMemory, refuse.ReasonAnswerMemory, refuse.ReasonForwarding,
	} {
		m.byReason[reason] = &reasonCounter{metric: refusals.WithLabelValues(reason)}
	}
	return m
}

// countContentID is called when a packet gets a receipt. It counts the packet only if the packet's id is derived from its content.
func (m *relayMetrics) countContentID(idByContent, duplicate bool) {
	switch {
	case !idByContent:
	case duplicate:
		m.contentHits.Inc()
	default:
		m.contentMisses.Inc()
	}
}

// registerMetrics registers all collectors, or none.
func (r *Relay) registerMetrics(reg prometheus.Registerer) error {
	s := r.metrics.Set
	s.GaugeFunc("waystation_intake_bytes", "Bytes of packets that were admitted and are not proposed yet.", func() float64 { return float64(r.intake.used()) })
	s.GaugeFunc("waystation_actors_active", "Active repository actors.", func() float64 { return float64(r.activeActors.Load()) })
	s.GaugeFunc("waystation_actors_parked", "Repositories whose actor kept failing and is stopped.", func() float64 { return float64(len(r.ParkedRepositories())) })
	metric.Add(s, deadLetterCollector{r.metrics.deadLetters, r})
	metric.Add(s, groupCounterCollector{r.metrics.superseded, r})
	metric.Add(s, groupCounterCollector{r.metrics.dropped, r})
	metric.Add(s, groupCounterCollector{r.metrics.deleted, r})
	metric.Add(s, r.newDepthCollector(r.depthsForMetrics))
	metric.Add(s, metric.NewGroupDesc(r.cfg.Namespaces, "waystation_dead_letters_held", "Dead letters that a group has now.").Gauge(r.sendHeld))
	return s.Register(reg)
}

// depthsForMetrics is Depths with zeros for all known groups. Without any group it returns one with
// an empty name, so that a sum over the series is 0 and not absent.
func (r *Relay) depthsForMetrics() map[string][repository.Priorities]uint64 {
	all := r.Depths()
	metric.AddZeros(all, r.cfg.Groups)
	if len(all) == 0 {
		all = map[string][repository.Priorities]uint64{"": {}}
	}
	return all
}

// CountMovedAsDead counts packets that a group has settled with wire.MovedAsDead. They have used up their attempts.
func (p *Partition) CountMovedAsDead(group string, n int) {
	p.relay.metrics.deadLetters.With(group, repository.ReasonAttempts.String()).Add(uint64(n))
}

// deadLetterCollector exports a series for each group and reason even while it is 0, because an
// alert on the first dead letter needs an earlier sample.
type deadLetterCollector struct {
	*metric.CounterVec
	relay *Relay
}

func (c deadLetterCollector) Collect(ch chan<- prometheus.Metric) {
	var reasons []string
	for reason := repository.ReasonAttempts; reason <= repository.ReasonBudget; reason++ {
		reasons = append(reasons, reason.String())
	}
	c.CollectFor(ch, c.groups, reasons)
}

// groups lists the groups that have a depth, and the existing ones that have had a dead letter.
func (c deadLetterCollector) groups() []string {
	all := c.relay.depthsForMetrics()
	if exists := c.relay.cfg.HasGroup; exists != nil {
		for _, group := range c.Groups() {
			if exists(group) {
				all[group] = [repository.Priorities]uint64{}
			}
		}
	}
	return slices.Collect(maps.Keys(all))
}

// groupCounterCollector exports a counter for each group, and stops exporting it once the group is deleted.
type groupCounterCollector struct {
	*metric.CounterVec
	relay *Relay
}

func (c groupCounterCollector) Collect(ch chan<- prometheus.Metric) {
	for _, group := range c.Groups() {
		if exists := c.relay.cfg.HasGroup; exists != nil && namespace.Plain(group) != "" && !exists(group) {
			c.Delete(group)
		}
	}
	c.CounterVec.Collect(ch)
}

// sendHeld exports each group's current number of dead letters. It covers the same partitions as the queue depth.
func (r *Relay) sendHeld(send metric.SendFunc) {
	held := map[string]uint64{}
	r.viewReported(func(m *repository.View) { m.AddDeadLetterCounts(held) })
	metric.AddZeros(held, r.cfg.Groups)
	if len(held) == 0 {
		held[""] = 0 // as in depthsForMetrics
	}
	for group, n := range held {
		send(float64(n), group)
	}
}

// newDepthCollector returns a collector that exports each group's number of waiting packets.
func (r *Relay) newDepthCollector(depths func() map[string][repository.Priorities]uint64) prometheus.Collector {
	desc := metric.NewGroupDesc(r.cfg.Namespaces, "waystation_queue_depth", "Packets that wait in a group, by priority.", "priority")
	return desc.Gauge(func(send metric.SendFunc) {
		for group, waiting := range depths() {
			for priority, n := range waiting {
				send(float64(n), group, repository.Priority(priority).String())
			}
		}
	})
}

// DepthCollector returns a collector for the waiting packets of the group with this stored name. It
// reads no other namespace.
func (r *Relay) DepthCollector(group string) prometheus.Collector {
	return r.newDepthCollector(func() map[string][repository.Priorities]uint64 {
		sums := r.sumDepths(func(m *repository.View, visit depthVisitor) {
			m.DepthsOf(namespace.Of(group), func(g *repository.GroupConfig, waiting [repository.Priorities]uint64, dead uint64) {
				if g.Name == group {
					visit(g, waiting, dead)
				}
			})
		})
		return map[string][repository.Priorities]uint64{group: sums[group]}
	})
}

// maxKindLabels bounds the values of the label kind, because senders choose them.
const maxKindLabels = 64

// otherKindsLabel is the label of the kinds beyond maxKindLabels.
const otherKindsLabel = "other"

// kindCounters counts the received packets by kind. Packets without a kind are not counted.
type kindCounters struct {
	*prometheus.CounterVec
	mu     sync.RWMutex
	byKind map[string]prometheus.Counter
}

func newKindCounters(s *metric.Set) *kindCounters {
	all := s.Counters("waystation_actors_packets_total", "Received packets that have a kind, by kind; beyond 64 kinds as "+otherKindsLabel+".", "kind")
	return &kindCounters{CounterVec: all, byKind: map[string]prometheus.Counter{}}
}

func (k *kindCounters) count(kind []byte) {
	k.mu.RLock()
	c := k.byKind[string(kind)]
	k.mu.RUnlock()
	if c == nil {
		c = k.addKind(string(kind))
	}
	c.Inc()
}

func (k *kindCounters) addKind(kind string) prometheus.Counter {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.byKind) >= maxKindLabels && k.byKind[kind] == nil {
		return k.WithLabelValues(otherKindsLabel)
	}
	c := k.WithLabelValues(kind)
	k.byKind[kind] = c
	return c
}
