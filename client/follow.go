package client

import (
	"context"
	"fmt"
	"iter"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// OutputEvent is one step of a packet's live output. Exactly one of Start, Data, Truncated and Outcome is set.
type OutputEvent struct {
	// Attempt is the number of the attempt that wrote the output, or 0 if there is no output. If an
	// attempt does not count against the limit, the next attempt has the same number.
	Attempt uint32
	// Start is true when a new attempt's output begins. The caller should then discard the data of earlier attempts.
	Start bool
	// Data holds the next bytes of the attempt's output. It may end in the middle of a character. The caller may keep the slice.
	Data []byte
	// Truncated reports that part of the attempt's output is missing, because the output exceeded 1 MiB or was erased.
	Truncated bool
	// Outcome is set in the last event. If the packet is dead, cancelled or superseded, Outcome
	// says so (see [PacketResult.Err]), and the iteration yields no error.
	Outcome *PacketResult
}

// Follow iterates over the live output (see [Delivery.Output]) that a group's worker writes for the packet
// with the given sequence. It starts with the first byte of the latest attempt, waits for more output, and
// ends with the packet's outcome. Each byte arrives once, even if a node or leader fails. A slow caller
// delays nobody, but may miss the rest of an attempt's output once the next attempt has started.
//
// An error ends the iteration. The error is the cause of ctx, or it has the code [CodeNotFound] if
// the packet is unknown or no longer stored.
func (c *Client) Follow(ctx context.Context, repo string, sequence uint64, group string) iter.Seq2[OutputEvent, error] {
	return func(yield func(OutputEvent, error) bool) {
		c.follow(ctx, &waystationv1.ReadOutputRequest{RepoId: repo, Sequence: sequence, Group: group}, answer{}, yield)
	}
}

// FollowID iterates over the live output of the packet with the given id, and ends with its outcome.
func (c *Client) FollowID(ctx context.Context, repo, packetID, group string) iter.Seq2[OutputEvent, error] {
	return func(yield func(OutputEvent, error) bool) {
		c.follow(ctx, &waystationv1.ReadOutputRequest{RepoId: repo, PacketId: packetID, Group: group}, answer{}, yield)
	}
}

// FollowOf iterates over a packet's live output. The packet argument is tried as a packet id, and
// then as a sequence (see [Client.ResultOf]).
func (c *Client) FollowOf(ctx context.Context, repo, packet, group string) iter.Seq2[OutputEvent, error] {
	return func(yield func(OutputEvent, error) bool) {
		c.follow(ctx, &waystationv1.ReadOutputRequest{RepoId: repo, PacketId: packet, OrSequence: true, Group: group}, answer{}, yield)
	}
}

// FollowCall publishes p, iterates over the live output that the group's worker writes, and ends
// with the outcome. p is published each time a loop over the returned iterator begins.
func (c *Client) FollowCall(ctx context.Context, p *Packet, group string) iter.Seq2[OutputEvent, error] {
	return func(yield func(OutputEvent, error) bool) {
		for id, replaced := randomName(), true; replaced; {
			first, err := c.startCall(ctx, p, id, group, func(context.Context) uint32 { return 1 }) // wait only 1 ms; 0 would select the default of 30 s
			if err != nil {
				yield(OutputEvent{}, fmt.Errorf("call %s: %w", p.RepoID, err))
				return
			}
			req := &waystationv1.ReadOutputRequest{RepoId: first.storedRepo(p.RepoID), Sequence: first.Sequence, Group: group}
			replaced = c.follow(ctx, req, first, func(e OutputEvent, err error) bool {
				if e.Outcome != nil {
					e.Outcome.withReceiptOf(first.PacketResult)
				}
				return yield(e, err)
			})
		}
	}
}

// follow repeats the request until the outcome arrives. The fields Run and Offset of req record how much output the caller has received.
// If the outcome is about another packet than a call's first answer, follow withholds it and returns true.
func (c *Client) follow(ctx context.Context, req *waystationv1.ReadOutputRequest, first answer, yield func(OutputEvent, error) bool) (replaced bool) {
	c.startDiscovery()
	for truncated := false; ; {
		var resp *waystationv1.ReadOutputResponse
		err := c.invokeUntil(ctx, func(ctx context.Context, s waystationv1.WaystationClient) (err error) {
			req.WaitMs = waitMs(ctx)
			resp, err = s.ReadOutput(ctx, req)
			return err
		}, func() bool { return true })
		if err != nil {
			yield(OutputEvent{}, fmt.Errorf("follow a packet in %s: %w", req.GetRepoId(), err))
			return false
		}
		if (answer{numbering: resp.GetOutcome().GetNumbering()}).isAboutAnother(first) {
			return true
		}
		if resp.GetSequence() != 0 { // use the sequence from now on, because the cluster may forget the id of a settled packet
			req.RepoId, req.Sequence, req.PacketId, req.OrSequence = resp.GetRepoId(), resp.GetSequence(), "", false
		}
		var events []OutputEvent
		if resp.GetRun() != 0 {
			if resp.GetRun() != req.GetRun() {
				events, truncated = append(events, OutputEvent{Start: true}), false
			}
			req.Run, req.Offset = resp.GetRun(), resp.GetOffset()
		}
		if len(resp.GetData()) > 0 {
			events = append(events, OutputEvent{Data: resp.GetData()})
		}
		if resp.GetTruncated() && !truncated {
			events, truncated = append(events, OutputEvent{Truncated: true}), true
		}
		if resp.GetOutcome() != nil {
			events = append(events, OutputEvent{Outcome: resultFrom(resp.GetOutcome())})
		}
		for _, e := range events {
			if e.Attempt = resp.GetAttempt(); !yield(e, nil) || e.Outcome != nil {
				return false
			}
		}
	}
}
