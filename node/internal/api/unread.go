package api

import "sync/atomic"

const (
	// unreadThreshold is the number of unsent answers, over all streams, above which lagging
	// streams are limited to unreadLimitWhenFull. That many answers take about 20 MiB.
	unreadThreshold = 1 << 17
	// unreadLimitWhenFull is as many answers as one frame can cause. With a lower limit, a busy
	// worker could not renew its leases while other clients do not read.
	unreadLimitWhenFull = 1024
)

// unreadAnswers counts the answers that clients have not read yet, over all streams. One client may send thousands of packets before it
// reads an answer. But if thousands of clients never read, the node must not keep that many answers for each. A nil pointer counts nothing.
type unreadAnswers struct {
	count     atomic.Int64
	threshold int64 // unreadThreshold, except in tests
}

func (u *unreadAnswers) add(n int) {
	if u != nil {
		u.count.Add(int64(n))
	}
}

// streamLimit returns how many answers may be outstanding on a stream. unsent is the number of
// answers that the stream has not sent yet. The result is limit, unless the stream lags and the
// node is above the threshold.
func (u *unreadAnswers) streamLimit(unsent, limit int) int {
	if u != nil && unsent > 0 && u.count.Load() > u.threshold {
		return min(limit, unreadLimitWhenFull)
	}
	return limit
}
