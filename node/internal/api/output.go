package api

import (
	"context"

	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/repository"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
)

// WriteOutput appends to the live output of a leased packet. It still works while the node drains.
func (c *Calls) WriteOutput(ctx context.Context, q *waystationv1.WriteOutputRequest) (*waystationv1.WriteOutputResponse, error) {
	if err := c.checkWorker(ctx, q.GetGroup()); err != nil {
		return nil, err
	}
	repo, err := c.resolve(ctx, q.GetRepoId())
	if err != nil {
		return nil, err
	}
	return c.delivery.WriteOutput(ctx, query.OutputWrite{
		Group: q.GetGroup(), Repo: repo, Seq: repository.Seq(q.GetSequence()), Token: repository.Token(q.GetLeaseToken()),
		Offset: q.GetOffset(), Data: q.GetData(),
	})
}

// SaveCheckpoint stores the progress of a leased packet. It still works while the node drains.
func (c *Calls) SaveCheckpoint(ctx context.Context, q *waystationv1.SaveCheckpointRequest) (*waystationv1.SaveCheckpointResponse, error) {
	if err := c.checkWorker(ctx, q.GetGroup()); err != nil {
		return nil, err
	}
	repo, err := c.resolve(ctx, q.GetRepoId())
	if err != nil {
		return nil, err
	}
	return &waystationv1.SaveCheckpointResponse{}, c.delivery.SaveCheckpoint(ctx, query.OutputWrite{
		Group: q.GetGroup(), Repo: repo, Seq: repository.Seq(q.GetSequence()), Token: repository.Token(q.GetLeaseToken()), Data: q.GetData(),
	})
}

// ReadOutput returns a packet's unread live output, or waits for more. It stops waiting when the node starts to drain.
func (c *Calls) ReadOutput(ctx context.Context, q *waystationv1.ReadOutputRequest) (*waystationv1.ReadOutputResponse, error) {
	if err := c.useLongName(ctx, q); err != nil { // an HTTP request does not pass Invoke
		return nil, err
	}
	if err := access.FromContext(ctx).CheckRead(q.GetRepoId()); err != nil {
		return nil, err
	}
	if err := c.checkNotDraining(); err != nil { // without this check, a reader that always finds new output would never notice the drain
		return nil, err
	}
	if err := access.FromContext(ctx).CheckWait(q.GetWaitMs() > 0); err != nil {
		return nil, err
	}
	return findPacket(ctx, c, q, func(spelling string, name query.PacketName) (*waystationv1.ReadOutputResponse, error) {
		x, err := awaitIn(ctx, c, spelling, func(ctx context.Context, repo string) (*waystationv1.ReadOutputResponse, error) {
			return c.delivery.ReadOutput(ctx, query.OutputQuery{
				ResultQuery: query.ResultQuery{Repo: repo, Group: q.GetGroup(), Seq: name.Seq, ID: name.ID, OrSequence: name.OrSequence, WaitMs: q.GetWaitMs()},
				Run:         repository.Token(q.GetRun()), Offset: q.GetOffset(),
			})
		})
		if err != nil {
			return nil, err
		}
		if x.RepoId = spelling; x.Outcome != nil {
			x.Outcome = c.namedResult(ctx, x.Outcome, spelling, q.GetGroup())
		}
		return x, nil
	})
}
