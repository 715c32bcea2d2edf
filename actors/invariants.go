package actors

import (
	"errors"
	"fmt"
)

// CheckInvariants verifies that the relay's counters equal what they count, and returns all
// violations. It is valid only while every goroutine of the relay is blocked, as in a synctest
// bubble. idle means that the Proposer has no entry in flight. A relay that stops is not checked.
func (r *Relay) CheckInvariants(idle bool) error {
	if r.draining.Load() {
		return nil
	}
	var c invariantCheck
	for _, p := range r.partitions.All() {
		p.mu.Lock()
		idle = idle && !p.lingering
		p.mu.Unlock()
	}
	led := 0
	for _, p := range r.partitions.All() {
		if _, leads := p.Leading(); leads {
			led++
		}
		p.mu.Lock()
		c.require(!idle || p.pendingLocked() == 0 && p.waitingBytes.Load() == 0, "nothing waits in an idle partition")
		p.mu.Unlock()
		p.registry.each(func(x *activeRepo) { c.checkActor(p, x, idle) })
		c.errs = append(c.errs, p.CheckWatches())
	}
	c.equal("partitions that the relay leads", int(r.ledPartitions.Load()), led)
	c.equal("active actors", int(r.activeActors.Load()), c.active)
	c.equal("passivating actors", int(r.passivatingActors.Load()), c.passivating)
	if idle {
		c.equal("intake bytes", r.intake.used(), c.mailboxBytes)
	}
	return errors.Join(c.errs...)
}

// invariantCheck holds the totals and the violations of one call of CheckInvariants.
type invariantCheck struct {
	active, passivating, mailboxBytes int
	errs                              []error
}

func (c *invariantCheck) checkActor(p *Partition, x *activeRepo, idle bool) {
	r := p.relay
	c.active++
	packets, bytes := x.mailbox.Held()
	c.mailboxBytes += bytes
	c.require((packets == 0) == (bytes == 0), "a mailbox holds bytes only with packets")
	c.require(x.partition == p && x.hash == hashRepo(r.cfg.HashSeed, x.name), "an actor knows its partition and hash")
	c.require(!idle || packets > 0 || x.packetsInFlight.Load() == 0 && x.waitingResends.Load() == 0, "an idle actor has nothing in flight")
	x.mailbox.mu.Lock()
	c.equal("finished lookups of a mailbox", x.mailbox.finishedLookups, x.lookups)
	x.mailbox.mu.Unlock()
	if x.passivating.Load() {
		c.passivating++
		return
	}
	r.lru.mu.Lock()
	defer r.lru.mu.Unlock()
	c.require(x.inFIFO != x.lruNode.IsQueued(), "the LRU list has each actor once")
}

func (c *invariantCheck) require(ok bool, rule string) {
	if !ok {
		c.errs = append(c.errs, errors.New("violated: "+rule))
	}
}

func (c *invariantCheck) equal(what string, counter, actual int) {
	if counter != actual {
		c.errs = append(c.errs, fmt.Errorf("%s: counted %d, there are %d", what, counter, actual))
	}
}
