package cli

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/node/internal/backup/deadfile"
	"github.com/waystation/waystation/node/internal/command"
)

// maxLineBytes limits a line of an export: the largest packet in base64, plus the other fields.
const maxLineBytes = 16 << 20

func runDeadImport(ctx context.Context, cmd *command.Invocation) error {
	timeout := timeoutFlag(cmd.FlagSet)
	same := cmd.Bool("same-ids", false, "send the packets with their original ids. Otherwise each id is derived from the dead letter's cluster, group and sequence, so that the packet is not a duplicate of the original and a second import of the file has no effect")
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
	out := &sender{client: c, timeout: *timeout, output: cmd.Format, out: cmd.Out, stderr: cmd.Err}
	destination := func() string { return notes.destination(command.NamespaceOf(ctx), cmd.Changed("namespace")) }
	err = out.run(ctx, func(yield func(packetInput) bool) {
		n := 0
		for x := range clients.routed(ctx, out, deadLetterInputs(in, *same, &notes), destination) {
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
		lines := bufio.NewScanner(in)
		lines.Buffer(nil, maxLineBytes)
		n := 0
		for lines.Scan() {
			n++
			text := bytes.TrimSpace(bytes.TrimPrefix(lines.Bytes(), []byte("\ufeff"))) // some editors write a byte order mark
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

func parseDeadLetter(text []byte, sameID bool) (client.Packet, error) {
	if !utf8.Valid(text) { // the decoder would silently replace invalid bytes
		return client.Packet{}, errors.New("is not UTF-8: save the file as UTF-8")
	}
	var line deadfile.Line
	in := json.NewDecoder(bytes.NewReader(text))
	in.DisallowUnknownFields() // a misspelt field name would leave the content empty
	err := in.Decode(&line)
	if _, corrupt := errors.AsType[base64.CorruptInputError](err); corrupt {
		return client.Packet{}, errors.New("content is not valid base64; text goes into the field text")
	}
	if _, mistyped := errors.AsType[*json.UnmarshalTypeError](err); mistyped { // rename the types, so that the message is the same as in earlier releases
		err = errors.New(strings.NewReplacer(
			"deadfile.Line", "cli.deadLetterLine", "field Line.", "field deadLetterLine.", "deadfile.Failure", "cli.failureLine", "field Failure.", "field failureLine.",
		).Replace(err.Error()))
	}
	if err == nil && in.More() {
		err = errors.New("a second value follows on the same line: write one dead letter a line")
	}
	if err != nil {
		return client.Packet{}, fmt.Errorf("is not a dead letter as `dead export` writes it: %w", err)
	}
	if err := checkFields(text); err != nil {
		return client.Packet{}, err
	}
	if line.Text != "" {
		if len(line.Content) > 0 {
			return client.Packet{}, errors.New("has both content and text: leave one of them out")
		}
		if compressed := indexFold(line.ContentEncoding, wire.EncodingNames()) > 0; compressed {
			return client.Packet{}, fmt.Errorf("text is not compressed with %s: remove content_encoding", line.ContentEncoding)
		}
		line.Content = []byte(line.Text)
	}
	if !sameID {
		if line.ClusterID == "" || line.Group == "" || line.Sequence == 0 {
			return client.Packet{}, errors.New("cluster_id, group and sequence are needed to derive a packet id; add them, or use --same-ids")
		}
		origin := line.ClusterID
		if line.Namespace != "" && line.Namespace != namespace.DefaultName {
			origin += "." + line.Namespace
		}
		line.PacketID = fmt.Sprintf("dead/%s/%s/%d", origin, line.Group, line.Sequence)
		line.IDWindow = "" // a repeated import must find the new id
	}
	p, err := line.Packet()
	p.Root = wire.UnknownRoot // an imported packet must not supersede others, because they may be newer
	return p, err
}

// checkFields refuses a line that has neither content nor text, or that has a field twice, of which
// the decoder would keep only the last. Like the decoder, it ignores the case of names.
func checkFields(line []byte) error {
	in := json.NewDecoder(bytes.NewReader(line))
	seen := make(map[string]bool)
	_, err := in.Token() // the opening brace
	for err == nil && in.More() {
		var name json.Token
		if name, err = in.Token(); err != nil {
			break
		}
		field := strings.ToLower(fmt.Sprint(name))
		if seen[field] {
			return fmt.Errorf("has the field %s twice: leave one of them out", field)
		}
		seen[field] = true
		var value json.RawMessage
		err = in.Decode(&value)
	}
	if err == nil && !seen["content"] && !seen["text"] {
		err = errors.New("has neither content nor text")
	}
	return err
}
