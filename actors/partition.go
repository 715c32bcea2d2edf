package actors

import (
	"sync"
	"sync/atomic"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/maintenance"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/storage"
)

// PartitionListener follows what happens in a partition on its leader. It is
// called from the partition's goroutine, and must never block.
type PartitionListener interface {
	// LeaderStarted says that the partition is led here and takes commands.
	LeaderStarted(p *Partition, term uint64)
	// LeaderStopped follows every LeaderStarted. What was not answered until then is
	// answered with a Refusal of its own.
	LeaderStopped(p *Partition, term uint64)
	// Expect is called before an entry is proposed that has packets. What it calls grant for is decided by the
	// entry, behind these. arrivals are reused.
	Expect(p *Partition, term uint64, arrivals []Arrival, grant GrantFunc)
	// Lanes are the lanes that an entry of this leader made runnable. It is called
	// after the entry's settlements and grants were answered. events is reused.
	Lanes(p *Partition, events []repository.LaneEvent)
}

// Arrival is a repository for which an entry has packets that is about to be proposed.
type Arrival struct {
	Repo    []byte
	Packets int
}

// GrantFunc takes a grant, as Partition.Grant does.
type GrantFunc func(*repository.Grant, func(*repository.GrantResult, error))

// Partition is one partition on this node. For the engine it is the state machine:
// Applied, Apply, Spill, Durable, LeaderStart and LeaderStop; for the relay it
// fills entries and hands out what they came to. All methods may be called at once.
type Partition struct {
	*applied.State
	*maintenance.Spiller

	id       repository.PartitionID
	group    storage.GroupID
	relay    *Relay
	registry actorRegistry

	holdFunc atomic.Pointer[func() *refuse.Refusal] // says why packets are refused

	term         atomic.Uint64 // the term that intake is open for, or 0; set under mu
	waitingBytes atomic.Int64  // bytes of packets that waited when the last entry was filled

	mu                sync.Mutex // guards what follows
	batcher           intake.Batcher[queuedPacket]
	settles           queue[pendingSettle]
	grants            queue[pendingGrant]
	commands          queue[pendingCommand]
	leadershipChanges []leadershipChange
	idle              bool // the loop waits for something to propose
	lingering         bool // the loop waits for its beat, for much, or for something urgent
	commandsLinger    bool // then settlements and grants are not urgent
	// draining refuses what is new, with refusedStopping; what waits is proposed.
	draining bool

	wake     chan struct{}
	finished chan *entry
	drained  chan struct{} // closed once nothing waits any more, when draining
	quit     chan struct{}
	loop     partitionLoop
}

func newPartition(r *Relay, id repository.PartitionID, state *storage.State) (*Partition, error) {
	p := &Partition{
		id: id, relay: r,
		wake: make(chan struct{}, 1), finished: make(chan *entry, 1),
		drained: make(chan struct{}), quit: make(chan struct{}),
	}
	var err error
	p.State, err = applied.Open(id, state, applied.Config{
		Machine: r.cfg.Machine, Log: r.proposer, Damaged: r.cfg.Damaged, Reloaded: r.requestIDLoad,
		Leading: func() bool { return p.term.Load() != 0 },
		Refused: func(why *refuse.Refusal) { r.metrics.countRefusals(why, 1) },
	})
	if err != nil {
		return nil, err
	}
	p.group, p.Spiller = p.Group(), maintenance.NewSpiller(p.State)
	p.registry.partition = p
	p.loop.init(p)
	return p, nil
}

// Parked says whether the repository's actor kept failing and is stopped.
func (p *Partition) Parked(repo string) bool { return p.relay.Parked(repo) }

// Leading is the term in which this node leads the partition and takes commands.
func (p *Partition) Leading() (term uint64, ok bool) {
	term = p.term.Load()
	return term, term != 0
}

// maxPendingCommands bounds the commands that wait for an entry, of each kind. Credits
// bound them before; this is so that a fault there does not fill the memory.
const maxPendingCommands = 1 << 16

type pendingSettle struct {
	settle *repository.Settle
	done   func(repository.SettleOutcome, error)
}

type pendingGrant struct {
	grant *repository.Grant
	done  func(*repository.GrantResult, error)
}

type pendingCommand struct {
	add  func(*repository.EntryBuilder)
	done func(*repository.Results, error)
}

