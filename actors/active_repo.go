package actors

import (
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// activeRepo is a repository that has an actor, with the state that the actor shares with its
// partition. When there are more repositories than actors, one activeRepo serves several
// repositories in turn; see spareActors.
type activeRepo struct {
	relay     *Relay // constant, while partition changes with the repository
	partition *Partition
	name      []byte // its bytes never change
	hash      uint64 // of name; selects the partition and the registry shard
	tableHash uint64 // of name; the key in registryShard.repos
	mailbox   Mailbox
	pid       *actor.PID
	done      chan struct{} // closed when the actor has stopped and a new one may start
	lookups   int           // how often find returned it; guarded by the shard's lock

	flow            intake.Flow[queuedPacket]   // guarded by the partition's lock
	backlogDrain    backlogDrain                // owned by the partition loop
	budgetShare     intake.Reservation          // guarded by the intake budget's lock
	waitingResends  atomic.Int32                // resends that wait in the actor's filter
	packetsInFlight atomic.Int32                // queued or proposed, and not answered yet
	usedAt          atomic.Int64                // arrival of the last batch, on the relay's clock
	lruNode         lease.Deadline[*activeRepo] // guarded by the actorLRU's lock
	inFIFO          bool                        // guarded by the actorLRU's lock
	passivating     atomic.Bool                 // a passivateRequest is pending
	filterLost      bool                        // a filter was lost with packets in flight; owned by the actor
}

// actorMemory holds all parts of an actor in one allocation. With very many repositories, an actor
// starts or stops for nearly every packet.
type actorMemory struct {
	repo   activeRepo
	actor  repositoryActor // the first instance; a restart allocates another
	filter intake.Filter[waitingResend]
	props  actor.Props
}

// produce is called when the actor starts, and again at each restart.
func (x *actorMemory) produce() actor.Actor {
	r := &x.repo
	if x.actor.r != nil {
		return newRepositoryActor(r)
	}
	x.filter.Init(r.partition.relay.cfg.InFlight, r.filterLost)
	x.actor = repositoryActor{r: r, filter: &x.filter}
	return &x.actor
}

// Position implements intake.State.
func (r *activeRepo) Position(producer []byte) (epoch, last uint64, known bool, err error) {
	err = r.partition.View(func(m *repository.View) error {
		epoch, last, known, err = m.Position(r.name, producer)
		return err
	})
	return epoch, last, known, err
}

// Receipt implements intake.State.
func (r *activeRepo) Receipt(producer []byte, epoch, sequence uint64) (seq repository.Seq, code repository.Code, err error) {
	err = r.partition.View(func(m *repository.View) error {
		seq, code, err = m.Receipt(r.name, producer, epoch, sequence)
		return err
	})
	return seq, code, err
}

// FindID implements intake.State.
func (r *activeRepo) FindID(id []byte) (seq repository.Seq, f repository.Fingerprint, found bool, err error) {
	err = r.partition.View(func(m *repository.View) error {
		seq, f, found, err = m.FindID(r.name, id, 0)
		if now := r.partition.relay.cfg.NowMs; found && now != nil { // most ids are new, and need no clock reading
			seq, f, found, err = m.FindID(r.name, id, now())
		}
		return err
	})
	return seq, f, found, err
}

// requestPassivation asks the actor to stop if it is idle. At most one request is pending, so that
// requests do not pile up at an actor that is suspended after a panic. The actor may be spare by
// now, or serve another repository.
func (r *activeRepo) requestPassivation() {
	if !r.passivating.CompareAndSwap(false, true) {
		return
	}
	r.relay.passivatingActors.Add(1)
	if !r.mailbox.PostControl(passivateRequest{}) {
		r.endPassivation()
	}
}

// endPassivation marks the pending request, if any, as handled.
func (r *activeRepo) endPassivation() {
	if r.passivating.CompareAndSwap(true, false) {
		r.relay.passivatingActors.Add(-1)
	}
}

// closeIdleMailbox resolves flights in the filter and closes the mailbox, if the actor is idle and
// has no other flights. While the actor is not running, the mailbox's lock gives access to the
// actor's state.
func (r *activeRepo) closeIdleMailbox(flights *packetFlight) bool {
	m := &r.mailbox
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.running || m.suspended || m.system.Len() > 0 || m.finishedLookups != r.lookups || r.filterLost || !m.idleLocked() {
		return false
	}
	m.closed = m.memory.filter.ResolveAll(flights)
	return m.closed
}

// reassign gives a spare actor its next repository.
func (r *activeRepo) reassign(p *Partition, repo string, hash uint64) {
	r.partition, r.name, r.hash, r.lookups = p, nocopy.Bytes(repo), hash, 0
	r.backlogDrain, r.budgetShare = backlogDrain{}, intake.Reservation{}
	r.usedAt.Store(int64(p.relay.now()))
	r.flow.Reuse()
	r.mailbox.memory.filter.Reuse()
	r.mailbox.ours.Store(p.dispatcher)
	r.mailbox.reopen()
}

// stop closes the mailbox, refuses the queued batches and stops the actor. The actor itself answers
// the batch that it is handling.
func (r *activeRepo) stop(refusal *refuse.Refusal) {
	for _, message := range r.mailbox.Close() {
		if o, ok := message.(*repoBatch); ok {
			o.refuse(refusal)
		}
	}
	r.partition.relay.root.Stop(r.pid)
}
