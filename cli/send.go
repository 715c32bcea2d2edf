package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/integrations/outbox"
	"github.com/waystation/waystation/integrations/outbox/outboxcmd"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// fileInputs yields one packet for each named file.
func fileInputs(packet client.Packet, s command.Streams, names []string) iter.Seq[packetInput] {
	return func(yield func(packetInput) bool) {
		for _, name := range names {
			load := func() (client.Packet, error) {
				content, err := readContent(s.In, name)
				if name == "-" && err == nil && len(content) == 0 { // the command before the pipe may have failed
					fmt.Fprintln(s.Err, "waystation: standard input was empty: the packet has no content")
				}
				p := packet
				p.Content = content
				if err == nil {
					err = wire.CheckEncoding(uint8(p.ContentEncoding), content)
				}
				return p, err
			}
			if !yield(packetInput{name, load}) {
				return
			}
		}
	}
}

func runSend(ctx context.Context, cmd *command.Invocation) error {
	o := sendFlags(cmd.FlagSet)
	readTimer := timerFlags(cmd.FlagSet)
	timeout := timeoutFlag(cmd.FlagSet)
	outboxDir := cmd.String("outbox", "", "store the packets in the folder `DIR` and return; a background process sends them in order and once, as soon as a node answers")
	if err := cmd.ParseFlags("--repo REPO [flags] [FILE…|-]"); err != nil {
		return err
	}
	packet, err := o.packet(cmd.FlagSet)
	if err = cmp.Or(err, readTimer(&packet), textAsInput(cmd, cmd.Args())); err != nil {
		return err
	}
	names := cmd.Args()
	if len(names) == 0 {
		names = []string{"-"}
	}
	if len(names) > 1 && packet.PacketID != "" {
		return command.Usagef("send: --id names one packet, and there are %d files", len(names))
	}
	if first := slices.Index(names, "-"); first >= 0 && slices.Contains(names[first+1:], "-") {
		return command.Usagef("send: - is given twice: standard input can be read only once")
	}
	if err := checkFiles(names, uint8(packet.ContentEncoding)); err != nil {
		return command.Usagef("%v", err)
	}
	packet.Traceparent = command.InheritedTraceparent(cmd.Streams)
	if *outboxDir != "" {
		return outboxcmd.SendToOutbox(cmd, *outboxDir, packet, func(yield func(outbox.Packet, error) bool) {
			for input := range fileInputs(packet, cmd.Streams, names) {
				if p, err := input.load(); !yield(outbox.Packet{Packet: p}, err) {
					return
				}
			}
		}, len(names))
	}
	traces, flush := command.StartTracing(cmd)
	defer flush()
	c, err := dialWithin(ctx, *timeout, func(ctx context.Context) (*client.Client, error) {
		return command.DialClient(ctx, cmd.Streams, cmd.Addr, (&command.RefusalNotifier{Stderr: cmd.Err, Command: "send"}).Option(), traces)
	})
	if err != nil {
		return err
	}
	defer c.Close()
	if cmd.OfProcess {
		defer printAtSignal(ctx, cmd.Err, "\nwaystation: send: interrupted. Packets without a receipt may have been stored too, and sending them again without an id could store them twice")()
	}
	return (&sender{client: c, timeout: *timeout, output: cmd.Format, out: cmd.Out, stderr: cmd.Err}).run(ctx, fileInputs(packet, cmd.Streams, names))
}

// timeoutFlag defines --timeout. There is a limit by default, so that a script gets an error instead of waiting forever.
func timeoutFlag(fs *pflag.FlagSet) *time.Duration {
	return fs.Duration("timeout", 30*time.Second, "give up when the connection or the next receipt takes longer than `DURATION`; 0 waits for receipts without a limit")
}

