package cli

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// packetName identifies a packet. It is parsed from a command's operands REPO and PACKET, or from an unordered packet's NAME#ID.
type packetName struct {
	repo     string
	shown    string // the repository as the user has named it
	id       string // the packet id, or "" if the packet is selected by sequence only
	sequence uint64
	byID     bool // --by-id was given, so a numeric id is never treated as a sequence
}

// orSequence reports whether p.id should be tried as a sequence number when no packet has that id.
func (p packetName) orSequence() bool {
	n, err := strconv.ParseUint(p.id, 10, 64)
	return !p.byID && err == nil && n != 0 && strconv.FormatUint(n, 10) == p.id
}

// packetFlags defines --by-id and --sequence, and adds the given text to the help of --sequence. The returned function reads the operands.
func packetFlags(ctx context.Context, cmd *command.Invocation, more string) (read func() (packetName, error)) {
	byID := cmd.Bool("by-id", false, "treat PACKET as a packet id, even if it is a number")
	bySequence := cmd.Bool("sequence", false, "treat PACKET as a sequence number"+more+" (default: as a packet id, and as a sequence number if no such id is known)")
	return func() (packetName, error) {
		repo, packet := cmd.Arg(0), cmd.Arg(1)
		name, id, unordered := cmd.FindUnordered(ctx, repo)
		if unordered {
			repo = wire.UnorderedRepo(name, id)
		}
		sequence, err := strconv.ParseUint(packet, 10, 64)
		switch {
		case unordered && cmd.NArg() == 1:
			return packetName{repo: repo, shown: cmd.Arg(0), id: id, byID: true}, nil
		case id != "" && cmd.NArg() == 1:
			return packetName{}, command.Usagef("%s: %q names both a repository and an unordered packet: add the id of a packet in that repository, or name the unordered packet as %s %s",
				cmd.Name(), repo, command.ShellWord(wire.UnorderedRepo(name, id)), command.ShellWord(id))
		case cmd.NArg() == 1 && strings.Contains(strings.Trim(repo, "#"), "#"):
			return unconfirmedPacket(ctx, cmd, repo)
		case cmd.NArg() != 2 || packet == "":
			return packetName{}, command.Usagef("%s: want a repository, and a packet's id or sequence", cmd.Name())
		case *byID && *bySequence:
			return packetName{}, command.Usagef("%s: want --by-id or --sequence, not both", cmd.Name())
		case *bySequence && (err != nil || sequence == 0):
			return packetName{}, command.Usagef("%s: --sequence with %q: want a whole number from 1", cmd.Name(), packet)
		case *bySequence:
			return packetName{repo: repo, shown: cmd.Arg(0), sequence: sequence}, nil
		}
		return packetName{repo: repo, shown: cmd.Arg(0), id: packet, byID: *byID}, nil
	}
}

// unconfirmedPacket reads a NAME#ID that the cluster has not confirmed. If the lookup was refused or has failed, it returns the packet
// anyway, so that the command's own call reports the cause, such as the permission that it needs.
func unconfirmedPacket(ctx context.Context, cmd *command.Invocation, shown string) (packetName, error) {
	at := 1 + strings.Index(shown[1:], "#")
	name, id := shown[:at], shown[at+1:]
	q := &waystationv1.GetRepositoryRequest{RepoId: shown}
	switch code, err := cmd.Node.InvokeWithCode(ctx, waystationv1.Waystation_GetRepository_FullMethodName, q, &waystationv1.GetRepositoryResponse{}, nil); {
	case code == codes.OK:
		return packetName{}, command.Usagef("%s: %q is a repository: add a packet's id or sequence", cmd.Name(), shown)
	case code == codes.NotFound && strings.HasPrefix(err.Error(), "repo_id:"): // otherwise the namespace is missing
		return packetName{}, fmt.Errorf("%s: %q has no unordered packet with the id %q%s: it was never sent, or is finished and forgotten. Name an ordered packet with two words: %s %s",
			cmd.Name(), name, id, cmd.Node.InNamespace(ctx), command.ShellWord(name), command.ShellWord(id))
	}
	return packetName{repo: wire.UnorderedRepo(name, id), shown: shown, id: id, byID: true}, nil
}

// parsePacketOperands parses the arguments of a command that acts on one packet.
func parsePacketOperands(ctx context.Context, cmd *command.Invocation, more string) (packetName, error) {
	read := packetFlags(ctx, cmd, more)
	if err := cmd.ParseFlags("REPO PACKET [flags]"); err != nil {
		return packetName{}, err
	}
	return read()
}

// shownName returns a repository's printable name, which is NAME#ID for an unordered packet.
func shownName(ctx context.Context, cmd *command.Invocation, repo string) string {
	return cmd.ShownNames(ctx, &waystationv1.GetRepositoryResponse{RepoId: repo}).Replace(command.Printable(repo))
}
