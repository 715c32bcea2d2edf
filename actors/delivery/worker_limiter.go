package delivery

import (
	"sync"
	"time"

	"github.com/waystation/waystation/actors/fair"
	"github.com/waystation/waystation/actors/lease"
)

// maxWorkerRateWait bounds a throttled worker's wait, so that it notices when its limit is removed.
const maxWorkerRateWait = time.Second

// workerLimiter enforces one worker's rate limit, if its group sets one. Each node gets a share, as
// in groupLimiter. The rate adapts to the settlements of the worker that this node sees.
type workerLimiter struct {
	mu sync.Mutex // no session or group lock is taken under it
	lease.AdaptiveRate
	bucket    fair.Pace
	throttled *session
	timer     *time.Timer
}

// takeTokens takes tokens from both the worker's limiter and the group's limiter. If 0 tokens are requested, it only
// checks that both limiters have a token. If ok is false, the session is throttled and will be woken.
func (s *session) takeTokens(want int) (allowed int, ok bool) {
	n, ok := s.worker.limiter.take(s, want)
	if !ok {
		if s.readyLanes() > 0 { // another session may take the ready lanes
			s.g.wake(1)
		}
		return 0, false
	}
	allowed, ok = s.g.limiter.take(s, n)
	s.worker.limiter.refund(s, n-allowed)
	return allowed, ok
}

// limitReserved applies the rate limits to n packets for which credit is reserved. It returns how many may be granted now, and frees the
// credit of the others.
func (s *session) limitReserved(requester *Connection, n int) int {
	allowed, ok := s.takeTokens(n)
	if allowed < n {
		s.unreserve(requester, n-allowed)
	}
	if !ok { // the limiter wakes the session later
		s.returnOpenAskNow()
	}
	return allowed
}

// refundTokens returns unused tokens to both limits.
func (s *session) refundTokens(n int) {
	s.worker.limiter.refund(s, n)
	s.g.limiter.refund(n)
}

// tokens returns the worker's available tokens. ok is false if its group sets no worker rate. The
// caller holds t.mu.
func (t *workerLimiter) tokens(s *session, now time.Time) (n int, ok bool) {
	least, most := s.g.cfg.Load().WorkerRates()
	if most == 0 {
		return 0, false
	}
	t.SetBounds(float64(least), float64(most))
	return t.bucket.Available(now, t.Rate()*s.g.service.ledFraction()), true
}

// take takes up to the requested number of tokens from the worker's rate limit. If there is none, ok is false and s is woken later.
func (t *workerLimiter) take(s *session, want int) (n int, ok bool) {
	if s.g.cfg.Load().WorkerRate == 0 {
		return want, true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	n, limited := t.tokens(s, now)
	if !limited {
		return want, true
	}
	if n > 0 {
		n = min(n, want)
		t.bucket.Take(float64(n), now)
		return n, true
	}
	if want > 0 && s.readyLanes() > 0 {
		t.MarkThrottled()
	}
	t.throttle(s, now)
	return 0, false
}

// exhausted reports whether the worker's limit is delaying packets now.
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
		t.bucket.Take(float64(-n), now) // adds tokens, up to the burst
	}
}

// throttle wakes s when the next token is available. The caller holds t.mu.
func (t *workerLimiter) throttle(s *session, now time.Time) {
	if t.throttled == s {
		return
	}
	t.throttled = s
	wait := min(t.bucket.UntilNextToken(now), maxWorkerRateWait)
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

// adaptRate adds a sample to the worker's rate: between since and now it finished n packets of a
// repository, and then failed one if failed is set.
func (s *session) adaptRate(since, now time.Duration, n int, failed bool) {
	if s.g.cfg.Load().WorkerRate == 0 {
		return
	}
	t := &s.worker.limiter
	t.mu.Lock()
	change := t.AddSample(since, now, n, failed)
	t.mu.Unlock()
	cuts, group := s.g.service.metrics.rateCuts, s.g.cfg.Load().Name
	switch change {
	case lease.RateCutSlow:
		cuts.With(group, "slow").Add(1)
	case lease.RateCutFailing:
		cuts.With(group, "failures").Add(1)
	}
}

// rate returns the worker's current limit on this node in packets per second, or 0 if it has none.
func (s *session) rate() float64 {
	if s.g.cfg.Load().WorkerRate == 0 {
		return 0
	}
	t := &s.worker.limiter
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.Rate() * s.g.service.ledFraction()
}
