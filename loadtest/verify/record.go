package verify

// recordWord holds a packet's number in its low 48 bits and the marks above. One
// word and two ticks a packet are what keeps the verifier small.
type recordWord uint64

const (
	numberBits            = 48
	numberMask recordWord = 1<<numberBits - 1
)

const (
	markAcked recordWord = 1 << (numberBits + iota)
	markRejected
	markUnknown
	// markFresh: a receipt that is not marked duplicate was seen.
	markFresh
	markDelivered
	markSettled
	markDead
	markFound
	// markTwoNumbers: already counted as having two numbers.
	markTwoNumbers
)

type packetRecord struct {
	word recordWord
	sent Tick
	// settled is when the settlement's acceptance was seen; of use with markSettled only.
	settled Tick
}

func (r *packetRecord) is(m recordWord) bool { return r.word&m != 0 }

// number is the packet's sequence number as first seen, 0 when none was.
func (r *packetRecord) number() uint64 { return uint64(r.word & numberMask) }
