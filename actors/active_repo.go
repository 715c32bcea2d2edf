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

// activeRepo is an active repository: its actor, and what the actor shares with the
// rest of the partition. Where there are more repositories than actors it is one after
// another: see spares.
type activeRepo struct {
	relay     *Relay // stays, where the partition is another one with another repository
	partition *Partition
	name      []byte // its bytes are never changed
	hash      uint64 // of repo
	tableHash uint64 // hashtable's
	mailbox   Mailbox
	pid       *actor.PID
	done      chan struct{} // closed when the actor is gone and a new one may be made
	lookups   int           // offers for which it was found; guarded by the registry's shard

	flow            intake.Flow[queuedPacket]   // guarded by the partition's lock
	backlogDrain    backlogDrain                // the partition's loop's
	budgetShare     intake.Holding              // guarded by the relay's budget
	waitingResends  atomic.Int32                // resends that wait in the actor's filter
	packetsInFlight atomic.Int32                // packets that were queued for an entry and have no answer
	usedAt          atomic.Int64                // when a message was last offered, on the relay's clock
	lruNode         lease.Deadline[*activeRepo] // in the relay's ages, whose lock guards it
	inFIFO          bool                        // likewise
	passivating     atomic.Bool                 // the sweeper has asked it to go
	filterLost      bool                        // an earlier filter was lost with packets in flight; the actor's
}

// actorMemory is a resident with what belongs to it from its first to its last moment, in one piece of
// memory: where there are very many repositories, actors come and go with nearly each packet.
type actorMemory struct {
	repo   activeRepo
	actor  repositoryActor // the first one; after a failure there is another
	filter intake.Filter[waitingResend]
	props  actor.Props
}

// produce is called when the actor starts, and again after each failure.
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
	err = r.partition.View(func(m *repository.Machine) error {
		epoch, last, known, err = m.Position(r.name, producer)
		return err
	})
	return epoch, last, known, err
}

// Receipt implements intake.State.
func (r *activeRepo) Receipt(producer []byte, epoch, sequence uint64) (seq repository.Seq, code repository.Code, err error) {
	err = r.partition.View(func(m *repository.Machine) error {
		seq, code, err = m.Receipt(r.name, producer, epoch, sequence)
		return err
	})
	return seq, code, err
}

// FindID implements intake.State.
func (r *activeRepo) FindID(id []byte) (seq repository.Seq, contentCRC uint32, found bool, err error) {
	err = r.partition.View(func(m *repository.Machine) error {
		seq, contentCRC, found, err = m.FindID(r.name, id, 0)
		if now := r.partition.relay.cfg.NowMs; found && now != nil { // most ids are new: the clock is not read for them
			seq, contentCRC, found, err = m.FindID(r.name, id, now())
		}
		return err
	})
	return seq, contentCRC, found, err
}

// requestPassivation posts one request at a time: an actor that is suspended after a failure
// must not gather them. The actor may be spare by now, or another repository's.
func (r *activeRepo) requestPassivation() {
	if !r.passivating.CompareAndSwap(false, true) {
		return
	}
	r.relay.passivatingActors.Add(1)
	if !r.mailbox.PostControl(passivateRequest{}) {
		r.endPassivation()
	}
}

// endPassivation notes that the request to go, if there is one, has had its answer.
func (r *activeRepo) endPassivation() {
	if r.passivating.CompareAndSwap(true, false) {
		r.relay.passivatingActors.Add(-1)
	}
}

// closeIdleMailbox closes the mailbox of an actor that does not run. Who holds the mailbox's lock then has all that is
// the actor's.
func (r *activeRepo) closeIdleMailbox(flights *packetFlight) bool {
	m := &r.mailbox
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.running || m.suspended || m.system.len() > 0 || m.finishedLookups != r.lookups || r.filterLost || !m.idleLocked() {
		return false
	}
	m.closed = m.memory.filter.Land(flights)
	return m.closed
}

// reassign gives a spare actor its next repository.
func (r *activeRepo) reassign(p *Partition, repo string, hash uint64) {
	r.partition, r.name, r.hash, r.lookups = p, nocopy.Bytes(repo), hash, 0
	r.backlogDrain, r.budgetShare = backlogDrain{}, intake.Holding{}
	r.usedAt.Store(int64(p.relay.now()))
	r.flow.Renew()
	r.mailbox.memory.filter.Renew()
	r.mailbox.reopen()
}

// stop closes the mailbox, answers what waited in it, and stops the actor. What
// is in hand is answered by the actor itself.
func (r *activeRepo) stop(refusal *refuse.Refusal) {
	for _, message := range r.mailbox.Close() {
		if o, ok := message.(*repoBatch); ok {
			o.refuse(refusal)
		}
	}
	r.partition.relay.root.Stop(r.pid)
}
