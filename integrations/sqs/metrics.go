package sqs

import (
	"maps"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/internal/metric"
	"github.com/waystation/waystation/node/plug"
)

// counter is one of the numbers that CloudWatch has for each queue.
type counter int

const (
	sentMessages counter = iota
	sentBytes
	deduplicatedMessages
	receivedMessages
	emptyReceives
	deletedMessages
	counterCount
)

// queueMetrics counts the requests that this node has served, by queue. It is safe for concurrent use.
type queueMetrics struct {
	metric.Families
	node        plug.Node
	counters    [counterCount]metric.Family
	deadLetters metric.Family

	mu     sync.Mutex
	values map[plug.Group][counterCount]uint64
}

func newQueueMetrics(node plug.Node) *queueMetrics {
	m := &queueMetrics{node: node, values: map[plug.Group][counterCount]uint64{}}
	declare := func(name, help string) metric.Family { return m.Counter(name, help, "namespace", "group") }
	m.counters = [...]metric.Family{
		sentMessages:         declare("waystation_sqs_sent_messages_total", "Messages that senders have added to a queue."),
		sentBytes:            declare("waystation_sqs_sent_bytes_total", "Bytes of the bodies and attributes of those messages."),
		deduplicatedMessages: declare("waystation_sqs_deduplicated_messages_total", "Messages that a FIFO queue has recognised as duplicates."),
		receivedMessages:     declare("waystation_sqs_received_messages_total", "Messages that receives have returned."),
		emptyReceives:        declare("waystation_sqs_empty_receives_total", "Receives that have found no message."),
		deletedMessages:      declare("waystation_sqs_deleted_messages_total", "Deletions of messages that have succeeded, including repeated ones."),
	}
	m.deadLetters = m.Gauge("waystation_sqs_dead_letter_queue", "1 if another queue has this queue as its dead-letter queue.", "namespace", "group")
	return m
}

// add increases a counter of a queue in the action's account.
func (o *op) add(q *queue, c counter, n int) {
	m, key := o.cfg.metrics, plug.Group{Namespace: o.space, Name: q.name}
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	values := m.values[key]
	values[c] += uint64(n)
	m.values[key] = values
}

// Collect implements prometheus.Collector. It forgets the counters of deleted queues.
func (m *queueMetrics) Collect(ch chan<- prometheus.Metric) {
	m.mu.Lock()
	queues := maps.Collect(m.node.Labelled(labelPrefix + attrCreated)) // under the lock, so that a new queue does not count as deleted
	maps.DeleteFunc(m.values, func(q plug.Group, _ [counterCount]uint64) bool { return queues[q] == "" })
	all := maps.Clone(m.values)
	m.mu.Unlock()
	for q, values := range all {
		for c, n := range values {
			m.counters[c].Send(ch, float64(n), q.Namespace, q.Name)
		}
	}
	for source, policy := range m.node.Labelled(labelPrefix + attrRedrive) {
		name, _ := parseRedrivePolicy(policy)
		if q := (plug.Group{Namespace: source.Namespace, Name: name}); q != source && queues[q] != "" {
			m.deadLetters.Send(ch, 1, q.Namespace, q.Name)
			delete(queues, q) // it may have several sources
		}
	}
}
