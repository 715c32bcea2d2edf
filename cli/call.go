package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/apijson"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// defaultCallWait is the default of call --wait.
const defaultCallWait = 30 * time.Second

func runCall(ctx context.Context, cmd *command.Invocation) error {
	o := sendFlags(cmd.FlagSet)
	group := cmd.String("group", "", "`GROUP` whose worker returns the result (required)")
	wait := cmd.Duration("wait", defaultCallWait, "wait up to `DURATION` for the result; with --follow there is no limit unless this flag is given")
	follow := followFlag(cmd.FlagSet)
	if err := cmd.ParseFlags("--repo REPO --group GROUP [flags] [FILE|-]"); err != nil {
		return err
	}
	packet, err := o.packet(cmd.FlagSet)
	if err = cmp.Or(err, textAsInput(cmd, cmd.Args())); err != nil {
		return err
	}
	if *follow && !cmd.Changed("wait") {
		*wait = math.MaxInt64
	}
	file := "-"
	switch {
	case *group == "":
		return command.Usagef("call: --group is required")
	case packet.DeliverAfter >= *wait:
		return command.Usagef("call: --deliver-after %v is not shorter than --wait %v: no result could arrive in time", packet.DeliverAfter, *wait)
	case cmd.NArg() > 1:
		return command.Usagef("call: want one file, or - for standard input")
	case cmd.NArg() == 1:
		file = cmd.Arg(0)
	}
	if packet.Content, err = readContent(cmd.In, file); err != nil {
		return err
	}
	if err := wire.CheckEncoding(uint8(packet.ContentEncoding), packet.Content); err != nil {
		return command.Usagef("call: --encoding: %v", err)
	}
	packet.Traceparent = command.InheritedTraceparent(cmd.Streams)
	traces, flush := command.StartTracing(cmd)
	defer flush()
	c, err := command.DialClient(ctx, cmd.Streams, cmd.Addr, traces)
	if err != nil {
		return err
	}
	defer c.Close()
	sent := packet
	if sent.PacketID == "" && !sent.IDByContent {
		sent.PacketID = rand.Text()
	}
	goesOn := leftRunning(ctx, &sent, *group)
	if cmd.OfProcess {
		defer printAtSignal(ctx, cmd.Err, "\nwaystation: call: interrupted. "+goesOn)()
	}
	limited, cancel := context.WithTimeout(ctx, *wait)
	defer cancel()
	f := &follower{cmd: cmd}
	var x *client.PacketResult
	if *follow {
		x, err = f.follow(c.FollowCall(limited, &sent, *group))
	} else {
		x, err = outcomeOf(c.Call(limited, &sent, *group))
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil:
		f.endLine()
		return fmt.Errorf("%w. %s", noResultError(ctx, cmd, &packet, *group, *wait), goesOn)
	case err != nil:
		return classifyClientError(err)
	}
	return f.showResult(x)
}

// outcomeOf returns a result instead of an error if the error only says that the packet is dead, cancelled or superseded.
func outcomeOf(x *client.PacketResult, err error) (*client.PacketResult, error) {
	if dead, ok := errors.AsType[*client.DeadError](err); ok {
		return &dead.PacketResult, nil
	}
	if cancelled, ok := errors.AsType[*client.CancelledError](err); ok {
		return &cancelled.PacketResult, nil
	}
	if superseded, ok := errors.AsType[*client.SupersededError](err); ok {
		return &superseded.PacketResult, nil
	}
	return x, err
}

// noResultError returns the error for a call that timed out. It explains why the packet may be waiting, and how to repeat the call.
func noResultError(ctx context.Context, cmd *command.Invocation, p *client.Packet, group string, wait time.Duration) error {
	again := "calling again would send a second packet: give --id to make a call repeatable"
	if p.PacketID != "" {
		again = "call again under the same --id"
	} else if p.IDByContent {
		again = "call again with the same content and flags"
	}
	why := "`group list" + command.NamespaceArg(ctx) + "` shows whether the group has workers, and what limits it"
	if !p.Unordered { // an unordered packet shares its repository with no other packet
		why = whyWaiting(ctx, cmd.Node, p.RepoID, group)
	}
	return fmt.Errorf("call: no result within %v: %s; %s", wait, why, again)
}

// classifyClientError turns a client's connection error into a command.UnreachableError, and returns other errors
// unchanged.
func classifyClientError(err error) error {
	switch client.ErrorCode(err) {
	case client.CodeUnavailable, client.CodeUnknown:
		return &command.UnreachableError{Message: err.Error()}
	}
	return err
}

