package query

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// CancelChain is like Cancel, but also cancels the next packets that descend from the packet. It finds them by their
// root, so it reads all later packets of the repository.
func (h *Handler) CancelChain(ctx context.Context, repo string, name PacketName) (*peerv1.CancelResponse, error) {
	p, w, err := h.prepareWithdrawal(ctx, repo, name)
	if err != nil {
		return nil, err
	}
	c, err := chainOf(p, w)
	if err != nil {
		return nil, err
	}
	resp, pending := &peerv1.CancelResponse{}, []*repository.Withdraw{w}
	// A step may finish between the search and its cancel, and publish further steps. So the search is repeated until it
	// finds nothing.
	for range maxChainSearches {
		steps, missed, err := c.findSteps(ctx, p)
		if err == nil && c.found == 0 && c.doubtful != 0 {
			err = refuse.Invalid("chain", fmt.Sprintf(
				"packet %d may be one of its steps, but does not record that, so nothing was cancelled: cancel the steps one by one, without chain", c.doubtful))
		}
		if pending = append(pending, steps...); err != nil || len(pending) == 0 && !missed {
			return resp, refuse.AfterPart(resp.GetCancelled(), err)
		}
		if err := h.cancelTogether(ctx, p, pending, w, resp); err != nil {
			return nil, refuse.AfterPart(resp.GetCancelled(), err)
		}
		pending = nil
	}
	return nil, refuse.AfterPart(resp.GetCancelled(), refusedGrowingChain)
}

// maxChainSearches bounds the work of one request, because a chain can grow without end.
const maxChainSearches = 100

var refusedGrowingChain = &refuse.Refusal{
	Code: refuse.CodeUnavailable, RetryAfter: time.Second,
	Message: "the chain grows faster than it can be cancelled: pause its group, and repeat the request",
}

// refuseLaterStep refuses a chain that starts at a next packet. Its descendants cannot be told from those of its siblings.
func refuseLaterStep(x *wire.Provenance) error {
	remedy := "cancel it without chain, or name the packet that was sent"
	if root := wire.ParsePlace(string(x.FirstRoot)); root.Cluster == 0 && root.Seq != 0 {
		remedy = fmt.Sprint("name the chain's first packet, which is packet ", root.Seq)
	}
	return refuse.Invalid("chain", "this packet is a later step, so nothing was cancelled: "+remedy)
}

// chain is a search for the steps that descend from one packet.
//
// A step names that packet's sequence in wire.Provenance.FirstRoot. Two kinds of step have only the age that they inherit: those that
// a mirror has copied, and those that release 0.4.0 published after a mirrored or imported packet.
type chain struct {
	repo     []byte
	first    wire.Place
	age      wire.Place     // that the first packet inherits; zero if it was sent directly
	ageKnown bool           // false if the first packet is no longer stored, and its id has no origin
	from     repository.Seq // where the search continues
	found    int
	doubtful repository.Seq // a step that may belong to the chain, or 0
}

// chainOf begins the search for a packet's steps.
func chainOf(p Partition, w *repository.Withdraw) (c chain, err error) {
	var raw []byte
	if w.Ref != (repository.Ref{}) {
		if raw, err = readPayload(p, w.Ref); err != nil {
			return c, err
		}
	}
	first := wire.ProvenanceOf(raw)
	if first.ContinuesChain() {
		return c, refuseLaterStep(&first)
	}
	c = chain{repo: w.Repo, age: wire.ParsePlace(first.InheritedAge()), ageKnown: true}
	err = p.ViewSnapshot(func(m *repository.View) error {
		seq, err := m.PublishedSeq(w.Repo, w.Seq) // steps name the sequence from before any redrive
		if c.first, c.from = (wire.Place{Seq: uint64(seq)}), seq+1; raw == nil && err == nil {
			c.age, err = m.OriginOf(w.Repo, seq)
			c.ageKnown = !c.age.IsZero()
		}
		return err
	})
	return c, refuse.OrInternal(err)
}

