package actors

import (
	"math"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

// passivateRequest asks an actor to stop if it has nothing to do. Stopping an actor from
// outside loses what its mailbox holds; so the actor itself closes the mailbox,
// and only if nothing was admitted since.
type passivateRequest struct{}

// passivationInterval is how often idle actors are looked for.
const passivationInterval = 500 * time.Millisecond

// runPassivation runs until the relay stops.
func (r *Relay) runPassivation() {
	defer r.loops.Done()
	timer := time.NewTimer(cadence.Until(time.Now(), passivationInterval))
	defer timer.Stop()
	for {
		select {
		case <-r.stopping:
			return
		case <-timer.C:
			timer.Reset(cadence.Until(time.Now(), passivationInterval))
			r.dispatcher.growIfStuck()
			r.passivateIdle()
			if !r.manyActors() {
				r.spareActors.stopAll()
			}
		case <-r.tooManyActors:
		}
		r.passivateOldest()
	}
}

// actorRetryDelay is when a repository that found too many others active is likely to get in.
func (r *Relay) actorRetryDelay() time.Duration {
	r.actorRetries.Lock()
	defer r.actorRetries.Unlock()
	return r.actorRetries.After(1, 1, r.now(), r.removedActors.Load())
}

func (r *Relay) requestPassivation() {
	select {
	case r.tooManyActors <- struct{}{}:
	default:
	}
}

func (r *Relay) passivateIdle() {
	for _, x := range r.lru.takeUnused(math.MaxInt, int64(r.now()-r.cfg.IdleAfter)) {
		x.requestPassivation()
	}
}

// passivateOldest brings the number of actors an eighth below the limit, least recently used first, so
// that they go in batches. Who may not go yet puts itself back.
func (r *Relay) passivateOldest() {
	over := int(r.activeActors.Load()) - r.cfg.MaxActors
	if over < r.cfg.MaxActors/8 {
		over -= int(r.passivatingActors.Load()) // they are about to go; but not if there are ever more
	}
	if over <= 0 {
		return
	}
	for _, x := range r.lru.takeUnused(over+r.cfg.MaxActors/8, math.MaxInt64) {
		x.requestPassivation()
	}
}
