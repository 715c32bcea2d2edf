package fair

import (
	"cmp"
	"math"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// Half of a rate limit or budget is free for bursts. The Lender withholds the other half, and releases it evenly over the limit's period.
// So a flood never makes the others wait for a whole period: at every moment, some amount is released or some earlier use expires. A
// request is "preferred" if its priority is high, or its tenant or group is behind its turn. It may take a quarter of what is withheld.
//
// When a burst's use expires, its amount is withheld again. A flood therefore becomes an even flow. The tenants can take turns at
// an even flow, whereas a tenant would miss a burst while its repositories are leased.

const (
	// The "slack" is how much may be free before the Lender withholds again: limit/slackParts, the even flow of slackTime, or twice the
	// largest lack, whichever is most. While tenants or groups compete for a rate limit, loans use the slack up, and it grows back at
	// slackSpeed times the even flow. That smooths slow bursts too. Budgets are exempt: with refunds, loans can far exceed the limit.
	slackParts = 32
	slackTime  = 100 * time.Millisecond
	slackSpeed = 1.3
	// A tenant that is behind its turn probably has few repositories, and will ask again when a lease ends. So "headroom" for at
	// least one packet stays free for headroomTime, unless that packet needs more than limit/headroomParts.
	headroomTime  = time.Second
	headroomParts = 16
	// strictPart is the fraction of the withheld amount that not even a preferred request may take.
	strictPart = 0.75
)

// limitKey identifies one rate limit or budget of a pool. The group is 0 for a shared one.
type limitKey struct {
	group    repository.GroupID
	resource int
}

// releaseState says how much of a rate limit or budget is withheld. It is zero for the other limits.
type releaseState struct {
	withheld, slack float64
	perSecond       float64
	half, headroom  uint64
}

// updateReleases updates the release of each rate limit and budget. elapsed is the time since the last Plan.
func (l *loanQueue) updateReleases(allotments []allotment, elapsed time.Duration) {
	before := l.supplies
	l.supplies = map[limitKey]*supply{}
	for i := range allotments {
		x := &allotments[i]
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
			contestedAt, behindAt := l.contestTimes(key.group)
			s.contested = contestedAt != 0 && l.plannedAt-contestedAt < period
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

// noteLoan subtracts a loan from the slack. The slack stays at -1 or more, so a burst is not repaid later.
func (s *supply) noteLoan(n uint64) { s.slack = max(s.slack-float64(n), -1) }

// mustStayFree returns how much a request must leave free.
func (s *supply) mustStayFree(preferred bool) float64 {
	if preferred {
		return s.withheld * strictPart
	}
	return s.withheld + float64(s.headroom)
}

// released returns how much a request may borrow.
func (s *supply) released(preferred bool) uint64 {
	return minus(s.free, uint64(math.Ceil(s.mustStayFree(preferred))))
}

// allows reports whether n may be lent. While at most half of the limit is used, n only has to be free.
func (s *supply) allows(n uint64, preferred bool) bool {
	return n <= s.released(preferred) || n <= s.free && s.free >= s.half
}

// untilReleased returns how long to wait before checking whether n is released. It returns 0 if only expiring use can free n.
func (s *supply) untilReleased(n uint64, preferred bool) time.Duration {
	if n > s.free || s.withheld == 0 {
		return 0
	}
	seconds := min((s.mustStayFree(preferred)-float64(s.free-n))/s.perSecond, auditEvery.Seconds())
	return max(time.Duration(seconds*float64(time.Second))+time.Millisecond, MinRateWait)
}

// nextRelease returns the time after which a release may serve a request that waits. It is at most auditEvery.
func nextRelease(allotments []allotment) time.Duration {
	wait := auditEvery
	for i := range allotments {
		for _, s := range allotments[i].stock.supplies {
			wait = min(wait, cmp.Or(s.retryIn, wait))
		}
	}
	return wait
}
