package intake

import "time"

// Holding is what one repository holds of a Budget. The zero value is ready.
type Holding struct {
	bytes   int
	retryAt time.Duration // when it was told to come again
}

// Bytes is what is held.
func (h *Holding) Bytes() int { return h.bytes }

// Budget bounds the bytes of packets that were taken in and are not proposed yet. Who
// has no room is told when to come again, by how fast the node drains.
type Budget struct {
	limit   int
	used    int
	holders int // holdings that have something
	retries Turns
}

// NewBudget returns a budget of limit bytes.
func NewBudget(limit int) Budget { return Budget{limit: limit} }

// Used is the sum of all holdings, in bytes.
func (b *Budget) Used() int { return b.used }

// ReserveAll takes n bytes of several packets for h if they are within its quarter
// of what is free. If they are not, some of them may be: see Reserve.
func (b *Budget) ReserveAll(h *Holding, n int) bool {
	if h.bytes+n > b.share(h) {
		return false
	}
	b.adjust(h, n)
	return true
}

// Reserve takes the n bytes of one packet for h if there is room: a repository may
// hold at most a quarter of what is free, so that a hot one never takes the last
// byte from the others; but one packet in any case, if there is room for it at all.
// Such large packets leave a rest, or a few of them would be all that there is room for.
func (b *Budget) Reserve(h *Holding, n int) bool {
	if h.bytes+n > b.share(h) && (h.bytes > 0 || n > b.maxSinglePacket()) {
		return false
	}
	b.adjust(h, n)
	return true
}

// share is what h may hold. What it holds itself counts as free here: else its share
// would shrink as it takes it.
func (b *Budget) share(h *Holding) int { return (b.limit - b.used + h.bytes) / 4 }

// reserveDivisor is the part of the limit that is not for packets above a quarter of what is free.
const reserveDivisor = 16

// maxSinglePacket is the largest packet that who holds nothing may add. One alone may take all.
func (b *Budget) maxSinglePacket() int {
	if b.used == 0 {
		return b.limit
	}
	return b.limit - b.limit/reserveDivisor - b.used
}

func (b *Budget) adjust(h *Holding, n int) {
	before := h.bytes
	h.bytes += n
	b.used += n
	switch {
	case before == 0 && h.bytes > 0:
		b.holders++
	case before > 0 && h.bytes == 0:
		b.holders--
	}
}

// Release gives n of h's bytes back.
func (b *Budget) Release(h *Holding, n int) { b.adjust(h, -n) }

// Move hands n bytes from one holding to another, whatever their shares.
func (b *Budget) Move(from, to *Holding, n int) {
	b.adjust(from, -n)
	b.adjust(to, n)
}

// RetryAfter is when n bytes for h are likely to fit, which were refused at now.
// drained is how many bytes the node has ever drained.
func (b *Budget) RetryAfter(h *Holding, n int, now time.Duration, drained int64) time.Duration {
	if h.retryAt-now >= minRetry {
		// What a producer had sent behind the first that was refused comes in vain. It has its
		// turn: with one for each frame it would wait for itself, and the node for it.
		return h.retryAt - now
	}
	// All that hold something are served in turn. With each byte that leaves one holding,
	// one leaves every other, too, and a quarter of them all is added to its share.
	over := h.bytes + n - b.share(h)
	missing := min(4*over*b.holders/(b.holders+3), b.used)
	if h.bytes == 0 {
		missing = min(missing, max(n-b.maxSinglePacket(), 0))
	}
	delay := b.retries.After(missing, min(n, b.share(h)), now, drained)
	h.retryAt = now + delay
	return delay
}

// RetryDrained is when h is likely to have given back half of what it holds, for
// a refusal that is not the budget's: the queue of one repository was too long.
func (b *Budget) RetryDrained(h *Holding, now time.Duration, drained int64) time.Duration {
	return b.retries.Until(min(h.bytes/2*b.holders, b.used), now, drained)
}
