package record

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/enum"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// Seq is a packet's sequence in its repository. Sequences start at 1, are shared by all priorities,
// and have no gaps except after a recovery (see RecoveryIndexGap).
type Seq uint64

// PartitionID identifies a partition in storage and between nodes.
type PartitionID = partition.ID

// GroupID identifies a consumer group. The cluster assigns it and never reuses it.
type GroupID uint32

// Token is a lease's fencing token: the raft index of the entry that granted the lease. It
// increases within a lane, and has no meaning across lanes.
type Token uint64

// Priority is a priority's rank in the order of service; 0 is high. The public enum has other
// numbers, because its zero value is NORMAL: convert with PriorityOf and Enum.
type Priority uint8

// The priorities, and how many there are.
const (
	PriorityHigh Priority = iota
	PriorityNormal
	PriorityLow
	Priorities = wire.Priorities
)

// These constants are compile-time checks that fail if a priority is added. A new priority needs a new record
// version, because the stored flags have one bit for each priority, directly followed by other flags.
const (
	_ uint = laneReady - laneHead<<Priorities
	_ uint = laneLeased - laneReady<<Priorities
	_ uint = trailerWorker - trailerInPlace<<Priorities
	_ uint = repoHasTakers - repoHasPriority<<Priorities
	_ uint = PacketPriorityMask + 1 - Priorities
)

// byEnum lists the priorities by their values in the public enum.
var byEnum = [Priorities]Priority{PriorityNormal, PriorityHigh, PriorityLow}

// PriorityOf converts a value of the public enum to a Priority. The API has already refused unknown values.
func PriorityOf(enum uint8) Priority {
	if enum >= Priorities {
		return PriorityNormal
	}
	return byEnum[enum]
}

// Enum returns the public enum's value.
func (r Priority) Enum() uint8 { return uint8(max(slices.Index(byEnum[:], r), 0)) }

// String returns the priority's name in metrics and logs.
func (r Priority) String() string {
	if r < Priorities {
		return wire.PriorityNames()[r.Enum()]
	}
	return fmt.Sprintf("priority(%d)", uint8(r))
}

// Reason says why a packet is a dead letter.
type Reason uint8

// The reasons. They are stored: never renumber.
const (
	ReasonAttempts  Reason = 1 // failed max_attempts times
	ReasonExpired   Reason = 2 // its time to live passed
	ReasonRejected  Reason = 3 // a worker settled it as dead
	ReasonRetention Reason = 4 // older than the retention, and not settled
	ReasonPoison    Reason = 5 // failed max_attempts times, and all recorded failures are lease expiries
	ReasonParked    Reason = 6 // waited behind a dead letter in a group that parks
	ReasonBudget    Reason = 7 // the packet costs more than the group's whole budget
)

// String returns the reason's name in the API.
func (r Reason) String() string {
	return enum.Name(r, "reason", []string{
		ReasonAttempts:  "attempts",
		ReasonExpired:   "expired",
		ReasonRejected:  "rejected",
		ReasonRetention: "retention",
		ReasonPoison:    "poison",
		ReasonParked:    "parked",
		ReasonBudget:    "budget",
	})
}

// ReasonOf returns the reason with this API name, or 0 if there is none.
func ReasonOf(name string) Reason {
	for r := ReasonAttempts; r <= ReasonBudget; r++ {
		if r.String() == name {
			return r
		}
	}
	return 0
}

// Ref locates a packet's payload: in the raft log at (Index, Offset) or, after that entry is
// truncated, in the spill record of the run that starts at Base.
type Ref struct {
	Index  uint64 // raft index of the entry
	Base   uint32 // offset in the entry at which the packet's run starts
	Offset uint32 // offset in the entry at which the payload starts
	Length uint32 // length of the stored payload
	Saved  uint32 // the bytes that packing has saved; 0: the payload is not packed
	CRC    uint32 // CRC-32C of the payload, as it is stored
}

// Size returns the length of the packet as it was sent. Limits and quotas use this length.
func (x *Ref) Size() uint32 { return x.Length + x.Saved }

// appendLength encodes a payload's Length and Saved as one number. If the payload is not packed, the number
// equals Length.
func appendLength(b []byte, length, saved uint32) []byte {
	return binary.AppendUvarint(b, uint64(saved)<<32|uint64(length))
}

func decodeLength(d *decode.Decoder) (length, saved uint32) {
	n := d.Uvarint()
	return uint32(n), uint32(n >> 32)
}

// Append appends the encoding to b.
func (x *Ref) Append(b []byte) []byte {
	b = binary.AppendUvarint(b, x.Index)
	b = binary.AppendUvarint(b, uint64(x.Base))
	b = binary.AppendUvarint(b, uint64(x.Offset))
	return binary.LittleEndian.AppendUint32(appendLength(b, x.Length, x.Saved), x.CRC)
}

// Decode reads what Append wrote.
func (x *Ref) Decode(d *decode.Decoder) {
	*x = Ref{Index: d.Uvarint(), Base: uint32(d.Uvarint()), Offset: uint32(d.Uvarint())}
	x.Length, x.Saved = decodeLength(d)
	x.CRC = d.Little32()
}

// Worker is a worker's self-reported name and version. Grants and lanes share one by pointer, and
// never change it.
type Worker struct{ Name, Version string }

// Size returns the total length of both strings in bytes, or 0 for nil.
func (w *Worker) Size() int {
	if w == nil {
		return 0
	}
	return len(w.Name) + len(w.Version)
}

// Append appends the encoding to b.
func (w *Worker) Append(b []byte) []byte { return AppendBytes(AppendBytes(b, w.Name), w.Version) }

func readWorker(d *decode.Decoder) Worker {
	return Worker{Name: string(d.Bytes()), Version: string(d.Bytes())}
}
