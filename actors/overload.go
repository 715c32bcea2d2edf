package actors

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// Reasons for CountOverload: what is full in front of the relay.
const (
	ReasonHTTPMemory   = "http_memory"
	ReasonGRPCMemory   = "grpc_memory"
	ReasonAnswerMemory = "answer_memory"
	ReasonForwarding   = "forwarding"
)

// Overload sums up the refusals of one reason that were caused by lack of room.
type Overload struct {
	// Reason is the label of waystation_refusals_total, and Total its count since the start.
	Reason string
	Total  uint64
	// Message is that of the latest refusal.
	Message string
}

// reasonCount counts the refusals of one reason.
type reasonCount struct {
	metric    prometheus.Counter
	overloads atomic.Uint64
	latest    atomic.Pointer[Refusal] // set before overloads grows
}

func (m *metrics) refused(r *Refusal, n int) {
	c, ok := m.byReason[r.reason]
	if !ok {
		return
	}
	c.metric.Add(float64(n))
	if r.Code == CodeResourceExhausted {
		c.latest.Store(r)
		c.overloads.Add(uint64(n))
	}
}

// counted counts one refusal and returns it.
func (m *metrics) counted(r *Refusal) *Refusal {
	m.refused(r, 1)
	return r
}

// CountOverload counts n requests or packets that were refused before they reached the relay. It does not block.
func (r *Relay) CountOverload(reason, message string, n int) {
	r.metrics.refused(&Refusal{Code: CodeResourceExhausted, Message: message, reason: reason}, n)
}

// Overloads lists the reasons for which there has been a lack of room, in no order.
func (r *Relay) Overloads() (list []Overload) {
	for reason, c := range r.metrics.byReason {
		if total := c.overloads.Load(); total > 0 {
			list = append(list, Overload{Reason: reason, Total: total, Message: c.latest.Load().Message})
		}
	}
	return list
}