// dialWithin calls the dial function with the time limit from --timeout.
func dialWithin(ctx context.Context, timeout time.Duration, dial func(context.Context) (*client.Client, error)) (*client.Client, error) {
	if timeout < 0 {
		return nil, command.Usagef("--timeout %v: want a duration such as 30s, or 0 for no limit", timeout)
	}
	limited, cancel := context.WithTimeout(ctx, cmp.Or(timeout, math.MaxInt64))
	defer cancel()
	c, err := dial(limited)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		err = &command.UnreachableError{Message: fmt.Sprintf("no connection within %v (--timeout), so nothing was sent: see `status`", timeout)}
	}
	return c, err
}

type sendOptions struct {
	repo, id, priority, kind, encoding string
	meta                               []string
	ttl, delay, idWindow               time.Duration
	cost                               uint32
	unordered, idByContent, forgetIdle bool
	firstWins                          bool
}

func sendFlags(fs *pflag.FlagSet) *sendOptions {
	o := &sendOptions{}
	fs.StringVar(&o.repo, "repo", "", "repository `REPO` that the packets belong to (required)")
	contentFlag(fs)
	fs.StringVar(&o.id, "id", "", "packet `ID`; a resend with the same id is a duplicate and is not stored, and another kind or content is refused")
	fs.BoolVar(&o.firstWins, "first-wins", false, "drop the packet as a duplicate if its --id is known, even if the first packet has another kind or content")
	fs.StringVar(&o.priority, "priority", "normal", "`NAME` of the priority: "+wire.PriorityChoices()+"; high gets most turns, but not all")
	fs.StringVar(&o.kind, "kind", "", "`NAME` of the packet's kind, for metrics and routing")
	fs.StringArrayVar(&o.meta, "meta", nil, "packet metadata as `KEY=VALUE`; repeatable")
	fs.StringVar(&o.encoding, "encoding", "identity", "`FORMAT` in which the content is already compressed: identity, gzip or zstd")
	fs.DurationVar(&o.ttl, "ttl", 0, "time to live: the packet becomes a dead letter after `DURATION`")
	fs.DurationVar(&o.delay, "deliver-after", 0, "delay the delivery by `DURATION`; also spelt --delay. The repository's later packets wait behind this one, but not behind a timer (send --in)")
	fs.DurationVar(&o.delay, "delay", 0, "")
	fs.Lookup("delay").Hidden = true
	fs.Uint32Var(&o.cost, "cost", 0, "expected cost `N` of each packet, which counts against a group's --budget (default 1)")
	fs.BoolVar(&o.unordered, "unordered", false, "let each packet be processed independently of the repository's others, and leave no record once its id and result have expired")
	fs.BoolVar(&o.idByContent, "id-by-content", false, "derive the id from the content, kind and metadata, so that a repeated packet is a duplicate and has the stored result")
	fs.DurationVar(&o.idWindow, "id-window", 0, "remember the id for exactly `DURATION`, even if the packet waits longer")
	fs.BoolVar(&o.forgetIdle, "forget-idle", false, "if the repository is new, leave no record of it once it is idle")
	return o
}

func contentFlag(fs *pflag.FlagSet) {
	fs.String("text", "", "send this `TEXT` instead of a file or standard input")
}

// textAsInput puts the value of --text, if it was given, in the place of standard input. It refuses files beside it.
func textAsInput(cmd *command.Invocation, files []string) error {
	if !cmd.Changed("text") {
		return nil
	}
	if len(files) > 0 {
		return command.Usagef("%s: both --text and %q give the content: leave one out, or put the whole text in quotes", cmd.Name(), files[0])
	}
	cmd.In = strings.NewReader(cmd.Lookup("text").Value.String())
	return nil
}