// has reports whether a packet is a step of the chain. It notes a packet for which that cannot be told.
func (c *chain) has(seq repository.Seq, x *wire.Provenance) bool {
	root := wire.ParsePlace(string(x.Root))
	shared := root.Seq == 0 // all imported packets have one root, and so do all sends and timers
	switch {
	case root.IsZero():
		return false
	case wire.ParsePlace(string(x.FirstRoot)) == c.first, root == c.age && !shared:
		return true
	}
	recordsChain := wire.ParsePlace(string(x.FirstRoot)).Cluster == 0
	if isStep := x.Depth > 0 || !shared; isStep && !recordsChain && (!c.ageKnown || root == c.age) {
		c.doubtful = seq
	}
	return false
}

// findSteps continues the search to the repository's last packet. missed is true if a packet was deleted before it could be read.
func (c *chain) findSteps(ctx context.Context, p Partition) (steps []*repository.Withdraw, missed bool, err error) {
	for more := true; more; {
		page, err := storedFrom(ctx, p, string(c.repo), c.from)
		if err != nil {
			return nil, false, err
		}
		for _, x := range page {
			raw, err := readPayload(p, x.Ref)
			if err != nil {
				return nil, false, err
			}
			var packet wire.Packet
			switch origin := wire.ProvenanceOf(raw); {
			case origin.ContinuesChain() && len(origin.Root) == 0:
				return nil, false, refuse.Invalid("chain", fmt.Sprintf(
					"packet %d is a step from an earlier version, which does not record its chain: cancel the steps one by one, without chain", x.Seqs[0]))
			case c.has(x.Seqs[0], &origin) && packet.Parse(raw) == nil:
				c.found++
				steps = append(steps, &repository.Withdraw{
					Repo: c.repo, Seq: x.Seqs[0], Ref: x.Ref, ID: bytes.Clone(packet.ID), ContentCRC: packet.CRC, Kind: bytes.Clone(packet.Kind),
					IDHasWindow: packet.IDWindowMs != 0, Origin: repository.OriginOf(&packet),
				})
			}
			c.from, missed = x.Seqs[0]+1, missed || raw == nil
		}
		more = len(page) == payloadsPerView
	}
	return steps, missed, nil
}

// cancelsPerEntry limits the packets that one entry cancels.
const cancelsPerEntry = 256

// cancelTogether cancels packets, and adds the outcomes to resp. first is the chain's first packet. It starts at the
// end of the list and uses few entries, because cancelling a running packet alone would start the next one.
func (h *Handler) cancelTogether(ctx context.Context, p Partition, list []*repository.Withdraw, first *repository.Withdraw, resp *peerv1.CancelResponse) error {
	for _, some := range slices.Backward(slices.Collect(slices.Chunk(list, cancelsPerEntry))) {
		for _, w := range some {
			w.Tag = h.commandTag.Add(1)
		}
		outcomes, err := runCommand(ctx, p, func(e *repository.EntryBuilder) {
			for _, w := range some {
				e.AddCancel(w)
			}
		}, 0, func(res *repository.Results, _ uint64) (outcomes []*peerv1.CancelResponse, err error) {
			outcomes = make([]*peerv1.CancelResponse, len(some))
			for i := 0; i < len(some) && err == nil; i++ {
				outcomes[i], err = findWithdrawal(res, some[i].Tag)
			}
			return outcomes, err
		})
		if err != nil {
			return err
		}
		for i, x := range outcomes {
			if some[i] == first {
				resp.Sequence = x.GetSequence()
			} else if x.GetCancelled() {
				resp.Steps = append(resp.Steps, x.GetSequence())
			}
			resp.Cancelled = resp.GetCancelled() || x.GetCancelled()
			resp.Groups, resp.Leased = sortedUnion(resp.GetGroups(), x.GetGroups()), sortedUnion(resp.GetLeased(), x.GetLeased())
		}
	}
	slices.Sort(resp.GetSteps())
	return nil
}

func sortedUnion(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}
