package fair

import (
	"cmp"
	"math"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// Half of a rate limit or budget is free for bursts. The Lender withholds the other half, and releases it evenly over the limit's period.
// So a flood never leaves the others waiting for a whole period: at every moment some part is released, or stops counting.
// An urgent packet and a tenant that is behind its turn are "preferred", and may take a quarter of the withheld amount early.
//
// When a burst stops counting, its amount is withheld again. A flood therefore settles into an even flow. Turns can share such a flow,
// whereas a tenant whose repositories are busy would miss a burst.

const (
	// The "slack" is the free amount that is not withheld again. It is at most one of slackParts of the limit, or what the limit allows
	// in slackTime. While tenants or groups compete for a rate limit, loans use the slack up, and it returns at slackSpeed times the even
	// flow. That also smooths a slow burst. A budget has no such rule, because refunds may let its loans add up to far more than the limit.
	slackParts = 32
	slackTime  = 100 * time.Millisecond
	slackSpeed = 1.3
	// A tenant that is behind its turn probably has few repositories, and will ask again when a lease ends. So one packet's need stays free
	// for headroomTime, unless that is more than one of headroomParts of the limit.
	headroomTime  = time.Second
	headroomParts = 16
	// strictPart is the part of the withheld amount that preferred requests must leave too.
	strictPart = 0.75
)

// limitKey identifies one rate limit or budget of a pool. The group is 0 for a shared one.
type limitKey struct {
	group    repository.GroupID
	resource int
}

// release is the state of a rate limit or budget. It is zero for the other limits.
type release struct {
	withheld, slack float64
	perSecond       float64
	half, headroom  uint64
}

// withhold updates the release of each rate limit and budget. elapsed is the time since the last Plan.
func (l *loanQueue) withhold(accounts []account, elapsed time.Duration) {
	before := l.supplies
	l.supplies = map[limitKey]*supply{}
	for i := range accounts {
		x := &accounts[i]
		for r, s := range x.stock.supplies {
			key, period, limit := limitKey{x.Group, r}, x.stock.Periods[r], x.stock.Limit[r]
			if repository.Resource(r).IsShared() {
				key.group = 0
			}
			if l.supplies[key] != nil || period == 0 {
				continue
			}
			if old := before[key]; old != nil {
				s.withheld, s.slack = old.withheld, old.slack
			}
			for _, saver := range l.savers {
				s.largestLack = max(s.largestLack, saver.need[r])
			}
			mixedAt, behindAt := l.contestTimes(key.group)
			s.contested = mixedAt != 0 && l.plannedAt-mixedAt < period
			if s.largestLack <= limit/headroomParts && behindAt != 0 && l.plannedAt-behindAt < headroomTime {
				s.headroom = max(s.largestLack, limit/slackParts)
			}
			s.advance(limit, period, elapsed, s.contested && repository.Resource(r).Kind() == repository.ResourcePackets)
			l.supplies[key] = s
		}
	}
}

// advance releases the part for the elapsed time, and withholds what has become free beyond the slack.
func (s *supply) advance(limit uint64, period, elapsed time.Duration, usesSlack bool) {
	even := float64(limit) / period.Seconds()
	s.half, s.perSecond = limit/2, even/2
	slack := max(float64(limit)/slackParts, even*slackTime.Seconds(), 2*float64(s.largestLack))
	if usesSlack {
		slack = min(slack, s.slack+slackSpeed*even*elapsed.Seconds())
	}
	s.slack = slack
	free := float64(s.free)
	s.withheld = max(s.withheld-s.perSecond*elapsed.Seconds(), free-max(slack, 0)-float64(s.headroom), 0)
	s.withheld = min(s.withheld, float64(limit)/2, free/strictPart)
	if s.largestLack > s.free { // the saving for that packet already stops a flood
		s.withheld = 0
	}
}

// noteLoan counts a loan against the slack. A burst leaves a debt of one packet at most.
func (s *supply) noteLoan(n uint64) { s.slack = max(s.slack-float64(n), -1) }

// unavailable returns how much a request must leave free.
func (s *supply) unavailable(preferred bool) float64 {
	if preferred {
		return s.withheld * strictPart
	}
	return s.withheld + float64(s.headroom)
}

// released returns how much a request may borrow.
func (s *supply) released(preferred bool) uint64 {
	return minus(s.free, uint64(math.Ceil(s.unavailable(preferred))))
}

// allows reports whether n may be lent. While at most half of the limit is used, n only has to be free.
func (s *supply) allows(n uint64, preferred bool) bool {
	return n <= s.released(preferred) || n <= s.free && s.free >= s.half
}

// untilReleased returns a time before which the release does not cover n. It is 0 if earlier grants must stop counting first.
func (s *supply) untilReleased(n uint64, preferred bool) time.Duration {
	if n > s.free || s.withheld == 0 {
		return 0
	}
	seconds := min((s.unavailable(preferred)-float64(s.free-n))/s.perSecond, auditEvery.Seconds())
	return max(time.Duration(seconds*float64(time.Second))+time.Millisecond, MinRateWait)
}

// nextRelease returns the time after which a release may serve a request that waits. It is at most auditEvery.
func nextRelease(accounts []account) time.Duration {
	wait := auditEvery
	for i := range accounts {
		for _, s := range accounts[i].stock.supplies {
			wait = min(wait, cmp.Or(s.retryIn, wait))
		}
	}
	return wait
}
