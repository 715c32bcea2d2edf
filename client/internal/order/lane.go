package order

import (
	"github.com/waystation/waystation/internal/fifo"
	"github.com/waystation/waystation/internal/prefetch"
)

// MaxInFlight is how many numbers of one producer and repository may be in flight. The server
// remembers as many, so every resend finds its receipt.
const MaxInFlight = 1024

// minInFlightLimit is the floor of a lane's in-flight limit under load.
const minInFlightLimit = 16

type laneMode uint8

const (
	flowing laneMode = iota
	resolving
	waiting
	probing
	stopped
)

type packetState uint8

const (
	queued   packetState = iota // waiting to be sent or resent
	inFlight                    // sent and not answered
	ended                       // the packet was accepted, refused or withdrawn, but is still in the queue
)

type queuedPacket[T any] struct {
	payload       T
	seq           uint64 // 0 until it is first sent in this epoch
	state         packetState
	maybeAccepted bool // an earlier try may have been accepted
	resendable    bool
	withdrawn     bool // it ends as soon as it is known not to be accepted
}

// Lane is the ordered queue of one producer's packets for one repository. Create it with NewLane.
// It is not safe for concurrent use.
type Lane[T any] struct {
	positioned bool
	mode       laneMode
	needsEpoch bool // a number will never be accepted, so later ones cannot be either
	fenced     bool
	refused    bool // a try of this round was refused temporarily, or its outcome is unknown
	lost       bool // this round ended with a lost connection

	epoch uint64
	next  uint64 // the next number to assign

	packets  fifo.Queue[queuedPacket[T]]
	firstKey uint64 // the key of the oldest packet; later packets have consecutive keys
	cursor   uint64 // key of the next packet to consider for sending
	inFlight int

	limit        int // of tries in flight; halved by Busy, raised by receipts
	peak         int // the most tries in flight during this round
	receipts     int // since limit last changed
	limitHalved  bool
	failures     int // consecutive rounds without a receipt
	accepted     bool
	delayMs      int64 // the longest delay that the server asked for in this round
	endedPackets []Ended[T]
}

// Ended is a packet that ended without a final answer.
type Ended[T any] struct {
	Payload T
	// MaybeAccepted reports that a try of the packet may have been accepted.
	MaybeAccepted bool
}

// NewLane returns an empty lane that numbers packets from 1 under epoch. If positioned is false, it
// assigns no numbers, and order is best effort.
func NewLane[T any](positioned bool, epoch uint64) *Lane[T] {
	return &Lane[T]{positioned: positioned, epoch: epoch, next: 1, limit: MaxInFlight}
}

// Epoch returns the current epoch.
func (l *Lane[T]) Epoch() uint64 { return l.epoch }

// InFlight returns the number of unanswered tries.
func (l *Lane[T]) InFlight() int { return l.inFlight }

// Stopped reports whether Stop was called.
func (l *Lane[T]) Stopped() bool { return l.mode == stopped }

// Idle reports whether nothing is queued or in flight. An idle lane may be discarded if its epoch
// is never used again.
func (l *Lane[T]) Idle() bool { return l.packets.Len() == 0 && l.mode == flowing }

// Push appends a packet and returns its key, which identifies it until it ends. resendable allows a
// resend after a try with an unknown outcome. With positions, a resend is always allowed.
func (l *Lane[T]) Push(payload T, resendable bool) (key uint64) {
	key = l.nextKey()
	l.packets.Push(queuedPacket[T]{payload: payload, resendable: resendable || l.positioned})
	return key
}

// Keys returns the key of the oldest packet that has not ended, and the key that the next packet gets. They are equal if all have ended.
func (l *Lane[T]) Keys() (oldest, next uint64) { return l.firstKey, l.nextKey() }

func (l *Lane[T]) nextKey() uint64 { return l.firstKey + uint64(l.packets.Len()) }

func (l *Lane[T]) at(key uint64) *queuedPacket[T] { return &l.packets.Items()[key-l.firstKey] }

// find returns the packet with the given key, or nil if that packet is no longer queued.
func (l *Lane[T]) find(key uint64) *queuedPacket[T] {
	if packets := l.packets.Items(); key-l.firstKey < uint64(len(packets)) {
		return &packets[key-l.firstKey]
	}
	return nil
}

// Prefetch loads the state of a packet that is about to be answered into the CPU cache.
func (l *Lane[T]) Prefetch(key uint64) {
	if e := l.find(key); e != nil {
		prefetch.Object(e)
	}
}

// Peek returns the packet that Take would return.
func (l *Lane[T]) Peek() (payload T, ok bool) {
	e := l.peek()
	if e == nil {
		return payload, false
	}
	return e.payload, true
}

func (l *Lane[T]) peek() *queuedPacket[T] {
	if l.mode != flowing && l.mode != probing || l.inFlight >= l.limit {
		return nil
	}
	l.cursor = max(l.cursor, l.firstKey)
	for ; l.cursor < l.nextKey(); l.cursor++ {
		e := l.at(l.cursor)
		if e.state != queued || l.mode == probing && !e.maybeAccepted {
			continue
		}
		if e.seq == 0 && l.numberSpan() >= MaxInFlight {
			return nil
		}
		return e
	}
	return nil
}

// numberSpan returns how many numbers were assigned, counting from the oldest one that is not
// accepted.
func (l *Lane[T]) numberSpan() uint64 {
	if l.packets.Len() == 0 {
		return 0
	}
	if seq := l.packets.Items()[0].seq; seq != 0 {
		return l.next - seq
	}
	return 0
}

// Try is one transmission of a packet.
type Try[T any] struct {
	Payload         T
	Key             uint64
	Epoch, Sequence uint64 // 0 without positions
}

// Take marks the next packet as in flight and returns it. Peek must have returned true.
func (l *Lane[T]) Take() Try[T] {
	e := l.peek()
	if e.seq == 0 && l.positioned {
		e.seq = l.next
		l.next++
	}
	e.state = inFlight
	l.inFlight++
	l.peak = max(l.peak, l.inFlight)
	t := Try[T]{Payload: e.payload, Key: l.cursor}
	if l.positioned {
		t.Epoch, t.Sequence = l.epoch, e.seq
	}
	l.cursor++
	return t
}

// Withdraw removes a packet that the caller no longer waits for, and reports whether it could. It
// cannot while the packet is in flight or may have been accepted. Such a packet is returned by
// Ended as soon as an answer shows that no try was accepted. It is not resent after that: nobody
// needs it, and a server that keeps refusing it would keep it alive forever.
func (l *Lane[T]) Withdraw(key uint64) bool {
	e := l.find(key)
	if e == nil || e.state == ended {
		return false
	}
	if e.state == inFlight || e.maybeAccepted {
		e.withdrawn = true
		return false
	}
	l.reject(e)
	l.dropEnded()
	return true
}

// reject ends a packet that was not accepted.
func (l *Lane[T]) reject(e *queuedPacket[T]) {
	if e.seq != 0 {
		l.needsEpoch = true
		l.startResolving()
	}
	l.markEnded(e)
}

func (l *Lane[T]) markEnded(e *queuedPacket[T]) {
	var none T
	e.state, e.payload = ended, none
}

func (l *Lane[T]) startResolving() {
	if l.mode == flowing || l.mode == probing {
		l.mode = resolving
	}
}

const maxIdleCapacity = 16 // an empty lane frees its queue if the capacity exceeds this

func (l *Lane[T]) dropEnded() {
	for l.packets.Len() > 0 && l.packets.Items()[0].state == ended {
		l.packets.Pop()
		l.firstKey++
	}
	l.packets.Shrink(maxIdleCapacity)
}
