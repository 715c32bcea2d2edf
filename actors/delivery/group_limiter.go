package delivery

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/internal/metric"
)

// groupLimiter keeps a group to its rate limit, as far as this node leads: the limit is divided
// by partitions, so that leaders need not talk of it. A session takes tokens before it
// looks for lanes, one for each packet that it may be granted, and gives back what it did
// not need. One that finds none sleeps until there are some.
type groupLimiter struct {
	g     *consumerGroup
	limit atomic.Uint64 // packets a second, over the whole cluster; 0: none

	mu        sync.Mutex // may be taken under the service's lock; no session's or group's is taken under it
	bucket    tokenBucket
	throttled []throttledSession // longest first, each once
	timer     *time.Timer
	timerAt   time.Time         // zero: it is not set, and nobody sleeps
	waitTimes *metric.Durations // nil until there was a limit
}

type throttledSession struct {
	s     *session
	since time.Time // zero: there was no lane that had to wait
}

// setLimit changes the limit. Who sleeps is woken by it, if there is something to be had now.
func (p *groupLimiter) setLimit(limit uint64) {
	if p.limit.Swap(limit) != limit {
		p.recheck()
	}
}

// recheck has sleeping sessions looked at again at once: for them the limit, or this node's
// part of it, is another one.
func (p *groupLimiter) recheck() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.throttled) > 0 {
		p.armAt(time.Now())
	}
}

// take answers how many of up to want packets, at least 1, s may be granted now. Where
// that is 0 the session sleeps, and is poked once there are some.
func (p *groupLimiter) take(s *session, want int) int {
	if p.limit.Load() == 0 {
		return want
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	n := min(want, p.tokens(now))
	if n <= 0 {
		p.throttle(s, now)
		return 0
	}
	p.bucket.AllowN(now, n)
	return n
}

// hasTokens says whether there is anything to take. Where there is not, s sleeps.
func (p *groupLimiter) hasTokens(s *session) bool {
	if p.limit.Load() == 0 {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if p.tokens(now) > 0 {
		return true
	}
	p.throttle(s, now)
	return false
}

// exhausted says whether the limit holds packets back at the moment.
func (p *groupLimiter) exhausted() bool {
	if p.limit.Load() == 0 {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.throttled) > 0 || p.tokens(time.Now()) <= 0
}

// refund returns what was taken and not granted.
func (p *groupLimiter) refund(n int) {
	if n <= 0 || p.limit.Load() == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.tokens(now)
	p.bucket.AllowN(now, -n) // adds them; what is over the burst is dropped
	if len(p.throttled) > 0 {
		p.armAt(now)
	}
}

// remove forgets that s sleeps.
func (p *groupLimiter) remove(s *session) {
	if p.limit.Load() == 0 { // then all are being woken
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.throttled {
		s.throttled = false
		p.throttled = slices.DeleteFunc(p.throttled, func(x throttledSession) bool { return x.s == s })
	}
}

// tokens is how many there are for this node's part of the limit. The caller holds p.mu.
func (p *groupLimiter) tokens(now time.Time) int {
	if p.waitTimes == nil {
		p.waitTimes = p.g.d.metrics.rateLimitWait.With(p.g.cfg.Load().Name)
	}
	return p.bucket.tokens(now, float64(p.limit.Load())*p.g.d.ledFraction())
}

// throttle puts s behind those that wait for the limit. The caller holds p.mu.
func (p *groupLimiter) throttle(s *session, now time.Time) {
	if s.throttled {
		return
	}
	s.throttled = true
	x := throttledSession{s: s}
	if s.readyLanes() > 0 {
		x.since = now
	}
	p.throttled = append(p.throttled, x)
	p.armForNextToken(now)
}

// armForNextToken sets the alarm for the next token. The caller holds p.mu.
func (p *groupLimiter) armForNextToken(now time.Time) {
	p.armAt(now.Add(p.bucket.untilNextToken(now)))
}

// armAt sets the alarm, unless it rings before. The caller holds p.mu.
func (p *groupLimiter) armAt(at time.Time) {
	if !p.timerAt.IsZero() && !at.Before(p.timerAt) {
		return
	}
	p.timerAt = at
	if p.timer == nil {
		p.timer = time.AfterFunc(time.Until(at), p.onTimer)
		return
	}
	p.timer.Reset(time.Until(at))
}

// onTimer wakes as many sessions as there are tokens, or all where there is no limit any
// more.
func (p *groupLimiter) onTimer() {
	p.mu.Lock()
	now, n := time.Now(), len(p.throttled)
	p.timerAt = time.Time{}
	if p.limit.Load() > 0 {
		n = min(n, p.tokens(now))
	}
	woken := slices.Clone(p.throttled[:n])
	p.throttled = slices.Delete(p.throttled, 0, n)
	if len(p.throttled) > 0 {
		p.armForNextToken(now)
	}
	var t metric.Tally
	for _, x := range woken {
		x.s.throttled = false
		if !x.since.IsZero() {
			t.Add(now.Sub(x.since))
		}
	}
	if p.waitTimes != nil {
		p.waitTimes.Add(&t)
	}
	p.mu.Unlock()
	for _, x := range woken {
		x.s.wake()
	}
}