// Settle puts a settlement into the next entry. s and its slices must not be
// changed until done is called: once, with the outcome or a *Refusal, from the
// partition's goroutine or this call; it must be short and never block.
func (p *Partition) Settle(s *repository.Settle, done func(repository.SettleOutcome, error)) {
	if refusal := enqueue(p, &p.settles, pendingSettle{s, done}, false); refusal != nil {
		done(repository.SettleOutcome{}, refusal)
	}
}

// Grant puts a grant into the next entry, as Settle does: into the same one as
// the settlements that were given before. The result is valid during done only.
func (p *Partition) Grant(g *repository.Grant, done func(*repository.GrantResult, error)) {
	if refusal := enqueue(p, &p.grants, pendingGrant{g, done}, false); refusal != nil {
		done(nil, refusal)
	}
}

// Command puts what add adds into the next entry, behind settlements and grants.
// The results are those of the whole entry, valid during done only; add and done
// are called from the partition's goroutine, or done from this call.
func (p *Partition) Command(add func(*repository.EntryBuilder), done func(*repository.Results, error)) {
	if refusal := enqueue(p, &p.commands, pendingCommand{add, done}, true); refusal != nil {
		done(nil, refusal)
	}
}

func enqueue[T any](p *Partition, q *queue[T], v T, urgent bool) *refuse.Refusal {
	p.mu.Lock()
	if refusal := p.closedRefusalLocked(); refusal != nil {
		p.mu.Unlock()
		return refusal
	}
	if q.len() >= maxPendingCommands {
		p.mu.Unlock()
		return p.relay.metrics.countRefusal(refusedTooManyCommands)
	}
	q.push(v)
	p.notifyLocked(urgent || !p.commandsLinger)
	return nil
}

// Hold has each packet refused with what why returns, unless that is nil: now, and
// as long as this partition is led here, until Hold is called again. Settlements,
// grants and all other commands go on, and resends of what was accepted get their
// receipts. why must be quick and may be called from any goroutine; nil ends it.
func (p *Partition) Hold(why func() *refuse.Refusal) {
	if why == nil {
		p.holdFunc.Store(nil)
		return
	}
	p.holdFunc.Store(&why)
}

func (p *Partition) holdRefusal() *refuse.Refusal {
	if why := p.holdFunc.Load(); why != nil {
		return (*why)()
	}
	return nil
}

// queuePackets queues packets of one repository, all or none.
func (p *Partition) queuePackets(packets []queuedPacket) *refuse.Refusal {
	if refusal := p.holdRefusal(); refusal != nil {
		return refusal
	}
	p.mu.Lock()
	if refusal := p.closedRefusalLocked(); refusal != nil {
		p.mu.Unlock()
		return refusal
	}
	for i := range packets {
		q := &packets[i]
		p.batcher.Push(&q.repo.flow, *q, chargedBytes(q.in.packet(q.at)))
	}
	p.notifyLocked(false)
	return nil
}

// queuedPackets is the number of the resident's packets that wait for an entry.
func (p *Partition) queuedPackets(r *activeRepo) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return r.flow.Len()
}

// notifyLocked wakes the loop if it waits, or rests and should not, and unlocks.
// With an entry in flight its completion will do.
func (p *Partition) notifyLocked(urgent bool) {
	notify := p.idle || p.lingering && (urgent || p.pendingLocked() >= noLingerPackets)
	if notify {
		p.idle, p.lingering = false, false
	}
	p.mu.Unlock()
	if notify {
		p.wakeLoop()
	}
}

func (p *Partition) wakeLoop() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// pendingLocked counts what the next entries are to have.
func (p *Partition) pendingLocked() int {
	return p.settles.len() + p.grants.len() + p.commands.len() + p.batcher.Packets()
}

func (p *Partition) closedRefusalLocked() *refuse.Refusal {
	switch {
	case p.draining:
		return refuse.Stopping
	case p.term.Load() == 0:
		return refuse.NotLeader
	}
	return nil
}

// Barrier calls done once everything that was acknowledged before the call is
// applied here, confirmed by a majority; or with a *Refusal.
func (p *Partition) Barrier(done func(error)) {
	p.relay.proposer.ReadIndex(p.group, func(_ uint64, err error) {
		if err != nil {
			done(p.relay.proposerRefusal(err))
			return
		}
		done(nil)
	})
}
