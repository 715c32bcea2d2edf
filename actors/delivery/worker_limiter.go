package delivery

import (
	"sync"
	"time"

	"github.com/waystation/waystation/actors/lease"
)

// maxWorkerRateWait is the longest time that a worker sleeps over its rate, before it looks whether
// there still is one.
const maxWorkerRateWait = time.Second

// workerLimiter keeps a worker to its rate, where its group has one for each: as far as this node
// leads, like pace. The rate itself follows what this node sees of the worker's settlements.
type workerLimiter struct {
	mu sync.Mutex // no session's or group's is taken under it
	lease.Tempo
	bucket    tokenBucket
	throttled *session
	timer     *time.Timer
}

// takeTokens answers how many of up to want packets, at least 1, the session may be granted now,
// by its worker's rate and its group's limit. Where that is 0 it sleeps, and is poked once
// there are some.
func (s *session) takeTokens(want int) int {
	n := s.worker.limiter.take(s, want)
	if n == 0 {
		s.wakeAnother()
		return 0
	}
	allowed := s.g.limiter.take(s, n)
	s.worker.limiter.refund(s, n-allowed)
	return allowed
}

// refundTokens returns what was allowed and not granted.
func (s *session) refundTokens(n int) {
	s.worker.limiter.refund(s, n)
	s.g.limiter.refund(n)
}

// wakeAnother lets another worker have what this one was woken for, and may not have.
func (s *session) wakeAnother() {
	if s.readyLanes() > 0 {
		s.g.wake(1)
	}
}

// tokens is how many packets the worker may get at once; ok is false if its group has no
// rate for each. The caller holds t.mu.
func (t *workerLimiter) tokens(s *session, now time.Time) (n int, ok bool) {
	least, most := s.g.cfg.Load().WorkerRates()
	if most == 0 {
		return 0, false
	}
	t.Bound(float64(least), float64(most))
	return t.bucket.tokens(now, t.Rate()*s.g.d.ledFraction()), true
}

func (t *workerLimiter) take(s *session, want int) int {
	if s.g.cfg.Load().WorkerRate == 0 {
		return want
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	n, ok := t.tokens(s, now)
	if !ok {
		return want
	}
	if n = min(n, want); n > 0 {
		t.bucket.AllowN(now, n)
		return n
	}
	if s.readyLanes() > 0 {
		t.Held()
	}
	t.throttle(s, now)
	return 0
}

// hasTokens says whether there is anything to take. Where there is not, s sleeps.
func (t *workerLimiter) hasTokens(s *session) bool {
	if s.g.cfg.Load().WorkerRate == 0 {
		return true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	if n, ok := t.tokens(s, now); n > 0 || !ok {
		return true
	}
	t.throttle(s, now)
	return false
}

// exhausted says whether the worker's rate holds packets back at the moment.
func (t *workerLimiter) exhausted(s *session) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	n, ok := t.tokens(s, time.Now())
	return ok && (n <= 0 || t.throttled != nil)
}

func (t *workerLimiter) refund(s *session, n int) {
	if n <= 0 || s.g.cfg.Load().WorkerRate == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	if _, ok := t.tokens(s, now); ok {
		t.bucket.AllowN(now, -n) // adds them; what is over the burst is dropped
	}
}

// throttle has s be poked once there is a token. The caller holds t.mu.
func (t *workerLimiter) throttle(s *session, now time.Time) {
	if t.throttled == s {
		return
	}
	t.throttled = s
	wait := min(t.bucket.untilNextToken(now), maxWorkerRateWait)
	if t.timer == nil {
		t.timer = time.AfterFunc(wait, t.onTimer)
		return
	}
	t.timer.Reset(wait)
}

func (t *workerLimiter) onTimer() {
	t.mu.Lock()
	s := t.throttled
	t.throttled = nil
	t.mu.Unlock()
	if s != nil {
		s.wake()
	}
}

// adaptRate has the worker's rate follow n packets of a repository that were settled now as
// done, and one more that failed if failed says so, since it began with them.
func (s *session) adaptRate(since, now time.Duration, n int, failed bool) {
	if s.g.cfg.Load().WorkerRate == 0 {
		return
	}
	t := &s.worker.limiter
	t.mu.Lock()
	change := t.Settled(since, now, n, failed)
	t.mu.Unlock()
	cuts, group := s.g.d.metrics.rateCuts, s.g.cfg.Load().Name
	switch change {
	case lease.Slow:
		cuts.WithLabelValues(group, "slow").Inc()
	case lease.Failing:
		cuts.WithLabelValues(group, "failures").Inc()
	}
}

// rate is how many packets a second the session's worker may get now from this node; 0:
// any number.
func (s *session) rate() float64 {
	if s.g.cfg.Load().WorkerRate == 0 {
		return 0
	}
	t := &s.worker.limiter
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.Rate() * s.g.d.ledFraction()
}
