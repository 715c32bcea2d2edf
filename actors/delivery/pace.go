package delivery

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/internal/metric"
)

// pace keeps a group to its rate limit, as far as this node leads: the limit is divided
// by partitions, so that leaders need not talk of it. A session takes tokens before it
// looks for lanes, one for each packet that it may be granted, and gives back what it did
// not need. One that finds none sleeps until there are some.
type pace struct {
	g     *consumers
	limit atomic.Uint64 // packets a second, over the whole cluster; 0: none

	mu       sync.Mutex // may be taken under the service's lock; no session's or group's is taken under it
	bucket   bucket
	sleepers []sleeper // longest first, each once
	alarm    *time.Timer
	alarmAt  time.Time         // zero: it is not set, and nobody sleeps
	waited   *metric.Durations // nil until there was a limit
}

type sleeper struct {
	s     *session
	since time.Time // zero: there was no lane that had to wait
}

// set changes the limit. Who sleeps is woken by it, if there is something to be had now.
func (p *pace) set(limit uint64) {
	if p.limit.Swap(limit) != limit {
		p.hurry()
	}
}

// hurry has sleeping sessions looked at again at once: for them the limit, or this node's
// part of it, is another one.
func (p *pace) hurry() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.sleepers) > 0 {
		p.ringAt(time.Now())
	}
}

// take answers how many of up to want packets, at least 1, s may be granted now. Where
// that is 0 the session sleeps, and is poked once there are some.
func (p *pace) take(s *session, want int) int {
	if p.limit.Load() == 0 {
		return want
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	n := min(want, p.tokens(now))
	if n <= 0 {
		p.sleep(s, now)
		return 0
	}
	p.bucket.AllowN(now, n)
	return n
}

// ready says whether there is anything to take. Where there is not, s sleeps.
func (p *pace) ready(s *session) bool {
	if p.limit.Load() == 0 {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if p.tokens(now) > 0 {
		return true
	}
	p.sleep(s, now)
	return false
}

// exhausted says whether the limit holds packets back at the moment.
func (p *pace) exhausted() bool {
	if p.limit.Load() == 0 {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.sleepers) > 0 || p.tokens(time.Now()) <= 0
}

// give returns what was taken and not granted.
func (p *pace) give(n int) {
	if n <= 0 || p.limit.Load() == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.tokens(now)
	p.bucket.AllowN(now, -n) // adds them; what is over the burst is dropped
	if len(p.sleepers) > 0 {
		p.ringAt(now)
	}
}

// leave forgets that s sleeps.
func (p *pace) leave(s *session) {
	if p.limit.Load() == 0 { // then all are being woken
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.sleeps {
		s.sleeps = false
		p.sleepers = slices.DeleteFunc(p.sleepers, func(x sleeper) bool { return x.s == s })
	}
}

// tokens is how many there are for this node's part of the limit. The caller holds p.mu.
func (p *pace) tokens(now time.Time) int {
	if p.waited == nil {
		p.waited = p.g.d.metrics.limited.With(p.g.cfg.Load().Name)
	}
	return p.bucket.tokens(now, float64(p.limit.Load())*p.g.d.part())
}

// sleep puts s behind those that wait for the limit. The caller holds p.mu.
func (p *pace) sleep(s *session, now time.Time) {
	if s.sleeps {
		return
	}
	s.sleeps = true
	x := sleeper{s: s}
	if s.lanes() > 0 {
		x.since = now
	}
	p.sleepers = append(p.sleepers, x)
	p.ringLater(now)
}

// ringLater sets the alarm for the next token. The caller holds p.mu.
func (p *pace) ringLater(now time.Time) {
	p.ringAt(now.Add(p.bucket.next(now)))
}

// ringAt sets the alarm, unless it rings before. The caller holds p.mu.
func (p *pace) ringAt(at time.Time) {
	if !p.alarmAt.IsZero() && !at.Before(p.alarmAt) {
		return
	}
	p.alarmAt = at
	if p.alarm == nil {
		p.alarm = time.AfterFunc(time.Until(at), p.ring)
		return
	}
	p.alarm.Reset(time.Until(at))
}

// ring wakes as many sessions as there are tokens, or all where there is no limit any
// more.
func (p *pace) ring() {
	p.mu.Lock()
	now, n := time.Now(), len(p.sleepers)
	p.alarmAt = time.Time{}
	if p.limit.Load() > 0 {
		n = min(n, p.tokens(now))
	}
	woken := slices.Clone(p.sleepers[:n])
	p.sleepers = slices.Delete(p.sleepers, 0, n)
	if len(p.sleepers) > 0 {
		p.ringLater(now)
	}
	var t metric.Tally
	for _, x := range woken {
		x.s.sleeps = false
		if !x.since.IsZero() {
			t.Add(now.Sub(x.since))
		}
	}
	if p.waited != nil {
		p.waited.Add(&t)
	}
	p.mu.Unlock()
	for _, x := range woken {
		x.s.poke()
	}
}
