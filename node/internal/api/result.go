package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
)

const (
	defaultCallWaitMs = 30_000
	maxCallWaitMs     = 60_000
	// maxGroupWait is how long a call waits for a missing group, which its first worker may be
	// about to create.
	maxGroupWait      = 5 * time.Second
	groupPollInterval = 50 * time.Millisecond
	// maxCancelWait is the timeout for cancelling a packet after its caller has disconnected.
	maxCancelWait = 10 * time.Second
	// minResendDelay is the shortest delay before a packet is sent again.
	minResendDelay = 10 * time.Millisecond
)

// GetResult returns a packet's state in a group, and the worker's result if it is still stored.
func (c *Calls) GetResult(ctx context.Context, q *waystationv1.GetResultRequest) (*waystationv1.GetResultResponse, error) {
	if err := access.FromContext(ctx).CheckRead(q.GetRepoId()); err != nil {
		return nil, err
	}
	if err := access.FromContext(ctx).CheckWait(q.GetWaitMs() > 0); err != nil {
		return nil, err
	}
	x, err := findPacket(ctx, c, q, func(repo string, name query.PacketName) (*waystationv1.PacketResult, error) {
		return c.awaitResult(ctx, query.ResultQuery{
			Repo: repo, Group: q.GetGroup(), Seq: name.Seq, ID: name.ID, OrSequence: name.OrSequence, WaitMs: q.GetWaitMs(), AllowEmpty: q.GetEmpty(),
		})
	})
	if err != nil {
		return nil, err
	}
	return &waystationv1.GetResultResponse{Result: x}, nil
}

func (c *Calls) awaitResult(ctx context.Context, q query.ResultQuery) (*waystationv1.PacketResult, error) {
	spelling := q.Repo
	x, err := awaitIn(ctx, c, spelling, func(ctx context.Context, repo string) (*waystationv1.PacketResult, error) {
		q.Repo = repo
		return c.delivery.Result(ctx, q)
	})
	if err != nil {
		return nil, err
	}
	return c.namedResult(ctx, x, spelling, q.Group), nil
}

// awaitIn resolves a repository's name, and passes the resolved name to the given function. If the node starts to
// drain, that function is canceled, so that the client continues on another node.
func awaitIn[T any](ctx context.Context, c *Calls, spelling string, wait func(ctx context.Context, repo string) (T, error)) (x T, err error) {
	waitCtx, done := c.untilDrain(ctx)
	defer done()
	repo, err := c.resolve(waitCtx, spelling)
	if err == nil {
		x, err = wait(waitCtx, repo)
	}
	if err != nil && ctx.Err() == nil && waitCtx.Err() != nil {
		err = ErrDraining
	}
	return x, err
}

// namedResult returns a copy of x in which the repository, the group and the numbering are set. It must not change x, because the
// cache shares x. The copy is shallow, because proto.Clone would copy the whole result for each read.
func (c *Calls) namedResult(ctx context.Context, x *waystationv1.PacketResult, repo, group string) *waystationv1.PacketResult {
	out := &waystationv1.PacketResult{}
	x.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		out.ProtoReflect().Set(f, v)
		return true
	})
	out.RepoId, out.Group = repo, group
	if c.ownClusterID != "" {
		out.Numbering = fmt.Sprintf("%s/%d", c.ownClusterID, namespace.FromContext(ctx).ID)
	}
	return out
}

// SetClusterID sets the id that results and exported dead letters carry. It must be called before the first call.
func (c *Calls) SetClusterID(id string) { c.ownClusterID = id }

// untilDrain returns a context that also ends when the node starts to drain. done must be called.
func (c *Calls) untilDrain(ctx context.Context) (waitCtx context.Context, done func()) {
	waitCtx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(c.health.accepting, func() { cancel(ErrDraining) })
	return waitCtx, func() { stop(); cancel(nil) }
}

// Call publishes one packet, and waits for the result from a worker of a group.
func (c *Calls) Call(ctx context.Context, q *waystationv1.CallRequest) (*waystationv1.CallResponse, error) {
	if q.GetPacket() == nil {
		return nil, refuse.Invalid("packet", "is missing")
	}
	if err := access.FromContext(ctx).CheckRead(q.GetPacket().GetRepoId()); err != nil {
		return nil, err
	}
	if q.GetPacket().GetPacketId() == "" && q.GetPacket().GetPosition() == nil && !q.GetPacket().GetIdByContent() {
		q.Packet.PacketId = rand.Text() // a resend needs an id or a position
	}
	frame, err := proto.Marshal(&waystationv1.PublishRequest{Packet: q.GetPacket()})
	if err != nil {
		return nil, refuse.Invalid("packet", err.Error())
	}
	release, err := c.responses.reserve(int64(len(frame))) // the call may wait seconds for its group
	if err != nil {
		return nil, err
	}
	return c.CallFrame(ctx, frame, q, release)
}

