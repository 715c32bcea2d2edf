package delivery

import (
	"sync"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// partitionTap is a partition whose barriers, commands, grants and payloads a test can hold
// or spoil.
type partitionTap struct {
	*actors.Partition
	mu        sync.Mutex
	holds     bool
	barriers  []func(error) // held
	rounds    int           // barriers asked for
	commands  callGate
	grants    callGate
	settles   callGate
	spoil     func(data []byte, err error) ([]byte, error)
	latency   time.Duration // the delay added to commands
	grantTime time.Duration // the delay added to grants
	onRead    func(payloads int)
	viewErr   error
	change    func(*repository.Settle) // for the next settlement
	refuse    int                      // commands that are still to be refused
}

// Barrier is the partition's, unless it is held.
func (p *partitionTap) Barrier(done func(error)) {
	p.mu.Lock()
	p.rounds++
	if p.holds {
		p.barriers = append(p.barriers, done)
		p.mu.Unlock()
		return
	}
	p.mu.Unlock()
	p.Partition.Barrier(done)
}

// StoredPayload reads from the partition, and injects the fault that the test has configured, if any.
func (p *partitionTap) StoredPayload(ref repository.Ref, dst []byte) ([]byte, error) {
	p.beginRead(1)
	data, err := p.Partition.StoredPayload(ref, dst)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.spoil != nil {
		return p.spoil(data, err)
	}
	return data, err
}

// Payload returns the decompressed packet, or the fault that the test has configured.
func (p *partitionTap) Payload(ref repository.Ref, dst []byte) ([]byte, error) {
	data, err := p.StoredPayload(ref, nil)
	if err != nil {
		return dst, err
	}
	return wire.Unpack(dst, data)
}

// PayloadSpan is the partition's. It fails while the test spoils payloads.
func (p *partitionTap) PayloadSpan(refs []repository.Ref, dst []byte) ([]byte, bool) {
	p.beginRead(len(refs))
	data, ok := p.Partition.PayloadSpan(refs, dst)
	p.mu.Lock()
	defer p.mu.Unlock()
	return data, ok && p.spoil == nil
}

// beginRead calls onRead for a read of n payloads.
func (p *partitionTap) beginRead(n int) {
	p.mu.Lock()
	f := p.onRead
	p.mu.Unlock()
	if f != nil {
		f(n)
	}
}

// holdBarriers lets no barrier pass until the returned function is called with
// their outcome.
func (p *partitionTap) holdBarriers() (release func(error)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.holds = true
	return func(err error) {
		p.mu.Lock()
		list := p.barriers
		p.holds, p.barriers = false, nil
		p.mu.Unlock()
		for _, done := range list {
			done(err)
		}
	}
}

// callGate keeps calls back for as long as it is on.
type callGate struct {
	on    bool
	calls []func()
}

// keep answers whether call was kept. The caller holds the tap's lock.
func (x *callGate) keep(call func()) bool {
	if x.on {
		x.calls = append(x.calls, call)
	}
	return x.on
}

// hold keeps calls back until the returned function is called.
func (p *partitionTap) hold(x *callGate) (release func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	x.on = true
	return func() {
		p.mu.Lock()
		calls := x.calls
		*x = callGate{}
		p.mu.Unlock()
		for _, call := range calls {
			call()
		}
	}
}

// holdCommands lets no command of maintenance or backfill reach the partition.
func (p *partitionTap) holdCommands() (release func()) { return p.hold(&p.commands) }

// holdGrants lets no grant reach the partition.
func (p *partitionTap) holdGrants() (release func()) { return p.hold(&p.grants) }

// holdNextSettle keeps the next settlement from the partition, and lets later ones pass.
func (p *partitionTap) holdNextSettle() (release func()) { return p.hold(&p.settles) }

// Command is the partition's, unless it is held or refused.
func (p *partitionTap) Command(add func(*repository.EntryBuilder), done func(*repository.Results, error)) {
	p.mu.Lock()
	if p.refuse > 0 {
		p.refuse--
		p.mu.Unlock()
		done(nil, &refuse.Refusal{Code: refuse.CodeResourceExhausted, RetryAfter: refuse.RetrySoon})
		return
	}
	call := func() { p.Partition.Command(add, done) }
	kept, latency := p.commands.keep(call), p.latency
	p.mu.Unlock()
	switch {
	case kept:
	case latency > 0:
		time.AfterFunc(latency, call)
	default:
		call()
	}
}

// Grant is the partition's, unless it is held.
func (p *partitionTap) Grant(g *repository.Grant, done func(*repository.GrantResult, error)) {
	p.mu.Lock()
	call := func() { p.Partition.Grant(g, done) }
	kept, latency := p.grants.keep(call), p.grantTime
	p.mu.Unlock()
	switch {
	case kept:
	case latency > 0:
		time.AfterFunc(latency, call)
	default:
		call()
	}
}

// failPayloads makes every read of a payload fail with err; nil ends that.
func (p *partitionTap) failPayloads(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.spoil = nil
	if err != nil {
		p.spoil = func([]byte, error) ([]byte, error) { return nil, err }
	}
}

// failViews makes every read of the state fail with err; nil ends that.
func (p *partitionTap) failViews(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.viewErr = err
}

// View is the partition's, unless the test makes it fail.
func (p *partitionTap) View(f func(*repository.View) error) error {
	p.mu.Lock()
	err := p.viewErr
	p.mu.Unlock()
	if err != nil {
		return err
	}
	return p.Partition.View(f)
}

// changeNextSettle passes the next settlement through change.
func (p *partitionTap) changeNextSettle(change func(*repository.Settle)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.change = change
}

// Settle is the partition's, after the test's change.
func (p *partitionTap) Settle(s *repository.Settle, done func(repository.SettleOutcome, error)) {
	p.mu.Lock()
	change := p.change
	p.change = nil
	kept := p.settles.keep(func() { p.Partition.Settle(s, done) })
	p.settles.on = false
	p.mu.Unlock()
	if kept {
		return
	}
	if change != nil {
		change(s)
	}
	p.Partition.Settle(s, done)
}
