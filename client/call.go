package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// ResultState is the state of a packet in a consumer group.
type ResultState string

// The values of [ResultState].
const (
	// ResultPending means that the packet is not settled yet.
	ResultPending ResultState = "pending"
	// ResultDone means that a worker of the group has finished the packet.
	ResultDone ResultState = "done"
	// ResultDead means that the packet is a dead letter.
	ResultDead ResultState = "dead"
	// ResultCancelled means that the packet was cancelled or erased before the group had settled it.
	ResultCancelled ResultState = "cancelled"
	// ResultSuperseded means that the packet was skipped, because a later packet has replaced it (GroupSettings.NewestBy).
	ResultSuperseded ResultState = "superseded"
)

// PacketResult is the state of a packet in a consumer group, and the worker's result if there is
// one.
type PacketResult struct {
	RepoID string
	// Sequence is the packet's number. After a redrive it is the newest number.
	Sequence uint64
	// PacketID is the packet's id. Only [Client.Call] and [Client.FollowCall] set it.
	PacketID string
	Group    string
	State    ResultState
	// Value is what the worker passed to [Delivery.SetResult]. It is valid if Kept is true, and may
	// be empty.
	Value []byte
	// ContentDiffers reports that the packet given to Call has FirstWins and was not stored, because its id had
	// already been used for different content or another kind. The result belongs to that earlier packet.
	ContentDiffers bool
	// Kept reports whether the cluster has a result. It is false if the worker set none, or if the
	// result has expired.
	Kept bool
	// ExpiresAt is when the result expires, by the cluster's clock.
	ExpiresAt time.Time
	// Reason, Attempts and LastError say why the group gave up on a dead letter. If State is [ResultCancelled]
	// and the packet was removed from this group only, then Reason is "purged", "skipped", "discarded" or "expired".
	Reason    string
	Attempts  uint32
	LastError string
	// If State is [ResultSuperseded], SupersededBy is the sequence of the packet that has replaced this packet.
	SupersededBy uint64
}

// answer is a PacketResult, and the cluster and namespace to which its sequence belongs.
type answer struct {
	*PacketResult
	numbering string
}

// isAboutAnother reports whether x has come from another cluster or namespace than the first answer, as after a takeover or a restore.
func (x answer) isAboutAnother(first answer) bool {
	return x.numbering != first.numbering && x.numbering != "" && first.numbering != ""
}

// Err returns a [*DeadError], [*CancelledError] or [*SupersededError] if the packet is dead, cancelled or
// superseded. It returns nil if the packet is done or pending.
func (x *PacketResult) Err() error {
	switch x.State {
	case ResultDead:
		return &DeadError{*x}
	case ResultCancelled:
		return &CancelledError{*x}
	case ResultSuperseded:
		return &SupersededError{*x}
	}
	return nil
}

// SupersededError is the error of [Client.Call] when a later packet has replaced the packet. The packet is finished,
// but has no result. To read the later packet's result, pass SupersededBy to [Client.Result] or [Client.Follow].
type SupersededError struct{ PacketResult }

// Error returns a message that names the packet and the later packet that has replaced it.
func (e *SupersededError) Error() string {
	return fmt.Sprintf("packet %d of %s was superseded by packet %d", e.Sequence, e.RepoID, e.SupersededBy)
}

// DeadError is the error of [Client.Call] when the packet becomes a dead letter.
type DeadError struct{ PacketResult }

// Error names the packet and explains why it is a dead letter.
func (e *DeadError) Error() string {
	text := fmt.Sprintf("packet %d of %s is a dead letter of %s: %s", e.Sequence, e.RepoID, e.Group, e.Reason)
	if e.LastError != "" {
		text += ": " + e.LastError
	}
	return text
}

// maxWaitPerRequest is how long one request waits at a node. A longer wait takes several requests.
const maxWaitPerRequest = 20 * time.Second

// Call publishes p, waits until a worker of the group has settled it, and returns the worker's
// result. It stops waiting if ctx ends. If a node or a leader fails, the call continues at another
// node. If the packet becomes a dead letter, the error wraps a [*DeadError]. If it is cancelled or
// superseded, the error wraps a [*CancelledError] or a [*SupersededError].
//
// If the cluster behind the address or the namespace is replaced meanwhile, Call sends the packet again with the same id.
//
// Any process may repeat a call with the same PacketID. The packet then does not run again, and
// Call returns the stored result, which is kept for the group's ResultTTL. If p has neither
// PacketID nor IDByContent, Call uses a random id.
//
// If ctx ends first, the packet may or may not have been published. If it was published, a worker
// still processes it. Repeat the call with the same PacketID, or use [Client.ResultID].
//
// Call first waits until this client's earlier packets of the repository are stored or have failed.
func (c *Client) Call(ctx context.Context, p *Packet, group string) (*PacketResult, error) {
	for id := randomName(); ; {
		first, err := c.startCall(ctx, p, id, group, waitMs)
		x := first
		if err == nil && x.State == ResultPending {
			x, err = c.awaitResult(ctx, p.RepoID, group, first)
		}
		if x.isAboutAnother(first) {
			continue
		}
		if err == nil {
			err = x.Err()
		}
		if err != nil {
			return nil, fmt.Errorf("call %s: %w", p.RepoID, err)
		}
		return x.PacketResult, nil
	}
}

