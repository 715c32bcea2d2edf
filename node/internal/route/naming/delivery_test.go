package naming

import (
	"context"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
)

// spyDelivery notes the arguments of the last call.
type spyDelivery struct {
	api.Delivery
	api.RoutedRelay
	got []any
}

func (s *spyDelivery) note(args ...any) error {
	s.got = args
	return nil
}

// CallLeaderOf reports only the composed Unicode spelling as local, because any other spelling may hash to another partition.
func (s *spyDelivery) CallLeaderOf(_ context.Context, repo, _ string, _ proto.Message, _ any) (bool, error) {
	return repo == composed, nil
}

func (s *spyDelivery) Parked(repo string) bool { return s.note(repo) == nil }

func (s *spyDelivery) Unpark(_ context.Context, repo string) (bool, error) { return true, s.note(repo) }

func (s *spyDelivery) Inspect(_ context.Context, repo string, p query.PacketName, _ query.LookupOptions) (*query.PacketInfo, error) {
	return &query.PacketInfo{}, s.note(repo, p.ID)
}

func (s *spyDelivery) ReadPackets(_ context.Context, repo string, from repository.Seq, limit uint32) ([]query.StoredPacket, repository.Seq, error) {
	return nil, 0, s.note(repo, int(from), int(limit))
}

func (s *spyDelivery) RepositoryIn(_ context.Context, repo, _ string) (*waystationv1.GetRepositoryResponse, error) {
	return &waystationv1.GetRepositoryResponse{}, s.note(repo)
}

func (s *spyDelivery) DeadLetters(_ context.Context, q query.DeadLetterQuery) ([]*waystationv1.DeadLetter, string, error) {
	return nil, "", s.note(q.Repo, q.Group)
}

func (s *spyDelivery) RedriveOrDiscard(_ context.Context, o query.DeadLetterCommand) (query.DeadLetterProgress, error) {
	return query.DeadLetterProgress{}, s.note(o.Repo, o.Group)
}

func (s *spyDelivery) LogTimeMs() int64 { return 1 }

func (s *spyDelivery) Result(_ context.Context, q query.ResultQuery) (*waystationv1.PacketResult, error) {
	return &waystationv1.PacketResult{}, s.note(q.Repo, q.Group)
}

// Renew answers only the second lease, so that an outcome's position in the list differs from its
// Index.
func (s *spyDelivery) Renew(_ context.Context, _ string, list []delivery.LeaseRef) ([]delivery.RenewReply, error) {
	return []delivery.RenewReply{{Index: 1, Repo: list[1].Repo}}, s.note(list[0].Repo, list[1].Repo)
}

func (s *spyDelivery) Open(context.Context, delivery.SessionConfig) (api.Session, error) {
	return spySession{spy: s}, nil
}

type spySession struct {
	api.Session
	spy *spyDelivery
}

func (s spySession) Return(list []delivery.LeaseRef) { s.spy.note(list[0].Repo, list[1].Repo) }

func (s spySession) Renew(list []delivery.LeaseRef, done func([]delivery.RenewReply)) {
	out, _ := s.spy.Renew(context.Background(), "", list)
	done(out)
}

func (s spySession) Settle(list []delivery.Settlement, done func([]delivery.SettleReply)) {
	s.spy.note(list[0].Repo, list[1].Repo)
	done([]delivery.SettleReply{{Index: 1, Repo: list[1].Repo}})
}

func TestEveryCallResolvesItsName(t *testing.T) {
	inner, names, ctx := &spyDelivery{}, New((&fakePartitions{}).lookup, 512), t.Context()
	d, r := names.Delivery(inner), names.Relay(inner)
	calls := api.NewCalls(r, d, nil, api.NewHealth(nil), wire.DefaultLimits())
	succeeds := func(results ...any) bool { return results[len(results)-1] == nil }
	for repo, valid := range map[string]bool{decomposed: true, "bad\n": false} {
		check := func(ok bool, args ...any) {
			t.Helper()
			if ok != valid || valid && !slices.Equal(inner.got, append([]any{composed}, args...)) || !valid && inner.got != nil {
				t.Errorf("%q: success %v, passed on %q", repo, ok, inner.got)
			}
			inner.got = nil
		}
		check(succeeds(calls.UnparkRepository(ctx, &waystationv1.UnparkRepositoryRequest{RepoId: repo})))
		check(succeeds(calls.ReadStored(ctx, &waystationv1.LookupPacketRequest{RepoId: repo, PacketId: "id"}, 1)), "id")
		check(succeeds(calls.ReadStored(ctx, &waystationv1.ReadPacketsRequest{RepoId: repo, From: 1, Limit: 2}, 1)), 1, 2)
		about, err := calls.GetRepository(ctx, &waystationv1.GetRepositoryRequest{RepoId: repo})
		check(err == nil && about.GetParked() && about.GetRepoId() == repo)
		check(succeeds(calls.ListDeadLetters(ctx, &waystationv1.ListDeadLettersRequest{RepoId: repo, Group: "g"})), "g")
		check(succeeds(calls.RedriveDeadLetters(ctx, &waystationv1.RedriveDeadLettersRequest{RepoId: repo, Group: "g"})), "g")
		result, err := calls.GetResult(ctx, &waystationv1.GetResultRequest{RepoId: repo, Group: "g"})
		check(err == nil && result.GetResult().GetRepoId() == repo, "g")
	}
}

func TestLeasesAreRenamedAndAnsweredAsSent(t *testing.T) {
	inner := &spyDelivery{}
	d := New((&fakePartitions{}).lookup, 512).Delivery(inner)
	s, _ := d.Open(t.Context(), delivery.SessionConfig{})
	for _, repo := range []string{decomposed, composed} {
		answers := 0
		check := func(answered string) {
			t.Helper()
			if answered != repo || !slices.Equal(inner.got, []any{composed + "2", composed}) {
				t.Errorf("%+q: passed on %+q, answered as %+q", repo, inner.got, answered)
			}
			inner.got = nil
			answers++
		}
		leases := []delivery.LeaseRef{{Repo: repo + "2"}, {Repo: repo}}
		out, _ := d.Renew(t.Context(), "g", leases)
		check(out[0].Repo)
		s.Renew(leases, func(out []delivery.RenewReply) { check(out[0].Repo) })
		s.Settle([]delivery.Settlement{{Repo: repo + "2"}, {Repo: repo}}, func(out []delivery.SettleReply) { check(out[0].Repo) })
		s.Return(leases)
		check(leases[1].Repo)
		if answers != 4 {
			t.Errorf("%d answers to 4 calls", answers)
		}
	}
}
