package state

import "github.com/waystation/waystation/actors/repository/internal/record"

// Code is Apply's decision on one packet, grant or settlement.
type Code uint8

// The codes. For a packet, OK and Duplicate come with a sequence.
const (
	OK               Code = iota
	Duplicate             // accepted before; Seq is the original's sequence
	Gap                   // earlier positions are missing; Expected is the next valid one
	Fenced                // a newer epoch of this producer is known
	UnknownProducer       // the producer has no record, and the position is above 1
	BacklogFull           // the repository has reached its backlog limit
	TooOld                // the position is outside Config.ProducerWindowItems, so its receipt is no longer stored
	Stale                 // not the lease's token
	Leased                // the lane is already leased
	NotReady              // the lane backs off, or its head is delayed
	Empty                 // nothing waits in the lane
	Halted                // the lane is blocked by a dead letter, is being parked, or waits for a walk
	UnknownGroup          // this partition does not know the group
	BadSettlement         // it reaches beyond the lease, or fails a packet that is not the first
	Void                  // proposed in another term: nothing happened
	NameNotAllowed        // the repository does not exist, and its name is not allowed for a new one
	UnknownNamespace      // this partition does not know the namespace, or has dropped it
	NamespaceFull         // the namespace has reached Limits.DiskBytes
	Paused                // the group is paused
	Limited               // the partition's share of a limit is used up, the group is held, or the grant lacks a cost
	Conflict              // the id belongs to the packet Seq, which has another kind or content
	TimersFull            // the repository's timers have reached the limits of a backlog
)

// PublishResult is Apply's decision on one packet.
type PublishResult struct {
	Seq            record.Seq
	Expected       uint64
	Code           Code
	ContentDiffers bool
	Repo           string // the stored name of the first packet's repository, if a duplicate was found in another one
}
