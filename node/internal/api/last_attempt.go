package api

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/actors/delivery"
)

// firstSeparatedAttempt keeps one dead worker from slowing its successor down, in a group that allows only two attempts.
const firstSeparatedAttempt = 3

// hasSpareAttempts is WorkResponse.spare_attempts.
func hasSpareAttempts(s Session) bool {
	limit := s.GroupMaxAttempts()
	return limit == 0 || limit >= firstSeparatedAttempt
}

// lastAttemptGuard wraps a worker's session, so that a packet does not become a dead letter because another packet keeps killing their worker.
// Packets that were lost together are retried together. So while a suspect packet has its last attempt, its worker gets no other packets.
//
// Earlier attempts are not separated. After an ordinary crash, the packets of all handlers would otherwise run one after the other.
// The clients cannot do this themselves: a packet that waited in the worker would lose its attempt too.
type lastAttemptGuard struct {
	Session

	mu       sync.Mutex        // also orders calls of Session.SetCredit
	credit   uint32            // as requested by the worker
	alone    delivery.LeaseRef // the lease of the last attempt, or zero
	length   time.Duration     // of that lease
	expires  time.Time
	returned map[string]delivery.LeaseRef // by repository; packets that are added to these leases must not reach the worker
}

func newLastAttemptGuard(s Session, cfg *delivery.SessionConfig) *lastAttemptGuard {
	return &lastAttemptGuard{Session: s, credit: cmp.Or(cfg.Credit, cfg.MaxBatch, delivery.DefaultCredit), returned: map[string]delivery.LeaseRef{}}
}

// Take implements Session. Other suspect packets that were leased at the same time are returned, without using an attempt.
func (g *lastAttemptGuard) Take(limit int, dst []delivery.Delivery) []delivery.Delivery {
	from := len(dst)
	if dst = g.Session.Take(limit, dst); len(dst) == from {
		return dst
	}
	g.mu.Lock()
	taken := dst[from:]
	if g.isSeparating() && g.Held() <= len(taken) { // the lease was revoked, or has expired
		g.end()
	}
	for i := 0; i < len(taken) && !g.isSeparating(); i++ {
		if g.isLastAttempt(&taken[i]) {
			g.begin(&taken[i])
		}
	}
	var back []delivery.LeaseRef
	if g.isSeparating() || len(g.returned) > 0 {
		taken = slices.DeleteFunc(taken, func(d delivery.Delivery) bool {
			if !g.mustReturn(&d) {
				delete(g.returned, d.Repo)
				return false
			}
			g.returned[d.Repo], back = leaseOf(&d), append(back, leaseOf(&d))
			return true
		})
	}
	g.mu.Unlock()
	if len(back) > 0 {
		g.Session.Return(slices.Compact(back))
	}
	return dst[:from+len(taken)]
}

func (g *lastAttemptGuard) isLastAttempt(d *delivery.Delivery) bool {
	return d.Suspect && d.Attempt >= firstSeparatedAttempt && d.Attempt == g.GroupMaxAttempts() && g.returned[d.Repo] != leaseOf(d) && g.Returnable()
}

// mustReturn is false for a redelivered packet, which the worker may be running.
func (g *lastAttemptGuard) mustReturn(d *delivery.Delivery) bool {
	return g.returned[d.Repo] == leaseOf(d) || g.isSeparating() && d.Suspect && !d.Redelivered && leaseOf(d) != g.alone
}

func (g *lastAttemptGuard) isSeparating() bool { return g.alone.Token != 0 }

func (g *lastAttemptGuard) begin(d *delivery.Delivery) {
	g.alone, g.length = leaseOf(d), time.Duration(d.LeaseMs)*time.Millisecond
	g.expires = time.Now().Add(g.length)
	g.Session.SetCredit(1) // the packet uses it up
}

func (g *lastAttemptGuard) end() {
	g.alone = delivery.LeaseRef{}
	g.Session.SetCredit(g.credit)
}

// SetCredit implements Session. The new credit takes effect after the last attempt.
func (g *lastAttemptGuard) SetCredit(n uint32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch g.credit = cmp.Or(n, g.credit); {
	case !g.isSeparating():
		g.Session.SetCredit(n)
	case time.Now().After(g.expires):
		g.end()
	default:
		g.Session.SetCredit(0) // only a heartbeat
	}
}

// Settle implements Session.
func (g *lastAttemptGuard) Settle(list []delivery.Settlement, done func([]delivery.SettleReply)) {
	g.mu.Lock()
	if g.isSeparating() && slices.ContainsFunc(list, func(x delivery.Settlement) bool { return x.Repo == g.alone.Repo && x.Token == g.alone.Token }) {
		g.end()
	}
	g.mu.Unlock()
	g.Session.Settle(list, done)
}

// Renew implements Session.
func (g *lastAttemptGuard) Renew(list []delivery.LeaseRef, done func([]delivery.RenewReply)) {
	g.mu.Lock()
	if g.isAmong(list) {
		g.expires = time.Now().Add(g.length)
	}
	g.mu.Unlock()
	g.Session.Renew(list, done)
}

// Return implements Session.
func (g *lastAttemptGuard) Return(list []delivery.LeaseRef) {
	g.mu.Lock()
	if g.isAmong(list) {
		g.end()
	}
	g.mu.Unlock()
	g.Session.Return(list)
}

func (g *lastAttemptGuard) isAmong(list []delivery.LeaseRef) bool {
	return g.isSeparating() && slices.ContainsFunc(list, func(x delivery.LeaseRef) bool { return x.Repo == g.alone.Repo && x.Token == g.alone.Token })
}
