package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/apijson"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	defaultEraseWait = time.Minute
	// eraseCallWait is how long one call waits, so that a node that stops is noticed soon.
	eraseCallWait = 5 * time.Second
)

func runErase(ctx context.Context, cmd *command.Invocation) error {
	wait := cmd.Duration("wait", defaultEraseWait, "wait up to `DURATION` for all nodes to confirm; the removal continues afterwards")
	forgotten := cmd.Bool("forgotten", false, "PACKET is an id, which the cluster may have forgotten; a mistyped one is then not noticed")
	p, err := parsePacketOperands(ctx, cmd, ", which also works after its id is forgotten")
	if err != nil {
		return err
	}
	if *wait < 0 {
		return command.Usagef("erase: --wait %v: want 0 or more", *wait)
	}
	q := &waystationv1.ErasePacketRequest{RepoId: p.repo, PacketId: p.id, Sequence: p.sequence, OrSequence: p.orSequence(), Forgotten: *forgotten}
	x, err := awaitErasure(ctx, cmd, q, *wait)
	if err != nil {
		return err
	}
	return showErasure(ctx, cmd, p, x)
}

// awaitErasure erases a packet, and repeats the call until all nodes have confirmed or wait has passed.
// It returns the last response, or an error if there was none.
func awaitErasure(ctx context.Context, cmd *command.Invocation, q *waystationv1.ErasePacketRequest, wait time.Duration) (*waystationv1.ErasePacketResponse, error) {
	conn := cmd.WithFailover(ctx, time.Minute)
	deadline := time.Now().Add(wait)
	limited, cancel := context.WithDeadline(ctx, deadline.Add(command.CallTimeout))
	defer cancel()
	// The first call does not wait, so that a later failure cannot hide the sequence.
	last, err := conn.ErasePacket(limited, q)
	if err != nil && (limited.Err() != nil || cmd.HasReconnected()) { // the refusal of a later try says nothing about an earlier one
		return nil, fmt.Errorf("%w. The erase may still take effect: see `findings`, and then repeat it", err)
	}
	if err != nil {
		return nil, err
	}
	for !last.GetErased() && time.Until(deadline) >= time.Millisecond {
		q.RepoId = cmp.Or(importedRepo(q.GetPacketId(), last), q.GetRepoId())
		step := min(time.Until(deadline), eraseCallWait)
		q.WaitMs = uint32(max(step.Milliseconds(), 0))
		x, err := conn.ErasePacket(limited, q, command.Within(step+command.CallTimeout))
		if err != nil {
			fmt.Fprintf(cmd.Err, "waystation: erase: stopped waiting: %v\n", err)
			break
		}
		// Only the first call still finds the packets. Later calls just wait for the nodes to confirm, so keep these fields from the first response.
		x.Sequence, x.Others, x.MoreMayExist, x.UnorderedRepoId = last.GetSequence(), last.GetOthers(), last.GetMoreMayExist(), last.GetUnorderedRepoId()
		last = x
	}
	return last, nil
}

// importedRepo returns the long name of an imported unordered packet, or "". Once such a packet is erased, the sender's name no longer leads to it.
func importedRepo(id string, x *waystationv1.ErasePacketResponse) string {
	if !strings.HasPrefix(id, wire.ImportedIDPrefix) {
		return ""
	}
	return x.GetUnorderedRepoId()
}

// showErasure prints which nodes have confirmed. It fails unless all have.
func showErasure(ctx context.Context, cmd *command.Invocation, p packetName, x *waystationv1.ErasePacketResponse) error {
	repo, packet, again := p.repo, fmt.Sprint(x.GetSequence()), fmt.Sprint(x.GetSequence(), " --sequence")
	if x.GetSequence() == 0 || x.GetUnorderedRepoId() != "" {
		packet, again = command.Printable(p.id), command.ShellWord(p.id)+" --by-id"
	}
	confirmed := command.OrDash(strings.Join(x.GetConfirmed(), ", "))
	switch {
	case cmd.JSON():
		if err := command.PrintJSON(cmd.Out, apijson.MarshalResponse(&waystationv1.ErasePacketRequest{RepoId: repo}, x)); err != nil {
			return err
		}
	case x.GetErased():
		fmt.Fprintf(cmd.Out, "erased packet %s of %s from the disks of all nodes: %s\n", packet, command.Printable(p.shown), confirmed)
		fmt.Fprintln(cmd.Out, "backups, exports, mirrors and workers keep their copies: if the packet contained a password, change that password")
	default:
		fmt.Fprintf(cmd.Out, "packet %s of %s can no longer be read, but is not gone from all disks yet\nconfirmed: %s\n", packet, command.Printable(p.shown), confirmed)
		printPendingNodes(cmd, x.GetPending(), x.GetReasons())
		fmt.Fprintf(cmd.Out, "to get the confirmation, repeat: waystation erase %s %s%s\n", command.ShellWord(cmp.Or(importedRepo(p.id, x), repo)), again, command.NamespaceArg(ctx))
	}
	if others := x.GetOthers(); len(others) > 0 && !cmd.JSON() {
		fmt.Fprintf(cmd.Out, "the same holds for the other packets with this id: %s\n", command.NumberList(others))
	}
	if x.GetMoreMayExist() {
		fmt.Fprintf(cmd.Err, "waystation: erase: not all stored packets of %s could be searched: if the id was used before, erase those packets by their sequence\n", command.Printable(p.shown))
	}
	for _, folder := range x.GetUnsearched() {
		fmt.Fprintf(cmd.Err, "waystation: erase: not searched, and may hold the packet: %s: remove the folder when you no longer need it\n", command.Printable(folder))
	}
	if !x.GetErased() {
		return command.ErrReported
	}
	return nil
}
