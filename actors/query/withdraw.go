package query

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// Cancel removes a waiting packet from all groups, and returns once this node has applied the change. This node must
// lead the repository's partition. After an error it is unknown
// whether the packet was cancelled; repeating the call is harmless.
func (h *Handler) Cancel(ctx context.Context, repo string, name PacketName) (*peerv1.CancelResponse, error) {
	p, w, err := h.prepareWithdrawal(ctx, repo, name)
	if err != nil {
		return nil, err
	}
	return h.withdraw(ctx, p, w, (*repository.EntryBuilder).AddCancel)
}

// CancelIn removes a waiting packet from one group only.
func (h *Handler) CancelIn(ctx context.Context, g repository.GroupID, repo string, name PacketName) (*peerv1.CancelResponse, error) {
	p, w, err := h.prepareWithdrawal(ctx, repo, name)
	if err != nil {
		return nil, err
	}
	w.Group = g
	for begun := time.Now(); ; {
		resp, err := h.withdraw(ctx, p, w, (*repository.EntryBuilder).AddCancel)
		if !errors.Is(err, refusedWalking) || time.Since(begun) >= maxGroupWait || !cadence.Sleep(ctx, refusedWalking.RetryAfter) {
			return resp, err
		}
	}
}

var refusedWalking = &refuse.Refusal{
	Code: refuse.CodeUnavailable, Field: "group", RetryAfter: refuse.RetrySoon,
	Message: "the group's start, seek or purge has not reached this repository yet, so nothing was cancelled; send again",
}

// GroupID returns the id of an active group, or a *refuse.Refusal.
func (h *Handler) GroupID(name string) (repository.GroupID, error) { return h.delivery.GroupID(name) }

var refusedNoSequence = &refuse.Refusal{Code: refuse.CodeNotFound, Field: "sequence", Message: "the repository has no packet with this number"}

// prepareWithdrawal returns the partition and the command for a cancel or an erase.
func (h *Handler) prepareWithdrawal(ctx context.Context, repo string, name PacketName) (Partition, *repository.Withdraw, error) {
	if err := name.check(); err != nil {
		return nil, nil, err
	}
	if err := refuse.CheckRepository(repo); err != nil {
		return nil, nil, err
	}
	p := h.partitionOf(repo)
	if err := awaitBarrier(ctx, p); err != nil {
		return nil, nil, err
	}
	w, err := h.locate(ctx, p, repo, name)
	return p, w, err
}

func (h *Handler) withdraw(ctx context.Context, p Partition, w *repository.Withdraw, add func(*repository.EntryBuilder, *repository.Withdraw)) (*peerv1.CancelResponse, error) {
	w.Tag = h.commandTag.Add(1)
	return runCommand(ctx, p, func(e *repository.EntryBuilder) { add(e, w) }, w.Tag, findWithdrawal)
}

func findWithdrawal(res *repository.Results, tag uint64) (*peerv1.CancelResponse, error) {
	for _, x := range res.Withdrawn {
		switch {
		case x.Tag != tag:
		case x.Seq == 0:
			return nil, refusedNoSequence
		case x.Walking:
			return nil, refusedWalking
		default:
			return &peerv1.CancelResponse{
				Sequence: uint64(x.Seq), Cancelled: x.Cancelled, Index: x.Index, Groups: sortedPlainNames(x.Groups), Leased: sortedPlainNames(x.Leased),
			}, nil
		}
	}
	return nil, refuse.NotLeader // the entry was voided by a change of term
}

func sortedPlainNames(stored []string) (plain []string) {
	for _, name := range stored {
		plain = append(plain, namespace.Plain(name))
	}
	slices.Sort(plain)
	return plain
}