func runResult(ctx context.Context, cmd *command.Invocation) error {
	group := cmd.String("group", "", "`GROUP` whose worker returned the result (required)")
	follow := followFlag(cmd.FlagSet)
	name := packetFlags(ctx, cmd, "")
	if err := cmd.ParseFlags("REPO PACKET --group GROUP [flags]"); err != nil {
		return err
	}
	if *group == "" || cmd.NArg() == 0 {
		return command.Usagef("result: want a repository, a packet's id or sequence, and --group")
	}
	p, err := name()
	if err != nil {
		return err
	}
	c, err := command.DialClient(ctx, cmd.Streams, cmd.Addr)
	if err != nil {
		return err
	}
	defer c.Close()
	limited, cancel := context.WithTimeout(ctx, command.CallTimeout)
	defer cancel()
	f := &follower{cmd: cmd, id: p.id}
	var x *client.PacketResult
	switch {
	case *follow && p.sequence != 0:
		x, err = f.follow(c.Follow(ctx, p.repo, p.sequence, *group))
	case *follow && p.byID:
		x, err = f.follow(c.FollowID(ctx, p.repo, p.id, *group))
	case *follow:
		x, err = f.follow(c.FollowOf(ctx, p.repo, p.id, *group))
	case p.sequence != 0:
		x, err = c.Result(limited, p.repo, p.sequence, *group)
	case p.byID:
		x, err = c.ResultID(limited, p.repo, p.id, *group)
	default:
		x, err = c.ResultOf(limited, p.repo, p.id, *group)
	}
	if err != nil {
		return classifyClientError(noteUnknownRepo(limited, cmd, p.repo, err))
	}
	if err = f.showResult(x); x.State == client.ResultPending && !cmd.JSON() {
		position, limit := positionText(limited, cmd, *group, x.RepoID, x.Sequence)
		if text := strings.Trim(limit+"; "+position, "; "); text != "" {
			return fmt.Errorf("%w: %s", err, text)
		}
	}
	return err
}

// noteUnknownRepo adds a hint to the error for an unknown packet if the repository is unknown too. The node reports only the
// packet, although the likely cause is then a mistyped name.
func noteUnknownRepo(ctx context.Context, cmd *command.Invocation, repo string, err error) error {
	e, ok := errors.AsType[*client.Error](err)
	if !ok || e.Code != client.CodeNotFound || e.Field != "packet_id" && e.Field != "sequence" {
		return err
	}
	code, _ := cmd.Node.InvokeWithCode(ctx, waystationv1.Waystation_GetRepository_FullMethodName,
		&waystationv1.GetRepositoryRequest{RepoId: repo}, &waystationv1.GetRepositoryResponse{}, nil)
	if code != codes.NotFound {
		return err
	}
	return fmt.Errorf("%w. The repository %q does not exist, or has had only unordered packets: compare the name with the sender's receipt", err, repo)
}

// showResult prints a worker's result unchanged. It fails if the packet is dead, cancelled, superseded
// or not settled yet.
func showResult(cmd *command.Invocation, x *client.PacketResult) error {
	if cmd.JSON() {
		if err := command.PrintJSON(cmd.Out, resultJSON(x)); err != nil {
			return err
		}
	}
	switch {
	case x.Err() != nil && !cmd.JSON():
		return x.Err()
	case x.State == client.ResultPending && !cmd.JSON():
		return fmt.Errorf("packet %d of %s is not settled yet", x.Sequence, x.RepoID)
	case x.State != client.ResultDone:
		return errors.Join(command.ErrReported, x.Err())
	case cmd.JSON():
		return nil
	}
	if !x.Kept {
		fmt.Fprintf(cmd.Err, "waystation: packet %d of %s is done, and there is no result: the worker returned none, or it has expired. "+
			"To store a command's output, use `work --keep-output`\n", x.Sequence, command.Printable(x.RepoID))
	}
	if _, err := cmd.Out.Write(x.Value); err != nil {
		return fmt.Errorf("write result: %w", err)
	}
	return nil
}

func resultJSON(x *client.PacketResult) json.RawMessage {
	p := &waystationv1.PacketResult{
		RepoId: x.RepoID, Sequence: x.Sequence, Group: x.Group, State: string(x.State), Reason: x.Reason, Attempts: x.Attempts, LastError: x.LastError,
		SupersededBy: x.SupersededBy,
	}
	if x.Kept {
		p.Result = append([]byte{}, x.Value...)
	}
	if !x.ExpiresAt.IsZero() {
		p.ExpiresAt = timestamppb.New(x.ExpiresAt)
	}
	without := []string{"duplicate"} // omit this field, because client.PacketResult does not have it
	if !x.ContentDiffers {
		without = append(without, "content_differs")
	}
	return apijson.Options{Without: without}.Append(nil, &waystationv1.CallResponse{Result: p, Receipt: &waystationv1.Receipt{PacketId: x.PacketID, ContentDiffers: x.ContentDiffers}})
}
