package sqs

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/protocol/fifoqueue"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// publication is a packet to publish, and its outcome.
type publication struct {
	packet  *waystationv1.CodePacket
	to      *queue
	receipt *waystationv1.Receipt
	err     error
	inDoubt bool // a try may have stored the packet, even if err is set
}

// purgedMark separates a deduplication id from the name of a purged packet that had this id. SQS forgets the ids of a
// purged queue and the relay does not, so such a message is sent again under the longer id. No deduplication id has a space.
const purgedMark = " after "

// publish gives each publication a receipt or an error. It skips those that already have an error.
//
// The packets leave in frames. A frame has at most one packet of each ordered repository, so a retry cannot change their
// order. A packet also waits for an earlier one with its id, so that the first of the two is kept. If a packet fails,
// the later packets of its repository fail with the same error, and are not sent.
func (o *op) publish(api waystationv1.WaystationClient, list []*publication) {
	finished := func(x *publication) bool { return x.receipt != nil || x.err != nil }
	for open := slices.DeleteFunc(slices.Clone(list), finished); len(open) > 0; open = slices.DeleteFunc(open, finished) {
		var frame []*publication
		for i, x := range open {
			if !slices.ContainsFunc(open[:i], x.waitsFor) {
				frame = append(frame, x)
			}
		}
		for i, err := range callEach(o, frame, func(frame []*publication) ([]error, error) { return sendFrame(o.ctx, api, frame) }) {
			x := frame[i]
			if err == nil && x.to.mayBeDeleted {
				err = o.confirmTaken(x)
			}
			purged := false
			if err == nil {
				purged, err = o.wasPurged(x)
			}
			if x.err = err; err != nil {
				for _, later := range open {
					if later.follows(x) {
						later.err = err
					}
				}
			} else if purged {
				id, _, _ := strings.Cut(x.packet.GetPacketId(), purgedMark)
				x.packet.PacketId, x.receipt = id+purgedMark+purgedName(x.receipt), nil
			}
		}
	}
}

var errStaleQueue = refusalOf(&waystationv1.Error{
	Code: codeUnavailable, Message: "this node cannot catch up with the cluster, and knows only a deleted queue of that name: try another node",
})

// confirmTaken asks a stored packet's partition whether the queue takes it. A node that cannot catch up, for example because its disk
// is full, may have used the repositories of a deleted queue. Nobody would ever receive such a packet.
func (o *op) confirmTaken(x *publication) error {
	repo, err := call(o, o.cfg.Node.GetRepository, &waystationv1.GetRepositoryRequest{RepoId: x.receipt.GetRepoId(), Group: x.to.name})
	switch notFound := hasCode(err, codeNotFound); {
	case notFound && detailOf(err).GetField() == "repo_id": // the packet is already deleted, and its repository is forgotten
		return nil
	case err != nil && !notFound:
		x.inDoubt = true
		return err
	case len(repo.GetGroups()) == 0:
		return errStaleQueue
	}
	return nil
}

// wasPurged reports whether x is a duplicate of a packet that was purged from its FIFO queue. The receipt does not tell, because it
// describes only one of the groups that take the packet.
func (o *op) wasPurged(x *publication) (bool, error) {
	r := x.receipt
	if r.GetWithdrawn() == "" || x.packet.GetUnordered() {
		return false, nil
	}
	first, err := call(o, o.cfg.Node.LookupPacket, &waystationv1.LookupPacketRequest{RepoId: r.GetRepoId(), Sequence: r.GetSequence(), Group: x.to.name, Preview: 1})
	if err != nil && !hasCode(err, codeNotFound) {
		x.inDoubt = true
		return false, err
	}
	return slices.ContainsFunc(first.GetGroups(), func(g *waystationv1.PacketState) bool { return g.GetReason() == "purged" }), nil
}

// purgedName names a purged packet among those that have shared its id.
func purgedName(r *waystationv1.Receipt) string {
	if fifoqueue.WidePrefix(r.GetRepoId()) != "" {
		return deriveID(r.GetRepoId(), r.GetSequence())
	}
	return decimal(r.GetSequence())
}

func (x *publication) waitsFor(earlier *publication) bool {
	return x.follows(earlier) || x.packet.GetPacketId() == earlier.packet.GetPacketId()
}

// follows reports whether x must keep its order with another publication.
func (x *publication) follows(other *publication) bool {
	return !x.packet.GetUnordered() && x.packet.GetRepoId() == other.packet.GetRepoId()
}

// sendFrame publishes packets together, and stores their receipts.
func sendFrame(ctx context.Context, api waystationv1.WaystationClient, frame []*publication) (errs []error, err error) {
	defer func() {
		for i, x := range frame {
			x.inDoubt = x.inDoubt || err != nil || hasCode(errs[i], codeUnknown)
		}
	}()
	request := &waystationv1.PublishStreamRequest{Packets: make([]*waystationv1.CodePacket, len(frame))}
	for i, x := range frame {
		request.Packets[i] = x.packet
	}
	ctx, cancel := context.WithCancel(ctx) // ends the stream
	defer cancel()
	stream, err := api.PublishStream(ctx)
	if err != nil {
		return nil, err
	}
	if err := stream.Send(request); err != nil && !errors.Is(err, io.EOF) { // after io.EOF, Recv has the reason
		return nil, err
	}
	errs = make([]error, len(frame))
	for missing := len(frame); missing > 0; {
		answer, err := stream.Recv()
		if err != nil {
			return nil, err
		}
		for _, r := range answer.GetResults() {
			frame[r.GetIndex()].receipt, errs[r.GetIndex()] = r.GetReceipt(), refusalOf(r.GetError())
			missing--
		}
	}
	return errs, nil
}
