package naming

import (
	"context"
	"slices"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/messages/reponame"
	"github.com/waystation/waystation/node/api"
)

// Delivery returns d for any spelling of names.
func (n *Names) Delivery(d api.Delivery) api.Delivery { return &namedDelivery{d, n} }

type namedDelivery struct {
	api.Delivery
	names *Names
}

// Lookup implements api.Reads.
func (x *namedDelivery) Lookup(ctx context.Context, repo string, packet query.PacketName) (*query.PacketInfo, error) {
	name, err := x.names.Resolve(ctx, repo)
	if err != nil {
		return nil, err
	}
	return x.Delivery.Lookup(ctx, name, packet)
}

// ReadPackets implements api.Reads.
func (x *namedDelivery) ReadPackets(ctx context.Context, repo string, from repository.Seq, limit uint32) ([]query.StoredPacket, repository.Seq, error) {
	name, err := x.names.Resolve(ctx, repo)
	if err != nil {
		return nil, 0, err
	}
	return x.Delivery.ReadPackets(ctx, name, from, limit)
}

// Repository implements api.Reads.
func (x *namedDelivery) Repository(ctx context.Context, repo string) (*query.RepositoryInfo, error) {
	name, err := x.names.Resolve(ctx, repo)
	if err != nil {
		return nil, err
	}
	return x.Delivery.Repository(ctx, name)
}

// DeadLetters implements api.Reads. Without a repository it lists those of all.
func (x *namedDelivery) DeadLetters(ctx context.Context, q query.DeadLetterQuery) (dead []query.DeadLetter, next string, err error) {
	if q.Repo, err = x.names.Resolve(ctx, q.Repo); err != nil {
		return nil, "", err
	}
	return x.Delivery.DeadLetters(ctx, q)
}

// EndDead implements api.Reads.
func (x *namedDelivery) EndDead(ctx context.Context, o query.DeadLetterCommand) (done query.DeadLetterProgress, err error) {
	if o.Repo, err = x.names.Resolve(ctx, o.Repo); err != nil {
		return done, err
	}
	return x.Delivery.EndDead(ctx, o)
}

// Result implements api.Reads.
func (x *namedDelivery) Result(ctx context.Context, q query.ResultQuery) (_ *query.PacketResult, err error) {
	if q.Repo, err = x.names.Resolve(ctx, q.Repo); err != nil {
		return nil, err
	}
	return x.Delivery.Result(ctx, q)
}

// Settle implements api.Delivery. The outcomes name repositories as list does.
func (x *namedDelivery) Settle(ctx context.Context, group string, list []delivery.Settlement) ([]delivery.SettleReply, error) {
	named, changed := rename(ctx, x.names, list, settled)
	out, err := x.Delivery.Settle(ctx, group, named)
	if changed {
		nameAsSent(out, list)
	}
	return out, err
}

// Renew implements api.Delivery.
func (x *namedDelivery) Renew(ctx context.Context, group string, list []delivery.LeaseRef) ([]delivery.RenewReply, error) {
	named, changed := rename(ctx, x.names, list, renewed)
	out, err := x.Delivery.Renew(ctx, group, named)
	if changed {
		renewAsSent(out, list)
	}
	return out, err
}

// Open implements api.Delivery.
func (x *namedDelivery) Open(ctx context.Context, cfg delivery.SessionConfig) (api.Session, error) {
	s, err := x.Delivery.Open(ctx, cfg)
	if err != nil {
		return nil, err
	}
	return &session{s, ctx, x.names}, nil
}

// session is a worker's, which may call a repository by another spelling than it was handed.
type session struct {
	api.Session
	ctx   context.Context // the worker's stream
	names *Names
}

// Settle implements api.Session.
func (s *session) Settle(list []delivery.Settlement, done func([]delivery.SettleReply)) {
	named, changed := rename(s.ctx, s.names, list, settled)
	if !changed {
		s.Session.Settle(list, done)
		return
	}
	s.Session.Settle(named, func(out []delivery.SettleReply) {
		nameAsSent(out, list)
		done(out)
	})
}

// Renew implements api.Session.
func (s *session) Renew(list []delivery.LeaseRef, done func([]delivery.RenewReply)) {
	named, changed := rename(s.ctx, s.names, list, renewed)
	if !changed {
		s.Session.Renew(list, done)
		return
	}
	s.Session.Renew(named, func(out []delivery.RenewReply) {
		renewAsSent(out, list)
		done(out)
	})
}

// Return implements api.Session.
func (s *session) Return(list []delivery.LeaseRef) {
	named, _ := rename(s.ctx, s.names, list, renewed)
	s.Session.Return(named)
}

func settled(s *delivery.Settlement) *string { return &s.Repo }
func renewed(l *delivery.LeaseRef) *string   { return &l.Repo }

// rename gives the items of a list their repositories' names, in a copy if any changes. A name that cannot be resolved
// stays as it is: who knows the leases refuses it.
func rename[T any](ctx context.Context, names *Names, list []T, repo func(*T) *string) (named []T, changed bool) {
	named = list
	for i := range list {
		as := *repo(&list[i])
		if reponame.Ordinary(as) {
			continue
		}
		name, err := names.Resolve(ctx, as)
		if err != nil || name == as {
			continue
		}
		if !changed {
			named, changed = slices.Clone(list), true
		}
		*repo(&named[i]) = name
	}
	return named, changed
}

func nameAsSent(out []delivery.SettleReply, list []delivery.Settlement) {
	for i := range out {
		out[i].Repo = list[out[i].Index].Repo
	}
}

func renewAsSent(out []delivery.RenewReply, list []delivery.LeaseRef) {
	for i := range out {
		out[i].Repo = list[out[i].Index].Repo
	}
}
