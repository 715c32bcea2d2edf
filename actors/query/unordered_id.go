package query

import (
	"context"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// UnorderedID returns the id from which an unordered packet's long name was made. It returns "" for any other repository, and if the
// id is forgotten. It blocks for a read barrier.
func (h *Handler) UnorderedID(ctx context.Context, repo string) (id string, err error) {
	accept := func(candidate []byte) bool {
		if wire.UnorderedRepo(wire.BaseRepo(repo), string(candidate)) == repo { // a next packet or an imported one has another id
			id = string(candidate)
		}
		return id != ""
	}
	p, err := h.viewAfterBarrier(ctx, repo, func(m *repository.View) error {
		if err := readHead(&waystationv1.GetRepositoryResponse{}, m, repo); err != nil || !wire.IsUnorderedRepo(repo) {
			return err
		}
		return m.EachID(repo, maxIDsExamined, accept)
	})
	if err != nil || id != "" || !wire.IsUnorderedRepo(repo) {
		return id, err
	}
	// A dead letter or a kept packet outlasts the record of its id.
	err = walkPayloads(ctx, p, &repository.PayloadWalk{Repo: []byte(repo)}, func(x *repository.StoredPayload) (bool, error) {
		var packet wire.Packet
		if b, _ := readPayload(p, x.Ref); b != nil && packet.Parse(b) == nil { // an unreadable packet keeps its long name
			accept(packet.ID)
		}
		return false, nil
	})
	return id, refuse.OrInternal(err)
}

// unorderedSeq returns the sequence of an unordered packet even after its dedup window, for as long as it is stored. It returns 0 if there is
// no such packet, and for an ordered repository, which may be too large to search. The caller has awaited a read barrier.
func (h *Handler) unorderedSeq(ctx context.Context, repo, id string) repository.Seq {
	w := repository.Withdraw{Repo: []byte(repo)}
	if !wire.IsUnorderedRepo(repo) || h.locateID(ctx, h.partitionOf(repo), &w, id) != nil {
		return 0
	}
	return w.Seq
}

// maxIDsExamined limits the ids that UnorderedID reads while Apply waits. Only a chain of next packets has several.
const maxIDsExamined = 100
