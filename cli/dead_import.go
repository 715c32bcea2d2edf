package cli

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"os"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/plaintext"
	"github.com/waystation/waystation/node/backup/deadfile"
)

// maxLineBytes limits a line of an export: the largest packet in base64, plus the other fields.
const maxLineBytes = 16 << 20

func runDeadImport(ctx context.Context, cmd *command.Invocation) error {
	timeout := timeoutFlag(cmd.FlagSet)
	same := cmd.Bool("same-ids", false, "send the packets with their original ids. Otherwise each id is derived from the dead letter's cluster, group and sequence and from the packet, so that the packet is not a duplicate of the original, and a second import sends only the lines that were changed")
	if err := cmd.ParseOperands("[flags] FILE|-", 1, "want one file, or - for standard input"); err != nil {
		return err
	}
	in := cmd.In
	if name := cmd.Arg(0); name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return fmt.Errorf("dead import: %w", err)
		}
		defer f.Close()
		in = f
	}
	clients := &importClients{dial: func(ctx context.Context) (*client.Client, error) {
		return dialWithin(ctx, *timeout, func(ctx context.Context) (*client.Client, error) {
			return command.DialWithNamespace(ctx, cmd.Streams, cmd.Addr, (&command.RefusalNotifier{Stderr: cmd.Err, Command: "dead import"}).Option())
		})
	}}
	defer clients.close()
	if _, err := command.FindNodesAndNamespace(ctx, cmd.Streams, cmd.Addr); err != nil {
		return err
	}
	c, err := clients.get(ctx, command.NamespaceOf(ctx))
	if err != nil {
		return err
	}
	var notes importNotes
	destination := func() string { return notes.destination(command.NamespaceOf(ctx), cmd.Changed("namespace")) }
	check := importCheck{node: cmd.Node, clients: clients, timeout: *timeout, destination: destination}
	in, again := readTwice(in)
	if err := check.run(ctx, deadLetterInputs(in, *same, &notes)); err != nil {
		return err
	}
	notes = importNotes{}
	out := &sender{client: c, timeout: *timeout, output: cmd.Format, out: cmd.Out, stderr: cmd.Err, failsOnOtherContent: true}
	err = out.run(ctx, func(yield func(packetInput) bool) {
		n := 0
		for x := range clients.routed(ctx, out, deadLetterInputs(again, *same, &notes), destination) {
			if n++; !yield(x) {
				return
			}
		}
		if n == 0 {
			fmt.Fprintln(cmd.Err, "waystation: dead import: the file has no dead letters")
		}
	})
	if notes.unconfirmed > 0 {
		fmt.Fprintf(cmd.Err, "waystation: %d of these packets were accepted just before the node ended, and their senders may not have received a receipt. "+
			"Packets that their senders resent are now stored twice.\n", notes.unconfirmed)
	}
	return err
}

// deadLetterInputs yields the packets of an exported file. It updates notes before each.
func deadLetterInputs(in io.Reader, sameIDs bool, notes *importNotes) iter.Seq[packetInput] {
	return func(yield func(packetInput) bool) {
		lines := bufio.NewScanner(plaintext.NewReader(in))
		lines.Buffer(nil, maxLineBytes)
		n := 0
		for lines.Scan() {
			n++
			text := bytes.TrimSpace(bytes.TrimPrefix(lines.Bytes(), []byte("\ufeff"))) // each of several joined files may have a byte order mark
			if len(text) == 0 {
				continue
			}
			p, err := parseDeadLetter(text, sameIDs)
			notes.Namespace, notes.Reason = "", ""
			if err == nil && json.Unmarshal(text, notes) == nil && notes.Reason == deadfile.ReasonUnconfirmed {
				notes.unconfirmed++
			}
			if !yield(packetInput{fmt.Sprintf("line %d", n), func() (client.Packet, error) { return p, err }}) {
				return
			}
		}
		if err := lines.Err(); err != nil {
			yield(packetInput{fmt.Sprintf("line %d", n+1), func() (client.Packet, error) { return client.Packet{}, err }})
		}
	}
}
