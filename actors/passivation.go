package actors

import (
	"math"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

// passivateRequest asks an actor to stop if it is idle. Stopping an actor from outside would lose
// the messages in its mailbox, so the actor closes the mailbox itself, and only if it is empty.
type passivateRequest struct{}

// passivationInterval is the time between two checks for idle actors.
const passivationInterval = 500 * time.Millisecond

// runPassivation stops idle and surplus actors until the relay stops.
func (r *Relay) runPassivation() {
	timer := time.NewTimer(cadence.Until(time.Now(), passivationInterval))
	defer timer.Stop()
	for {
		select {
		case <-r.stopping:
			return
		case <-timer.C:
			timer.Reset(cadence.Until(time.Now(), passivationInterval))
			for _, p := range r.Partitions() {
				p.dispatcher.growIfStuck()
			}
			r.passivateIdle()
			if !r.manyActors() {
				r.spareActors.stopUnused()
			}
		case <-r.tooManyActors:
		}
		r.passivateOldest()
	}
}

// actorRetryDelay estimates when a repository that was refused for MaxActors can get an actor.
func (r *Relay) actorRetryDelay() time.Duration {
	r.actorRetries.Lock()
	defer r.actorRetries.Unlock()
	return r.actorRetries.Schedule(1, 1, r.now(), r.removedActors.Load())
}

func (r *Relay) requestPassivation() { cadence.Wake(r.tooManyActors) }

func (r *Relay) passivateIdle() {
	for _, x := range r.lru.takeUnused(math.MaxInt, int64(r.now()-r.cfg.IdleAfter)) {
		x.requestPassivation()
	}
}

// passivateOldest asks the least recently used actors to stop, if there are more than MaxActors. It
// aims an eighth below the limit, so that actors stop in batches. A busy actor adds itself to the
// LRU list again.
func (r *Relay) passivateOldest() {
	over := int(r.activeActors.Load()) - r.cfg.MaxActors
	if over < r.cfg.MaxActors/8 {
		over -= int(r.passivatingActors.Load()) // count pending requests, unless the surplus keeps growing
	}
	if over <= 0 {
		return
	}
	for _, x := range r.lru.takeUnused(over+r.cfg.MaxActors/8, math.MaxInt64) {
		x.requestPassivation()
	}
}
