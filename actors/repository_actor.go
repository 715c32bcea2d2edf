package actors

import (
	"fmt"
	"runtime/debug"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/prefetch"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// waitingResend is a resend that waits for the outcome of the original packet.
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

// repositoryActor is the actor of one repository. Its only state is its filter, which can be
// rebuilt from the applied state.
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

// handlePanic refuses the resends in the filter, so that they need not wait for the restart. It
// replaces the filter, which may be inconsistent, and panics again to notify the supervisor.
func (a *repositoryActor) handlePanic() {
	reason := recover()
	if reason == nil {
		return
	}
	a.r.partition.relay.logger.Error("repository actor panicked",
		"repository", string(a.r.name), "reason", reason, "stack", string(debug.Stack()))
	a.r.filterLost = true
	defer panic(&actorFailure{repo: a.r, reason: reason}) // deferred, in case a sink panics too
	a.refuseResends(refusedPanic)
	a.filter = newRepositoryActor(a.r).filter
}

// actorFailure is the panic value that the supervisor receives.
type actorFailure struct {
	repo   *activeRepo
	reason any
}

// String returns the original panic value, for logs.
func (f *actorFailure) String() string { return fmt.Sprint(f.reason) }

// stopMessage is protoactor's message that stops an actor.
var stopMessage = &actor.Stop{}

// passivate recycles or stops the actor if it is idle. It posts stopMessage directly, which saves
// protoactor's lookup of the same mailbox by name.
func (a *repositoryActor) passivate() {
	a.r.endPassivation()
	// A successor would trust its empty filter. So an actor that lost a filter stays until the
	// packets that this filter tracked are answered.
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

// resolveFlights passes the outcomes of an entry, a chain of flights, to the filter.
func (a *repositoryActor) resolveFlights(first *packetFlight) {
	for fl := first; fl != nil; {
		next := fl.Next
		prefetch.Object(next)
		a.filter.Resolve(fl, a.answerResend)
		fl = next
	}
	a.r.waitingResends.Store(int32(a.filter.AttachedCount()))
}

// answerResend answers a resend with the outcome of the original packet.
func (a *repositoryActor) answerResend(w waitingResend, o intake.Outcome) {
	repo := receiptRepo(a.r.name, &o)
	res := PublishResult{Index: w.index, Repo: namespace.Plain(repo), ID: []byte(w.id), Refusal: outcomeRefusal(&o, []byte(w.id))}
	m := a.r.partition.relay.metrics
	if res.Refusal == nil {
		res.Seq, res.Duplicate, res.ContentDiffers = o.Result.Seq, true, o.Result.ContentDiffers
		m.deduplicated.Inc()
	} else {
		m.countRefusals(res.Refusal, 1)
	}
	w.sink.Results([]PublishResult{res})
}

// refuseResends refuses the resends in the filter before the filter is discarded.
func (a *repositoryActor) refuseResends(refusal *refuse.Refusal) {
	a.filter.Abandon(func(w waitingResend) {
		a.r.partition.relay.metrics.countRefusals(refusal, 1)
		w.sink.Results([]PublishResult{{Index: w.index, Repo: namespace.Plain(a.r.name), ID: []byte(w.id), Refusal: refusal}})
	})
	a.r.waitingResends.Store(0)
}
