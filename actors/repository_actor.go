package actors

import (
	"fmt"
	"runtime/debug"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/prefetch"
)

// waitingResend is a resend that waits for the outcome of the first.
type waitingResend struct {
	sink  Sink
	index uint64
	id    string
}

type packetFlight = intake.Flight[waitingResend]

// queuedPacket is a packet that waits for an entry.
type queuedPacket struct {
	in     *inboundFrame
	at     int32
	repo   *activeRepo
	flight *packetFlight
}

// repositoryActor is one incarnation of a repository's actor. All it has is its
// filter: what it forgets by dying, the applied state knows.
type repositoryActor struct {
	r      *activeRepo
	filter *intake.Filter[waitingResend]
}

func newRepositoryActor(r *activeRepo) *repositoryActor {
	return &repositoryActor{r: r, filter: intake.NewFilter[waitingResend](r.partition.relay.cfg.InFlight, r.filterLost)}
}

// Receive handles one message.
func (a *repositoryActor) Receive(ctx actor.Context) {
	defer a.handlePanic()
	switch m := ctx.Message().(type) {
	case *repoBatch:
		a.handleBatch(m)
	case *packetFlight:
		a.resolveFlights(m)
	case passivateRequest:
		a.passivate()
	case *actor.Restarting, *actor.Stopping:
		a.refuseResends(refuse.Unknown)
	case *actor.Stopped:
		a.r.partition.registry.remove(a.r)
	}
}

// handlePanic answers the resends that wait in the filter when a message panics: they
// need not wait for the restart. The filter is thrown away, because nobody knows
// what it is in the midst of. It panics on: the supervisor must know.
func (a *repositoryActor) handlePanic() {
	reason := recover()
	if reason == nil {
		return
	}
	a.r.partition.relay.logger.Error("repository actor panicked",
		"repository", string(a.r.name), "reason", reason, "stack", string(debug.Stack()))
	a.r.filterLost = true
	defer panic(&actorFailure{repo: a.r, reason: reason}) // also if who waits there panics
	a.refuseResends(refusedPanic)
	a.filter = newRepositoryActor(a.r).filter
}

// actorFailure is what the supervisor is told.
type actorFailure struct {
	repo   *activeRepo
	reason any
}

// String is for who logs it.
func (f *actorFailure) String() string { return fmt.Sprint(f.reason) }

// stopMessage is what the library sends an actor that is to stop.
var stopMessage = &actor.Stop{}

// passivate stops the actor if nothing is lost by it. The mailbox takes the message from here: the
// library would look the actor up by its name to find the same mailbox.
func (a *repositoryActor) passivate() {
	a.r.endPassivation()
	// Whoever comes next is not blind: so this one stays as long as anything flies that its filter does not know of.
	idle := a.filter.Idle() && (!a.r.filterLost || a.r.packetsInFlight.Load() == 0)
	if idle && a.r.partition.registry.recycle(a.r) {
		return
	}
	if idle && a.r.partition.queuedPackets(a.r) == 0 && a.r.mailbox.CloseIfIdle() {
		a.r.mailbox.PostSystemMessage(stopMessage)
		return
	}
	a.r.partition.relay.lru.add(a.r)
}

// resolveFlights takes the outcomes of an entry, as a chain of flights.
func (a *repositoryActor) resolveFlights(first *packetFlight) {
	for fl := first; fl != nil; {
		next := fl.Next
		prefetch.Object(next) // while this one is handled
		a.filter.Resolve(fl, a.answerResend)
		fl = next
	}
	a.r.waitingResends.Store(int32(a.filter.Waiting()))
}

// answerResend gives one resend the outcome of the first.
func (a *repositoryActor) answerResend(w waitingResend, o intake.Outcome) {
	res := PublishResult{Index: w.index, Repo: a.r.name, ID: []byte(w.id), Refusal: outcomeRefusal(&o)}
	m := a.r.partition.relay.metrics
	if res.Refusal == nil {
		res.Seq, res.Duplicate, res.ContentDiffers = o.Result.Seq, true, o.Result.ContentDiffers
		m.deduplicated.Inc()
		a.r.partition.relay.logReusedID(&res)
	} else {
		m.countRefusals(res.Refusal, 1)
	}
	w.sink.Results([]PublishResult{res})
}

// refuseResends answers the resends that wait in the filter, before it is thrown away.
func (a *repositoryActor) refuseResends(refusal *refuse.Refusal) {
	a.filter.Abandon(func(w waitingResend) {
		a.r.partition.relay.metrics.countRefusals(refusal, 1)
		w.sink.Results([]PublishResult{{Index: w.index, Repo: a.r.name, ID: []byte(w.id), Refusal: refusal}})
	})
	a.r.waitingResends.Store(0)
}
