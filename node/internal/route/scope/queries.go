package scope

import (
	"context"
	"time"

	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/shell"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Inspect implements api.LocalReads.
func (d Delivery) Inspect(ctx context.Context, repo string, name query.PacketName, o query.LookupOptions) (info *query.PacketInfo, err error) {
	if err = qualifyOptionalGroup(ctx, &repo, &o.Group); err != nil {
		return nil, err
	}
	if info, err = d.queries.Inspect(ctx, repo, name, o); err != nil {
		return nil, err
	}
	toPlain(info.Groups, func(x **waystationv1.PacketState) *string { return &(*x).Group })
	return info, nil
}

// Lane implements api.LocalReads.
func (d Delivery) Lane(ctx context.Context, q query.LaneQuery) (*waystationv1.ReadLaneResponse, error) {
	if err := qualifyOptionalGroup(ctx, &q.Repo, &q.Group); err != nil {
		return nil, err
	}
	return d.queries.Lane(ctx, q)
}

// SearchText implements api.LocalReads.
func (d Delivery) SearchText(ctx context.Context, q query.TextQuery) (_ *waystationv1.SearchPacketsResponse, err error) {
	if q.Repo, err = Repository(ctx, q.Repo); err != nil {
		return nil, err
	}
	return d.queries.SearchText(ctx, q)
}

// ReadPackets implements api.LocalReads.
func (d Delivery) ReadPackets(ctx context.Context, repo string, from repository.Seq, limit uint32) (_ []query.StoredPacket, _ repository.Seq, err error) {
	if repo, err = Repository(ctx, repo); err != nil {
		return nil, 0, err
	}
	return d.queries.ReadPackets(ctx, repo, from, limit)
}

// AwaitPacket implements api.LocalReads.
func (d Delivery) AwaitPacket(ctx context.Context, repo string, seq repository.Seq, wait time.Duration) (err error) {
	if repo, err = Repository(ctx, repo); err != nil {
		return err
	}
	return d.queries.AwaitPacket(ctx, repo, seq, wait)
}

// RepositoryIn describes a repository and its groups. Outside the default namespace, it adds --namespace to each suggested command.
func (d Delivery) RepositoryIn(ctx context.Context, repo, group string) (info *waystationv1.GetRepositoryResponse, err error) {
	if err = qualifyOptionalGroup(ctx, &repo, &group); err != nil {
		return nil, err
	}
	if info, err = d.queries.RepositoryIn(ctx, repo, group); err != nil {
		return nil, err
	}
	ns := namespace.FromContext(ctx)
	for _, g := range info.GetGroups() {
		if g.Group = namespace.Plain(g.Group); g.GetStatus() != nil {
			g.Status.Remedy = shell.InNamespace(g.Status.Remedy, namespace.Flag(ns.Name))
		}
	}
	return info, nil
}

// UnorderedID implements api.LocalReads.
func (d Delivery) UnorderedID(ctx context.Context, repo string) (_ string, err error) {
	if repo, err = Repository(ctx, repo); err != nil {
		return "", err
	}
	return d.queries.UnorderedID(ctx, repo)
}

// DeadLetters implements api.Queries. A cursor is a position within the query's group, so it cannot
// reach another namespace.
func (d Delivery) DeadLetters(ctx context.Context, q query.DeadLetterQuery) (dead []*waystationv1.DeadLetter, next string, err error) {
	if err := qualifyDeadQuery(ctx, &q); err != nil {
		return nil, "", err
	}
	dead, next, err = d.queries.DeadLetters(ctx, q)
	return toPlain(dead, func(x **waystationv1.DeadLetter) *string { return &(*x).RepoId }), next, err
}

// CountDead implements api.Queries.
func (d Delivery) CountDead(ctx context.Context, q query.DeadLetterQuery) (*waystationv1.CountDeadLettersResponse, error) {
	if err := qualifyDeadQuery(ctx, &q); err != nil {
		return nil, err
	}
	return d.queries.CountDead(ctx, q)
}

// RedriveOrDiscard implements api.Queries.
func (d Delivery) RedriveOrDiscard(ctx context.Context, o query.DeadLetterCommand) (query.DeadLetterProgress, error) {
	if err := qualifyDeadQuery(ctx, &o.DeadLetterQuery); err != nil {
		return query.DeadLetterProgress{}, err
	}
	return d.queries.RedriveOrDiscard(ctx, o)
}

func qualifyDeadQuery(ctx context.Context, q *query.DeadLetterQuery) (err error) {
	if q.Repo != "" { // empty selects all repositories
		if q.Repo, err = Repository(ctx, q.Repo); err != nil {
			return err
		}
	}
	q.Group, err = Group(ctx, q.Group)
	return err
}

// Result implements api.Queries.
func (d Delivery) Result(ctx context.Context, q query.ResultQuery) (*waystationv1.PacketResult, error) {
	if err := qualifyLane(ctx, &q.Repo, &q.Group); err != nil {
		return nil, err
	}
	return d.queries.Result(ctx, q)
}

// ReadOutput implements api.Queries.
func (d Delivery) ReadOutput(ctx context.Context, q query.OutputQuery) (*waystationv1.ReadOutputResponse, error) {
	if err := qualifyLane(ctx, &q.Repo, &q.Group); err != nil {
		return nil, err
	}
	return d.queries.ReadOutput(ctx, q)
}

// WriteOutput implements api.Queries.
func (d Delivery) WriteOutput(ctx context.Context, w query.OutputWrite) (*waystationv1.WriteOutputResponse, error) {
	if err := qualifyLane(ctx, &w.Repo, &w.Group); err != nil {
		return nil, err
	}
	return d.queries.WriteOutput(ctx, w)
}

// qualifyLane adds the prefix of the request's namespace to the names of a repository and a group.
func qualifyLane(ctx context.Context, repo, group *string) (err error) {
	if *repo, err = Repository(ctx, *repo); err == nil {
		*group, err = Group(ctx, *group)
	}
	return err
}

// qualifyOptionalGroup adds the prefix of the request's namespace to both names, but leaves an empty group name empty.
func qualifyOptionalGroup(ctx context.Context, repo, group *string) (err error) {
	if *group != "" {
		return qualifyLane(ctx, repo, group)
	}
	*repo, err = Repository(ctx, *repo)
	return err
}

// LogTimeMs implements api.Queries.
func (d Delivery) LogTimeMs() int64 { return d.queries.LogTimeMs() }

// SaveCheckpoint implements api.Queries.
func (d Delivery) SaveCheckpoint(ctx context.Context, w query.OutputWrite) error {
	if err := qualifyLane(ctx, &w.Repo, &w.Group); err != nil {
		return err
	}
	return d.queries.SaveCheckpoint(ctx, w)
}
