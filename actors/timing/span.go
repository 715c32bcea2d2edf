// Package timing describes how long a packet spends in each stage on its partition's leader.
//
// These durations go to two types. A Tracer (span.go) receives the stages of each sampled packet, and exists only if traces are exported.
// The type Slowest (slowest.go) lists a group's slowest attempts. It is always on and must be cheap, so it receives only one packet of each
// settle command. The type Commits (commits.go) supplies that packet's commit time, from one record for each raft entry.
package timing

import (
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// Tracer exports spans. Its methods are called concurrently, must not block, and do not keep their arguments.
type Tracer interface {
	// Follow returns p's trace attributes if p has the traceparent of a sampled trace. Otherwise it returns nil.
	Follow(p *wire.Packet) *Packet
	// Begin is called for a packet that has no traceparent. It either starts a new trace or returns nil. The caller must
	// store the new traceparent with the packet.
	Begin(p *wire.Packet) *Packet
	Record(s *Span)
}

// Packet holds a traced packet's attributes, which are reported in the packet's spans.
type Packet struct {
	Traceparent string
	// Begun is true if Traceparent names the packet's commit span, which is then the root of its trace.
	Begun    bool
	ID, Kind string
	Bytes    int // the size of the content
}

// Stage is a phase in the handling of a packet that the leader can measure.
type Stage string

// The stages. The packet is with its worker between Wait and Settle.
const (
	Commit Stage = "commit" // from the arrival until a majority has stored the packet
	Wait   Stage = "wait"   // from the commit or the last failure until the packet is handed out
	Settle Stage = "settle" // from the settlement's arrival, or the lease's expiry, until a majority has stored it
)

// Outcome is how an attempt ended.
type Outcome string

// The outcomes.
const (
	Done    Outcome = "done"
	Retry   Outcome = "retry"
	Dead    Outcome = "dead"
	Expired Outcome = "expired" // the lease expired, and the packet is retried
)

// Span is one stage of a traced packet. Repo and Group are stored names. Unknown values are zero.
type Span struct {
	Stage      Stage
	Packet     *Packet
	Start, End time.Time
	Partition  repository.PartitionID
	Repo       string
	Seq        repository.Seq

	// These fields are set only for the Commit stage.
	Duplicate bool
	Refused   string // the refusal's code

	// These fields are set only for the Wait and Settle stages.
	Group, Worker string
	Attempt       uint32
	RedriveOf     repository.Seq
	Outcome       Outcome // set only for the Settle stage
}