// CallFrame publishes the only packet in a frame, and waits for its result. It uses the options in q, but ignores q's
// packet. It calls release once the frame is no longer needed.
func (c *Calls) CallFrame(ctx context.Context, frame []byte, q *waystationv1.CallRequest, release func()) (*waystationv1.CallResponse, error) {
	release = sync.OnceFunc(release)
	defer release()
	group, waitMs := q.GetGroup(), q.GetWaitMs()
	if waitMs > maxCallWaitMs {
		return nil, refuse.Invalid("wait_ms", "must be at most 60,000")
	}
	if err := access.FromContext(ctx).CheckWait(true); err != nil {
		return nil, err
	}
	waitMs = cmp.Or(waitMs, defaultCallWaitMs)
	start, wait := time.Now(), time.Duration(waitMs)*time.Millisecond
	if err := c.awaitGroup(ctx, group, frame, min(wait, maxGroupWait)); err != nil {
		return nil, err
	}
	publishCtx, waitCtx := ctx, ctx
	if q.GetCancelOnDisconnect() {
		publishCtx = context.WithoutCancel(ctx) // finish the publish even after a disconnect, because cancelling the packet needs its receipt
		var stop context.CancelFunc
		waitCtx, stop = context.WithCancel(publishCtx) // drop the deadline, so that another node cannot time out before ctx ends
		defer stop()
		defer context.AfterFunc(ctx, stop)()
	}
	receipt, err := c.publishWithRetry(publishCtx, frame, start.Add(wait))
	release() // the wait for the result does not need the frame
	if err != nil {
		return nil, err
	}
	left := max(wait-time.Since(start), time.Millisecond)
	x, err := c.awaitResult(waitCtx, query.ResultQuery{
		Repo: receipt.GetRepoId(), Group: group, Seq: repository.Seq(receipt.GetSequence()), WaitMs: uint32(max(left.Milliseconds(), 1)), AllowEmpty: true,
	})
	if q.GetCancelOnDisconnect() && ctx.Err() != nil && !receipt.GetDuplicate() {
		c.cancelAbandoned(ctx, receipt, group)
	}
	if query.IsUnrecorded(err) && !receipt.GetDuplicate() { // the group takes this new packet, so it has waited
		x, err = c.namedResult(ctx, &waystationv1.PacketResult{Sequence: receipt.GetSequence(), State: query.ResultDone}, receipt.GetRepoId(), group), nil
	}
	if err != nil {
		return nil, err
	}
	return &waystationv1.CallResponse{Receipt: receipt, Result: x}, nil
}

// cancelAbandoned cancels the packet of a call whose client has disconnected. It uses the node's own permissions, because
// the client's key may lack the admin permission.
func (c *Calls) cancelAbandoned(ctx context.Context, r *waystationv1.Receipt, group string) {
	ctx, cancel := context.WithTimeout(access.NewContext(context.WithoutCancel(ctx), nil), maxCancelWait)
	defer cancel()
	if _, err := c.service.CancelPacket(ctx, &waystationv1.CancelPacketRequest{RepoId: r.GetRepoId(), Sequence: r.GetSequence(), Group: group}); err != nil {
		c.log.Warn("the packet of an abandoned call could not be cancelled, and may still run", "repo", r.GetRepoId(), "sequence", r.GetSequence(), "err", err)
	}
}

// awaitGroup waits up to maxWait for a group to exist, and checks that it takes the frame's packet.
// Otherwise a call publishes nothing, because that packet would stay until its retention ends.
func (c *Calls) awaitGroup(ctx context.Context, name string, frame []byte, maxWait time.Duration) error {
	if err := delivery.CheckGroup(name); err != nil {
		return err
	}
	for start := time.Now(); ; {
		find, last := c.knownGroup, time.Since(start) >= maxWait
		if last {
			find = c.groupNamed
		}
		g, err := find(ctx, name)
		if err == nil {
			return c.checkTaken(g.GetSettings(), frame)
		}
		refusal := missingGroup(err)
		if refusal == nil {
			return err
		}
		if last {
			refusal.Message += "; a group is created by `group create`, or by a worker with --kinds or --repos; nothing was published"
			return refusal
		}
		if err := c.pause(ctx, nil, groupPollInterval); err != nil {
			return err
		}
	}
}

// publishWithRetry publishes a packet. After an unknown outcome or UNAVAILABLE, it resends the
// packet under the same id or position, until the deadline.
func (c *Calls) publishWithRetry(ctx context.Context, frame []byte, deadline time.Time) (*waystationv1.Receipt, error) {
	publishCtx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	for {
		x, err := c.publishFrame(publishCtx, frame)
		if err != nil {
			return nil, err
		}
		if x.Err == nil {
			return x.Receipt, nil
		}
		retriable := x.Err.Code == refuse.CodeUnavailable || x.Err.Code == refuse.CodeUnknown
		pause := max(x.Err.RetryAfter, minResendDelay)
		if !retriable || time.Until(deadline) <= pause {
			return nil, x.Err
		}
		if !cadence.Sleep(ctx, pause) {
			return nil, ctx.Err()
		}
	}
}

func (c *Calls) publishFrame(ctx context.Context, frame []byte) (PublishOutcome, error) {
	frameCopy := slices.Clone(frame) // an earlier attempt that timed out may still use its bytes
	packets, err := c.limits.WalkFrame(frameCopy, make([]wire.Packet, 0, 1))
	if err != nil {
		return PublishOutcome{}, err
	}
	if len(packets) != 1 {
		return PublishOutcome{}, refuse.Invalid("packet", "is missing or given more than once: send exactly one")
	}
	outcomes, err := c.PublishPackets(ctx, packets, len(frameCopy), func() {})
	if err != nil {
		return PublishOutcome{}, err
	}
	return outcomes[0], nil
}