// startCall publishes p and returns its state. The id is for a packet without one. The wait function returns how many milliseconds the node may wait for the result.
func (c *Client) startCall(ctx context.Context, p *Packet, id, group string, wait func(context.Context) uint32) (answer, error) {
	event, p := c.newPublishEvent(ctx, p)
	sent, err := c.prepare(p)
	if err == nil && p.needsLevel() {
		err = c.requireLevel(ctx)
	}
	if err == nil && !p.Unordered {
		err = c.flushRepo(ctx, p.RepoID)
	}
	if err != nil {
		c.reportPublished(event, Receipt{}, err)
		return answer{}, err
	}
	req := &waystationv1.CallRequest{Packet: sent.proto(), Group: group}
	if p.PacketID == "" && !p.IDByContent {
		req.Packet.PacketId = id
	}
	c.startDiscovery()
	var resp *waystationv1.CallResponse
	err = c.invokeUntil(ctx, func(ctx context.Context, s waystationv1.WaystationClient) (err error) {
		req.WaitMs = wait(ctx)
		resp, err = s.Call(ctx, req)
		return err
	}, func() bool { return true })
	if err != nil {
		c.reportPublished(event, Receipt{}, markOutcomeUnknown(err))
		return answer{}, err
	}
	r, x := resp.GetReceipt(), resultFrom(resp.GetResult())
	c.reportPublished(event, Receipt{Sequence: r.GetSequence(), Duplicate: r.GetDuplicate()}, nil)
	x.PacketID, x.ContentDiffers = r.GetPacketId(), r.GetContentDiffers()
	return answer{x, resp.GetResult().GetNumbering()}, nil
}

// awaitResult waits until a published packet is no longer pending, or an answer is about another packet.
func (c *Client) awaitResult(ctx context.Context, repo, group string, first answer) (answer, error) {
	x, repo := first, first.storedRepo(repo)
	err := c.invokeUntil(ctx, func(ctx context.Context, s waystationv1.WaystationClient) error {
		resp, err := s.GetResult(ctx, &waystationv1.GetResultRequest{
			RepoId: repo, Group: group, Sequence: x.Sequence, WaitMs: waitMs(ctx), Empty: true,
		})
		if err == nil {
			x = answer{resultFrom(resp.GetResult()).withReceiptOf(first.PacketResult), resp.GetResult().GetNumbering()}
		}
		return err
	}, func() bool { return x.State != ResultPending || x.isAboutAnother(first) })
	return x, err
}

// storedRepo returns the repository name to use in later requests about the packet. It differs from repo for an unordered packet.
func (x *PacketResult) storedRepo(repo string) string {
	if wire.IsUnorderedRepo(x.RepoID) {
		return x.RepoID
	}
	return repo
}

// withReceiptOf copies PacketID and ContentDiffers from a call's first answer, as later answers
// lack them. It returns x.
func (x *PacketResult) withReceiptOf(first *PacketResult) *PacketResult {
	x.PacketID, x.ContentDiffers = first.PacketID, first.ContentDiffers
	return x
}

// markOutcomeUnknown adds CodeUnknown to the error of a Call, unless the cluster definitely refused
// the packet.
func markOutcomeUnknown(err error) error {
	if code := ErrorCode(err); code == CodeInvalidArgument || code == CodeNotFound || isFatal(err) {
		return err
	}
	return errors.Join(&Error{Code: CodeUnknown, Message: "no answer, the packet may have been accepted"}, err)
}

// Result returns the state in group of the packet with the given sequence, and the result that a
// worker set. It does not wait. A pending or dead packet is reported in PacketResult.State and is
// not an error. The error has the code [CodeNotFound] if there is no such packet, if the group never
// got it, or if its outcome is unknown.
func (c *Client) Result(ctx context.Context, repo string, sequence uint64, group string) (*PacketResult, error) {
	return c.result(ctx, &waystationv1.GetResultRequest{RepoId: repo, Sequence: sequence, Group: group})
}

// ResultID is like [Client.Result], but finds the packet by its id.
func (c *Client) ResultID(ctx context.Context, repo, packetID, group string) (*PacketResult, error) {
	return c.result(ctx, &waystationv1.GetResultRequest{RepoId: repo, PacketId: packetID, Group: group})
}

// ResultOf is like [Client.Result] for user input: packet is tried first as a packet id and then as
// a sequence. A sequence is refused with [CodeInvalidArgument] if its packet was published with a
// number as its id, because the input is then ambiguous.
func (c *Client) ResultOf(ctx context.Context, repo, packet, group string) (*PacketResult, error) {
	return c.result(ctx, &waystationv1.GetResultRequest{RepoId: repo, PacketId: packet, OrSequence: true, Group: group})
}

func (c *Client) result(ctx context.Context, req *waystationv1.GetResultRequest) (*PacketResult, error) {
	resp, err := unary(ctx, c, waystationv1.WaystationClient.GetResult, req)
	if err != nil {
		return nil, fmt.Errorf("result of a packet in %s: %w", req.GetRepoId(), err)
	}
	return resultFrom(resp.GetResult()), nil
}

// waitMs returns how long a node may wait for a result, given ctx's deadline.
func waitMs(ctx context.Context) uint32 {
	wait := maxWaitPerRequest
	if at, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(at)*9/10) // leave time for the answer to arrive
	}
	return uint32(max(wait.Milliseconds(), 1))
}

func resultFrom(x *waystationv1.PacketResult) *PacketResult {
	return &PacketResult{
		RepoID: x.GetRepoId(), Sequence: x.GetSequence(), Group: x.GetGroup(), State: ResultState(x.GetState()),
		Value: x.GetResult(), Kept: x != nil && x.Result != nil, Reason: x.GetReason(), Attempts: x.GetAttempts(), LastError: x.GetLastError(),
		ExpiresAt: timeFrom(x.GetExpiresAt()), SupersededBy: x.GetSupersededBy(),
	}
}
