package api

import "sync/atomic"

const (
	// unreadThreshold is from how many answers on that wait for their readers, of all streams, each
	// that has some may leave only unreadFew: about 20 MiB.
	unreadThreshold = 1 << 17
	// unreadLimitWhenFull is what one frame may leave anyway. With less, a worker that is busy with what
	// it has could not renew its leases as soon as others do not read.
	unreadLimitWhenFull = 1024
)

// unreadAnswers counts the answers that wait for their readers, of all streams. A client may send
// thousands of packets first and read then; thousands of clients that never read may not
// have the node keep as much for each of them.
type unreadAnswers struct {
	count     atomic.Int64
	threshold int64 // unreadMuch, but in tests
}

func (u *unreadAnswers) add(n int) { u.count.Add(int64(n)) }

// streamLimit is how many answers a stream may be owed of which so many wait for it to read:
// limit, as long as there is room.
func (u *unreadAnswers) streamLimit(unsent, limit int) int {
	if unsent > 0 && u.count.Load() > u.threshold {
		return min(limit, unreadLimitWhenFull)
	}
	return limit
}