func (o *sendOptions) packet(fs *pflag.FlagSet) (client.Packet, error) {
	p := client.Packet{
		RepoID: o.repo, PacketID: o.id, Kind: o.kind, TimeToLive: o.ttl, DeliverAfter: o.delay, CreatedAt: time.Now(),
		Cost: o.cost, Unordered: o.unordered, IDByContent: o.idByContent, IDWindow: o.idWindow, ForgetIdle: o.forgetIdle, FirstWins: o.firstWins,
	}
	if o.idByContent && o.id != "" {
		return p, command.Usagef("%s: want --id or --id-by-content, not both", fs.Name())
	}
	if o.idWindow != 0 && o.id == "" && !o.idByContent && !o.unordered {
		return p, command.Usagef("%s: --id-window needs an id: add --id or --id-by-content", fs.Name())
	}
	if o.cost == 0 && fs.Changed("cost") {
		return p, command.Usagef("%s: --cost 0: a packet costs at least 1; its worker can report a real cost of 0", fs.Name())
	}
	if o.repo == "" {
		return p, command.Usagef("%s: --repo is required: name a repository, as in --repo acme/api", fs.Name())
	}
	priority := indexFold(o.priority, wire.PriorityNames())
	if priority < 0 {
		return p, command.Usagef("%s: --priority %q: want %s", fs.Name(), o.priority, wire.PriorityChoices())
	}
	encoding := indexFold(o.encoding, wire.EncodingNames())
	if encoding < 0 {
		return p, command.Usagef("%s: --encoding %q: want identity, gzip or zstd", fs.Name(), o.encoding)
	}
	p.Priority, p.ContentEncoding = client.Priority(priority), client.ContentEncoding(encoding)
	for _, pair := range o.meta {
		k, v, ok := strings.Cut(pair, "=")
		if !ok || k == "" {
			return p, command.Usagef("%s: --meta %q: want key=value", fs.Name(), pair)
		}
		if p.Metadata == nil {
			p.Metadata = make(map[string]string)
		}
		if _, twice := p.Metadata[k]; twice {
			return p, command.Usagef("%s: --meta %s is given twice: a packet has one value for each key", fs.Name(), k)
		}
		p.Metadata[k] = v
	}
	return p, nil
}

// indexFold returns the index of a name in the list, or -1 if the name is missing. The comparison ignores case.
func indexFold(name string, names []string) int {
	return slices.IndexFunc(names, func(known string) bool { return strings.EqualFold(known, name) })
}

// maxReadBytes limits how much of a file is read. It exceeds every node's limit, so that the node
// refuses oversized content with its own message.
const maxReadBytes = 8<<20 + 1

// checkFiles checks all files before the first is sent, so that one wrong name does not leave half
// of them sent. It skips pipes and other special files, which can be read only once.
func checkFiles(names []string, encoding uint8) error {
	var wrong command.ErrorList
	for _, name := range names {
		if name == "-" {
			continue
		}
		if err := checkFile(name, encoding); err != nil {
			wrong = append(wrong, fmt.Errorf("send %s: %w; nothing was sent", name, err))
		}
	}
	return wrong.Err()
}

var errNoSuchFile = errors.New("there is no such file: correct its name, or give the content with --text or on standard input")

func checkFile(name string, encoding uint8) error {
	info, err := os.Stat(name)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return errNoSuchFile
	case err != nil:
		return err
	case info.IsDir():
		return errors.New("is a folder: name the files in it")
	case !info.Mode().IsRegular():
		return nil
	case info.Size() >= maxReadBytes:
		return fmt.Errorf("content has %d bytes, and the limit is %d: split it", info.Size(), maxReadBytes-1)
	}
	f, err := os.Open(name)
	if err != nil {
		return fmt.Errorf("cannot be read: %w", errors.Unwrap(err))
	}
	defer f.Close()
	begin := make([]byte, 4)
	n, err := io.ReadFull(f, begin)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("cannot be read: %w", err)
	}
	return wire.CheckEncoding(encoding, begin[:n])
}

func readContent(in io.Reader, file string) ([]byte, error) {
	if file != "-" {
		f, err := os.Open(file)
		if errors.Is(err, os.ErrNotExist) {
			return nil, fmt.Errorf("read packet %s: %w", file, errNoSuchFile)
		}
		if err != nil {
			return nil, fmt.Errorf("read packet: %w", err)
		}
		defer f.Close()
		in = f
	}
	content, err := io.ReadAll(io.LimitReader(in, maxReadBytes))
	if err != nil {
		return nil, fmt.Errorf("read packet %s: %w", file, err)
	}
	return content, nil
}
