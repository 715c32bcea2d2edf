package query

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// PacketName identifies a packet of a repository by its sequence, or by its id if Seq is 0.
type PacketName struct {
	Seq repository.Seq
	ID  string
	// OrSequence means that a user typed ID and may have meant a sequence. It is tried as an id
	// first.
	OrSequence bool
}

func (n *PacketName) check() error {
	if n.Seq == 0 && n.ID == "" {
		return refuse.Invalid("sequence", "is missing: give a sequence, or a packet_id")
	}
	return nil
}

// ParseSequence returns text as a sequence, or 0 if it is not a number in canonical form.
func ParseSequence(text string) repository.Seq {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || strconv.FormatUint(n, 10) != text {
		return 0
	}
	return repository.Seq(n)
}

// resolveName returns the sequence of the packet whose id or sequence is name. Some senders use
// their own counter as ids. If the packet with that sequence has a numeric id, name is refused as
// ambiguous, so that an unknown id does not return another packet.
func (h *Handler) resolveName(ctx context.Context, p Partition, repo, name string) (seq repository.Seq, err error) {
	find := func(m *repository.View) error { seq, err = sequenceOfID(m, repo, name, h.cfg.NowMs()); return err }
	if err := p.View(find); err == nil {
		return seq, nil // an id that is found needs no barrier
	}
	if err := awaitBarrier(ctx, p); err != nil {
		return 0, err
	}
	number := ParseSequence(name)
	var ref repository.Ref
	err = p.View(func(m *repository.View) error {
		err := find(m)
		if r, ok := err.(*refuse.Refusal); !ok || r.Code != refuse.CodeNotFound || r.Field == timerField || number == 0 { //nolint:errorlint // sequenceOfID does not wrap it
			return err
		}
		seq = number
		ref, err = payloadRef(m, repo, number)
		return err
	})
	if err != nil || seq != number {
		return seq, refuse.OrInternal(err)
	}
	id, err := h.idOf(p, repo, number, ref)
	if err == nil && id != "" && strings.Trim(id, "0123456789") == "" {
		err = refuse.Invalid("packet_id", fmt.Sprintf("%s may be an id or a number: no packet of this id is known, and packet number %s has the id %s. "+
			"Say which is meant: ?by=id or ?by=sequence over HTTP, --by-id or --sequence on the command line", name, name, id))
	}
	return number, err
}

// payloadRef locates the payload of a retained packet or a dead letter. It returns the zero Ref for
// other packets.
func payloadRef(m *repository.View, repo string, seq repository.Seq) (ref repository.Ref, err error) {
	if x, err := retainedPacket(m, nocopy.Bytes(repo), seq); err != nil || x.Seq != 0 {
		return x.Ref, err
	}
	for _, g := range groupsOf(m, repo) {
		if letter, ok, err := m.DeadLetter(g.ID, nocopy.Bytes(repo), seq); err != nil || ok {
			return letter.Ref, err
		}
	}
	return ref, nil
}

// idOf returns a packet's id from its payload. If the payload is gone, it returns a numeric id that
// is still in the dedup window.
func (h *Handler) idOf(p Partition, repo string, seq repository.Seq, ref repository.Ref) (id string, err error) {
	if ref != (repository.Ref{}) {
		b, err := readPayload(p, ref)
		var packet wire.Packet
		if err != nil || b != nil && packet.Parse(b) == nil {
			return string(packet.ID), err
		}
	}
	err = p.View(func(m *repository.View) error { id, err = m.NumericID(nocopy.Bytes(repo), seq); return err })
	return id, refuse.OrInternal(err)
}
