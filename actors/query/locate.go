package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// The limits of a search for an id among a repository's stored payloads.
const (
	maxSearchedPackets = 100_000
	maxSearchedBytes   = 256 << 20
)

// payloadsPerView is how many payloads are listed in one View, during which Apply waits.
const payloadsPerView = 256

var refusedIDNotStored = &refuse.Refusal{
	Code: refuse.CodeNotFound, Field: "packet_id",
	Message: "no stored packet of this repository has this id, and none had it within the dedup window",
}

var refusedSearchTooLong = &refuse.Refusal{
	Code: refuse.CodeNotFound, Field: "packet_id",
	Message: fmt.Sprintf("the id is no longer known, and the repository stores too much to search all of it (more than %d packets or %d MiB): give the packet's sequence",
		maxSearchedPackets, maxSearchedBytes>>20),
}

// locate returns the command that cancels or erases a packet. The caller has awaited a read barrier.
func (h *Handler) locate(ctx context.Context, p Partition, repo string, name PacketName) (*repository.Withdraw, error) {
	w := &repository.Withdraw{Repo: []byte(repo), Seq: name.Seq}
	if w.Seq == 0 {
		err := h.locateID(ctx, p, w, name.ID)
		unknown := errors.Is(err, refusedIDNotStored) || errors.Is(err, refusedSearchTooLong)
		if unknown && name.OrSequence && ParseSequence(name.ID) != 0 {
			w.Seq, err = h.resolveName(ctx, p, repo, name.ID)
		}
		if err != nil {
			return nil, err
		}
	}
	if w.Ref == (repository.Ref{}) {
		if err := locatePayload(ctx, p, w); err != nil {
			return nil, err
		}
	}
	if w.Ref != (repository.Ref{}) {
		var packet wire.Packet
		// An unreadable packet can still be withdrawn. Only its id is then not renewed.
		if b, _ := readPayload(p, w.Ref); b != nil && packet.Parse(b) == nil {
			w.ID, w.ContentCRC, w.Kind, w.IDHasWindow = packet.ID, packet.CRC, packet.Kind, packet.IDWindowMs != 0
			w.Origin = repository.OriginOf(&packet)
		}
	}
	return w, nil
}

// locateID sets w.Seq to the packet with an id. The ids of dead letters and kept packets end with the
// dedup window, so it searches the stored payloads for an id that is not known.
func (h *Handler) locateID(ctx context.Context, p Partition, w *repository.Withdraw, id string) error {
	w.ID = []byte(id)
	known := false
	err := p.View(func(m *repository.View) (err error) {
		var f repository.Fingerprint
		if w.Seq, f, known, err = m.FindID(w.Repo, w.ID, h.cfg.NowMs()); err == nil && w.Seq == 0 {
			err = refuseTimerID(m, string(w.Repo), id, known)
		}
		w.ContentCRC = f.Content
		return err
	})
	if err != nil || known {
		return refuse.OrInternal(err)
	}
	list, err := searchID(ctx, p, w.Repo, w.ID, maxSearchedPackets, maxSearchedBytes)
	if len(list) == 0 || err != nil && !errors.Is(err, refusedSearchTooLong) {
		w.ID = nil
		return cmp.Or[error](err, refusedIDNotStored)
	}
	*w = list[len(list)-1]
	return nil
}

// searchID lists the stored packets with the given id, oldest first. If the search reaches a limit, it returns the
// packets found so far and the error refusedSearchTooLong.
func searchID(ctx context.Context, p Partition, repo, id []byte, packets, bytes int) (list []repository.Withdraw, err error) {
	err = walkPayloads(ctx, p, &repository.PayloadWalk{Repo: repo}, func(x *repository.StoredPayload) (bool, error) {
		if packets, bytes = packets-1, bytes-int(x.Ref.Size()); packets < 0 || bytes < 0 {
			return false, refusedSearchTooLong
		}
		var packet wire.Packet
		b, err := readPayload(p, x.Ref)
		if b != nil && packet.Parse(b) == nil && slices.Equal(packet.ID, id) {
			list = append(list, repository.Withdraw{
				Repo: repo, Seq: x.FirstSeq(), Ref: x.Ref, ID: id, IDHasWindow: packet.IDWindowMs != 0, Kind: slices.Clone(packet.Kind), Origin: repository.OriginOf(&packet),
			})
		}
		return true, err
	})
	slices.SortFunc(list, func(a, b repository.Withdraw) int { return cmp.Compare(a.Seq, b.Seq) })
	return slices.CompactFunc(list, func(a, b repository.Withdraw) bool { return a.Seq == b.Seq }), err
}

// locatePayload sets w.Ref, if the packet w.Seq is stored. It reads no payload.
func locatePayload(ctx context.Context, p Partition, w *repository.Withdraw) error {
	var seq repository.Seq
	err := p.View(func(m *repository.View) (err error) {
		if seq, err = m.PublishedSeq(w.Repo, w.Seq); err != nil {
			return err
		}
		x, err := retainedPacket(m, w.Repo, seq)
		w.Ref = x.Ref
		return err
	})
	if err != nil || w.Ref != (repository.Ref{}) {
		return refuse.OrInternal(err)
	}
	walk := &repository.PayloadWalk{Repo: w.Repo, From: seq, SkipRetained: true}
	return walkPayloads(ctx, p, walk, func(x *repository.StoredPayload) (bool, error) {
		if slices.Contains(x.Seqs, seq) {
			w.Ref = x.Ref
		}
		return w.Ref == repository.Ref{}, nil
	})
}

// walkPayloads visits stored payloads until visit returns false or an error. visit runs beside Apply.
func walkPayloads(ctx context.Context, p Partition, walk *repository.PayloadWalk, visit func(*repository.StoredPayload) (bool, error)) error {
	for !walk.Done() {
		if err := ctx.Err(); err != nil {
			return err
		}
		var page []repository.StoredPayload
		err := p.View(func(m *repository.View) (err error) {
			page, err = m.WalkPayloads(walk, payloadsPerView)
			return err
		})
		if err != nil {
			return refuse.OrInternal(err)
		}
		for i := range page {
			if more, err := visit(&page[i]); err != nil || !more {
				return err
			}
		}
	}
	return nil
}
