package route

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/node/internal/api"
)

// Relay is the local relay.
type Relay interface {
	api.Relay
	// Spelling reports what the local replica knows about a name that is not allowed for new
	// repositories.
	Spelling(repo string) (repository.Spelling, error)
}

// Spelling reports whether an existing repository of the default namespace has a name that is not
// allowed for new repositories. The local replica usually knows. Otherwise the partition's leader is asked.
func (r *Router) Spelling(ctx context.Context, repo string) (repository.Spelling, error) {
	spelling, err := r.relay.Spelling(repo)
	if err == nil && spelling != repository.SpellingOpen {
		return spelling, nil
	}
	leader, leaderErr := r.leaderOf(r.table.Load().partitionOf(namespace.Default, []byte(repo)))
	switch {
	case leaderErr != nil:
		return repository.SpellingOpen, leaderErr
	case leader.addr == "":
		return spelling, err
	}
	return r.spellingAt(ctx, leader, repo)
}

func (r *Router) spellingAt(ctx context.Context, leader leaderAddr, repo string) (repository.Spelling, error) {
	conn, err := r.conns.Conn(leader.node, leader.addr)
	if err != nil {
		return repository.SpellingOpen, refusedUnsent
	}
	callCtx, cancel := context.WithTimeout(ctx, r.cfg.CallTimeout)
	defer cancel()
	resp, err := peerv1.NewPeerClient(conn).Spelling(callCtx, &peerv1.SpellingRequest{RepoId: repo}, r.callOption)
	switch {
	case err != nil:
		return repository.SpellingOpen, callError(ctx, err)
	case resp.GetTaken():
		return repository.SpellingTaken, nil
	case resp.GetClosed():
		return repository.SpellingClosed, nil
	}
	return repository.SpellingOpen, nil
}

// Spelling implements peerv1.PeerServer.
func (v *Service) Spelling(_ context.Context, q *peerv1.SpellingRequest) (*peerv1.SpellingResponse, error) {
	spelling, err := v.r.relay.Spelling(q.GetRepoId())
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}
	return &peerv1.SpellingResponse{Taken: spelling == repository.SpellingTaken, Closed: spelling == repository.SpellingClosed}, nil
}
