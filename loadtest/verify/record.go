package verify

// recordWord holds a packet's sequence in its low 48 bits and the marks above them. One word and
// two ticks per packet keep the verifier small.
type recordWord uint64

const (
	numberBits            = 48
	numberMask recordWord = 1<<numberBits - 1
)

const (
	markAcked recordWord = 1 << (numberBits + iota)
	markRejected
	markUnknown
	// markFresh is set by a receipt that is not marked as a duplicate.
	markFresh
	markDelivered
	markSettled
	markDead
	markFound
	// markTwoNumbers is set once the packet was counted as having two sequences.
	markTwoNumbers
)

type packetRecord struct {
	word recordWord
	sent Tick
	// settled is when the settlement's acceptance was seen. It is valid only with markSettled.
	settled Tick
}

func (r *packetRecord) is(m recordWord) bool { return r.word&m != 0 }

// number returns the first sequence seen for the packet, or 0.
func (r *packetRecord) number() uint64 { return uint64(r.word & numberMask) }
