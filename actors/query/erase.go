package query

import (
	"context"
	"errors"
	"slices"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// Erase cancels a packet, and removes its dead letters, results, output and stored content from the state. The content remains in the
// replicas' logs, but only in entries before the index that the response reports.
//
// If several packets have used the same id, Erase removes all of them, and returns the outcome of the last erase. The
// sequence is 0 if none of these packets still has a record.
func (h *Handler) Erase(ctx context.Context, repo string, name PacketName) (*peerv1.CancelResponse, error) {
	return h.erase(ctx, repo, name, false)
}

// EraseForgotten erases all data of the packets with the given id, even if the id is no longer known.
func (h *Handler) EraseForgotten(ctx context.Context, repo, id string) (*peerv1.CancelResponse, error) {
	return h.erase(ctx, repo, PacketName{ID: id}, true)
}

func (h *Handler) erase(ctx context.Context, repo string, name PacketName, forgotten bool) (*peerv1.CancelResponse, error) {
	p, w, err := h.prepareWithdrawal(ctx, repo, name)
	switch {
	case errors.Is(err, refusedIDNotStored), errors.Is(err, refusedSearchTooLong), err == nil && name.Seq == 0 && string(w.ID) == name.ID:
		return h.eraseID(ctx, p, []byte(repo), []byte(name.ID), forgotten, w, err)
	case err == nil && w.Ref == (repository.Ref{}): // erase the id's record too, because it holds the content's checksum
		err = refuse.OrInternal(p.ViewSnapshot(func(m *repository.View) (err error) { w.ID, err = m.IDOf(w.Repo, w.Seq); return err }))
	}
	if err != nil {
		return nil, err
	}
	return h.withdraw(ctx, p, w, (*repository.EntryBuilder).AddErase)
}

// eraseID erases all packets with the given id. The last two arguments are the result of looking up the id: its newest packet, or an error.
func (h *Handler) eraseID(ctx context.Context, p Partition, repo, id []byte, forgotten bool, newest *repository.Withdraw, unknown error) (*peerv1.CancelResponse, error) {
	var list []repository.Withdraw
	incomplete := errors.Is(unknown, refusedSearchTooLong)
	if newest != nil {
		stored, err := searchID(ctx, p, repo, id, maxSearchedPackets, maxSearchedBytes)
		if incomplete = err != nil; ctx.Err() != nil { // an unreadable packet must not prevent the erase
			return nil, ctx.Err()
		}
		list = append(slices.DeleteFunc(stored, func(x repository.Withdraw) bool { return x.Seq == newest.Seq }), *newest)
	}
	var steps []repository.EraseID
	err := p.ViewSnapshot(func(m *repository.View) error {
		seqs, err := m.TracesOfID(repo, id)
		for _, seq := range slices.Backward(seqs) {
			if !slices.ContainsFunc(list, func(x repository.Withdraw) bool { return x.Seq == seq }) {
				list = slices.Insert(list, 0, repository.Withdraw{Repo: repo, Seq: seq, ID: id})
			}
		}
		if err == nil && len(list) == 0 && !forgotten && !m.IsErasedID(repo, id) {
			return unknown
		}
		if err == nil {
			steps, err = m.PlanEraseID(repo, id)
		}
		return err
	})
	if err != nil {
		return nil, refuse.OrInternal(err)
	}
	resp, err := h.eraseAll(ctx, p, list, steps)
	if err == nil {
		resp.MoreMayExist = incomplete
	}
	return resp, err
}

func (h *Handler) eraseAll(ctx context.Context, p Partition, list []repository.Withdraw, steps []repository.EraseID) (last *peerv1.CancelResponse, err error) {
	last = &peerv1.CancelResponse{}
	var erased []uint64
	for _, x := range list {
		out, err := h.withdraw(ctx, p, &x, (*repository.EntryBuilder).AddErase)
		if err != nil {
			return nil, refuse.AfterPart(len(erased) > 0, err)
		}
		if erased = append(erased, out.Sequence); out.Index >= last.Index {
			last = out
		}
	}
	slices.Sort(erased)
	last.Others = slices.DeleteFunc(slices.Compact(erased), func(seq uint64) bool { return seq == last.Sequence })
	for i := 0; i < len(steps) && err == nil; i++ {
		tag := h.commandTag.Add(1)
		last.Index, err = runCommand(ctx, p, func(e *repository.EntryBuilder) { e.AddEraseID(&steps[i], tag) }, tag, findEraseIndex)
	}
	return last, refuse.AfterPart(len(erased) > 0, err)
}

func findEraseIndex(res *repository.Results, tag uint64) (uint64, error) {
	if i := slices.IndexFunc(res.Withdrawn, func(x repository.WithdrawOutcome) bool { return x.Tag == tag }); i >= 0 {
		return res.Withdrawn[i].Index, nil
	}
	return 0, refuse.NotLeader // the entry was voided by a change of term
}
