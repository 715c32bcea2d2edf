package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/internal/protocol/namespace"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// maxUnacknowledged is how many packets may be in flight behind the oldest one without a receipt.
const maxUnacknowledged = 64

// sender sends packets in order and prints their receipts.
type sender struct {
	client *client.Client
	// timeout limits the wait for the next receipt, so a long transfer that makes progress is never cut off. A value of 0 means no limit.
	timeout time.Duration
	output  string
	out     io.Writer
	stderr  io.Writer
	// failsOnOtherContent makes a duplicate an error if its content differs from that of the first packet with the id.
	failsOnOtherContent bool
}

// packetInput is one packet to send, with the name that error messages use for it.
type packetInput struct {
	name string
	load func() (client.Packet, error)
}

// sendResult is one packet's receipt or error.
type sendResult struct {
	name      string
	id        string // the packet id, or ""
	byContent bool   // the node derives the packet id from the content
	repo      string
	flag      string // the --namespace flag to append to suggested commands, or ""
	receipt   client.Receipt
	err       error
}

// pendingSend is a packet that waits for its result. The result arrives at the latest when the client is closed.
type pendingSend struct {
	client *client.Client
	done   chan sendResult
}

// run sends the packets in order, several at a time, and prints their receipts in the same order.
// After the first failure it sends no more, but still prints the results of the packets in flight.
func (s *sender) run(ctx context.Context, items iter.Seq[packetInput]) error {
	queue := make(chan pendingSend, maxUnacknowledged)
	var refused atomic.Bool
	var next string // name of the first packet that was not sent
	unsent := 0
	var canceled error // read once the queue is closed
	go func() {
		defer close(queue)
		for it := range items {
			if refused.Load() {
				if unsent++; unsent == 1 {
					next = it.name
				}
				continue
			}
			if canceled = s.send(ctx, it, queue); canceled != nil {
				return
			}
		}
	}()
	var failed command.ErrorList
	wait := cmp.Or(s.timeout, math.MaxInt64)
	for p := range queue {
		var a sendResult
		select {
		case a = <-p.done:
		case <-time.After(wait):
			refused.Store(true)
			_ = p.client.Close() // closing the client is the only way to fail packets that were sent to an unresponsive node
			a, wait = <-p.done, 0
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := s.print(a); err != nil {
			refused.Store(true)
			failed = append(failed, err)
		} else if s.failsOnOtherContent && a.receipt.ContentDiffers && !strings.HasPrefix(a.receipt.Withdrawn, "erased") { // an erased packet has no checksum
			failed = append(failed, fmt.Errorf("%s was not stored, because packet %d has its id, and other content or another kind: change its packet_id", a.name, a.receipt.Sequence))
		}
	}
	if canceled != nil {
		return canceled
	}
	if unsent > 0 {
		failed = append(failed, fmt.Errorf("later packets that were not sent: %d, starting with %s: send them again", unsent, next))
	}
	return failed.Err()
}

// send loads one packet, and passes it to the client. It first adds the packet to the queue of awaited results, so that the timeout also
// applies while the client blocks. It fails only if ctx ends.
func (s *sender) send(ctx context.Context, it packetInput, queue chan<- pendingSend) error {
	p, err := it.load()
	a, done := sendResult{name: it.name, id: p.PacketID, byContent: p.IDByContent, repo: p.RepoID}, make(chan sendResult, 1)
	finish := func(r client.Receipt, err error) { a.receipt, a.err = r, err; done <- a }
	select {
	case queue <- pendingSend{s.client, done}:
	case <-ctx.Done():
		return ctx.Err()
	}
	if err == nil {
		a.flag = namespace.Flag(s.client.Namespace())
		err = s.client.PublishAsync(ctx, &p, finish)
	}
	if err != nil {
		finish(client.Receipt{}, err)
	}
	return nil
}

func (s *sender) print(a sendResult) error {
	if a.err != nil {
		return s.failure(a)
	}
	r := a.receipt
	shown, label := command.ShownName(r.RepoID, r.PacketID), command.PacketLabel(r.RepoID, r.PacketID, r.Sequence)
	if r.DeadGroup != "" {
		fmt.Fprintf(s.stderr, "waystation: %s is a dead letter of group %s and was not sent again: `dead redrive --group %s --repo %s --sequence %d%s` delivers it again\n",
			label, command.Printable(r.DeadGroup), command.ShellWord(r.DeadGroup), command.ShellWord(shown), r.DeadSequence, a.flag)
	}
	if r.Withdrawn != "" {
		fmt.Fprintf(s.stderr, "waystation: %s was %s (--id)\n", label, command.Printable(r.Withdrawn))
	}
	if s.output == "json" {
		return command.PrintJSON(s.out, &waystationv1.Receipt{
			RepoId: r.RepoID, PacketId: r.PacketID, Sequence: r.Sequence, Duplicate: r.Duplicate, ContentDiffers: r.ContentDiffers,
			DeadGroup: r.DeadGroup, DeadSequence: r.DeadSequence, Withdrawn: r.Withdrawn,
		})
	}
	if !host.IsTerminal(s.out) { // a script may pass the receipt's name to the API
		shown = r.RepoID
	}
	line := fmt.Sprintf("%s %d", command.Printable(shown), r.Sequence)
	if r.Sequence == 0 && r.Withdrawn == "" { // a timer gets its sequence when it fires
		line = command.Printable(shown) + " timer"
	}
	if r.PacketID != "" {
		line += " " + command.Printable(r.PacketID)
	}
	if r.Duplicate {
		line += " duplicate"
	}
	if r.ContentDiffers {
		line += " (of other content)"
	}
	if r.Withdrawn != "" {
		line += " (withdrawn)"
	}
	if _, err := fmt.Fprintln(s.out, line); err != nil {
		return fmt.Errorf("write receipt: %w", err)
	}
	return nil
}

// failure explains why a packet has no receipt. After the timeout it also says how to send the packet again.
func (s *sender) failure(a sendResult) error {
	what := strings.TrimSuffix("send "+a.name, " -") // standard input and --text have no name
	if !errors.Is(a.err, client.ErrClosed) {
		return classifyClientError(fmt.Errorf("%s: %w", what, a.err))
	}
	last, ok := errors.AsType[*client.Error](a.err)
	if !ok {
		last = &client.Error{Code: client.CodeUnavailable, Message: "not sent"}
	}
	remedy := "It was not stored: send it again"
	switch {
	case last.Code == client.CodeUnknown && a.byContent:
		remedy = "It may still be stored: send it again with --id-by-content, and it is stored once"
	case last.Code == client.CodeUnknown && a.id != "":
		remedy = fmt.Sprintf("It may still be stored: send it again under the same id, %s, and it is stored once", command.ShellWord(a.id))
	case last.Code == client.CodeUnknown:
		remedy = fmt.Sprintf("It may still be stored, and has no id, so a resend could store it twice: look for it with `tail %s%s` once the cluster answers. "+
			"A packet that is sent with --id can always be resent", command.ShellWord(a.repo), a.flag)
	}
	return classifyClientError(fmt.Errorf("%s: no receipt within %v (%w). %s", what, s.timeout, last, remedy))
}
