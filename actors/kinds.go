package actors

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// maxKindLabels is how many kinds of packets have a label of their own: a publisher makes them up.
const maxKindLabels = 64

// otherKindsLabel is the label of all others.
const otherKindsLabel = "other"

// kindCounters counts the packets that come in with a kind.
type kindCounters struct {
	*prometheus.CounterVec
	mu     sync.RWMutex
	byKind map[string]prometheus.Counter
}

func newKindCounters() *kindCounters {
	return &kindCounters{byKind: map[string]prometheus.Counter{}, CounterVec: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "waystation_actors_packets_total", Help: "Packets that came in with a kind, by kind; beyond 64 kinds as " + otherKindsLabel + ".",
	}, []string{"kind"})}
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
