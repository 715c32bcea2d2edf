package api

import (
	"context"
	"sync"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// PublishOutcome is the answer to one packet: a receipt or an error.
type PublishOutcome struct {
	Receipt *waystationv1.Receipt
	Err     *refuse.Refusal
}

// outcomeCollector collects the answers to the packets of one call.
type outcomeCollector struct {
	mu       sync.Mutex
	outcomes []PublishOutcome
	missing  int
	done     chan struct{} // closed with the last answer
}

// Results implements actors.Sink.
func (w *outcomeCollector) Results(rs []actors.PublishResult) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range rs {
		w.outcomes[rs[i].Index] = publishOutcomeOf(&rs[i])
	}
	if w.missing -= len(rs); w.missing == 0 {
		close(w.done)
	}
}

func publishOutcomeOf(r *actors.PublishResult) PublishOutcome {
	if r.Refusal != nil {
		e := r.Refusal
		if e.Code == refuse.CodeInvalidArgument && e.Field == "content" { // above its namespace's limit
			e = TooLarge(e.Field, e.Message)
		}
		return PublishOutcome{Err: e}
	}
	return PublishOutcome{Receipt: &waystationv1.Receipt{
		RepoId: string(r.Repo), PacketId: string(r.ID), Sequence: uint64(r.Seq),
		Duplicate: r.Duplicate, ContentDiffers: r.ContentDiffers,
		DeadGroup: r.DeadGroup, DeadSequence: uint64(r.DeadSeq), Withdrawn: r.Withdrawn,
	}}
}

// PublishPackets publishes packets and waits for all their answers. If ctx ends first, the unanswered packets have an unknown outcome. The
// packets point into a buffer of the given size. The function release is called once, when that buffer is no longer needed.
func (c *Calls) PublishPackets(ctx context.Context, packets []wire.Packet, size int, release func()) ([]PublishOutcome, error) {
	if err := c.checkNotDraining(); err != nil {
		release()
		return nil, err
	}
	return c.publishPackets(ctx, packets, size, release)
}

// publishPackets is like PublishPackets, but also serves while the node drains.
func (c *Calls) publishPackets(ctx context.Context, packets []wire.Packet, size int, release func()) ([]PublishOutcome, error) {
	w := &outcomeCollector{outcomes: make([]PublishOutcome, len(packets)), missing: len(packets), done: make(chan struct{})}
	if err := c.offerRequest(ctx, &actors.Frame{Namespace: namespace.FromContext(ctx).ID, Packets: packets, Bytes: size, Release: release}, w); err != nil {
		return nil, err
	}
	if cadence.Receive(ctx, w.done) {
		return w.outcomes, nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	outcomes := append([]PublishOutcome(nil), w.outcomes...)
	for i := range outcomes {
		if outcomes[i].Receipt == nil && outcomes[i].Err == nil {
			outcomes[i].Err = ErrorOf(ctx.Err())
		}
	}
	return outcomes, nil
}
