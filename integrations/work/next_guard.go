package work

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/command"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// maxGuarded limits how many packets a nextGuard remembers.
const maxGuarded = 10_000

// errCannotPublish stops a worker whose key may publish no next packet at all.
var errCannotPublish = errors.New("--then-kind needs another key")

// nextGuard keeps a worker with --then-kind from paying for work whose next packet the node will refuse. The node drops the
// result together with a refused next packet, so every retry would pay again.
//
// The guard asks the node before the work begins. One question is enough, because a key reaches all repositories of its group.
// The guard also remembers the refusals that it could not foresee. A nil guard allows everything.
type nextGuard struct {
	group      string
	stopWorker context.CancelCauseFunc
	node       *command.Conn       // nil if the worker has no key
	turn       *semaphore.Weighted // guards node

	mu      sync.Mutex
	allowed bool // the node has said that the key may publish
	refused map[packetID]*client.Error
}

type packetID struct {
	repo     string
	sequence uint64
}

// newNextGuard returns nil if the worker publishes no next packets. It stops the worker if its key lacks the permission.
func (o *options) newNextGuard(ctx context.Context, cmd *command.Invocation, stopWorker context.CancelCauseFunc) *nextGuard {
	if o.thenKind == "" {
		return nil
	}
	g := &nextGuard{group: o.group, stopWorker: stopWorker, turn: semaphore.NewWeighted(1), refused: map[packetID]*client.Error{}}
	if command.CredentialsOf(ctx).Key != nil {
		g.node = cmd.Node
		g.stopIfUnfit(g.ask(ctx, ""))
	}
	return g
}

// wrap returns a handler that calls h unless the packet's next packet is known to be refused. ctx carries the worker's credentials.
func (g *nextGuard) wrap(ctx context.Context, h client.Handler) client.Handler {
	if g == nil {
		return h
	}
	return func(lease context.Context, d *client.Delivery) error {
		refusal := g.foresee(ctx, d)
		if refusal == nil {
			return h(lease, d)
		}
		if d.SetCost(0); g.stopIfUnfit(refusal) {
			return &interruptedError{refusal}
		}
		return client.Dead(fmt.Errorf("the node refuses the packet of --then-kind: %w; give the worker a key or a limit that allows it, then redrive", refusal))
	}
}

// foresee returns the refusal that the next packet of d would get, or nil if none is known.
func (g *nextGuard) foresee(ctx context.Context, d *client.Delivery) *client.Error {
	g.mu.Lock()
	refusal, allowed := g.refused[packetID{d.RepoID, d.Sequence}], g.allowed
	g.mu.Unlock()
	if refusal != nil || g.node == nil || allowed && d.Attempt <= 1 { // an earlier attempt may have been refused at another worker
		return refusal
	}
	return g.ask(ctx, d.BaseRepoID())
}

// ask returns the node's refusal if the key may not publish a next packet to the repository. It sends a settlement that cannot take
// effect, because it names no lease. The node checks the key first. If the node does not answer, the work goes ahead.
func (g *nextGuard) ask(ctx context.Context, repo string) *client.Error {
	ctx, cancel := context.WithTimeout(ctx, command.ProbeTimeout)
	defer cancel()
	if g.turn.Acquire(ctx, 1) != nil {
		return nil
	}
	defer g.turn.Release(1)
	defer g.node.Close() // an idle connection would count against the connection limit
	trial := &waystationv1.Settlement{RepoId: repo, Outcome: waystationv1.Outcome_DONE, Next: []*waystationv1.CodePacket{{}}}
	r, _ := g.node.Settle(ctx, &waystationv1.SettleRequest{Group: g.group, Settlements: []*waystationv1.Settlement{trial}})
	if len(r.GetResults()) == 0 {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	e := r.GetResults()[0].GetError()
	if g.allowed = e.GetCode() != client.CodePermissionDenied; !g.allowed {
		return &client.Error{Code: e.GetCode(), Field: e.GetField(), Message: e.GetMessage()}
	}
	return nil
}

// stopIfUnfit stops the worker if the refusal applies to every packet, and reports whether it did. The refusal may be nil.
func (g *nextGuard) stopIfUnfit(refusal *client.Error) bool {
	unfit := refusal != nil && refusal.Code == client.CodePermissionDenied && refusal.Field == "next"
	if unfit {
		g.stopWorker(fmt.Errorf("%w: %s. Create one with `waystation key create NAME --allow work,publish --groups %s`",
			errCannotPublish, refusal.Message, command.ShellWord(g.group)))
	}
	return unfit
}

// onWorked is the client's OnWorked hook. It records that the node has refused a next packet, which the client reports as a retry.
func (g *nextGuard) onWorked(e client.WorkEvent) {
	refusal, ok := errors.AsType[*client.Error](e.Err)
	if g == nil || !ok || e.Outcome != client.WorkRetry || refusal.Code != client.CodePermissionDenied && refusal.Code != client.CodeInvalidArgument || g.stopIfUnfit(refusal) {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if refusal.Code == client.CodePermissionDenied {
		g.allowed = false
	}
	if len(g.refused) >= maxGuarded {
		clear(g.refused)
	}
	g.refused[packetID{e.Delivery.RepoID, e.Delivery.Sequence}] = refusal
}
