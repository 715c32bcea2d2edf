package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/node/api"
)

// sendTimeout is how long a packet is tried for: a script should get to know.
const sendTimeout = 30 * time.Second

// maxUnacknowledged is how many packets are on their way while the first's receipt is awaited.
const maxUnacknowledged = 64

// sender sends packets in order and prints their receipts.
type sender struct {
	client *client.Client
	output string
	out    io.Writer
	stderr io.Writer
}

// packetInput is one packet to be sent, and what it is called until it has a receipt.
type packetInput struct {
	name string
	load func() (client.Packet, error)
}

// fileInputs are the packets of a command line: each has a file's content.
func fileInputs(packet client.Packet, s Streams, names []string) iter.Seq[packetInput] {
	return func(yield func(packetInput) bool) {
		for _, name := range names {
			load := func() (client.Packet, error) {
				content, err := readContent(s.In, name)
				if name == "-" && err == nil && len(content) == 0 { // the command before a pipe may have failed
					fmt.Fprintln(s.Err, "waystation: standard input was empty: the packet has no content")
				}
				p := packet
				p.Content = content
				if err == nil {
					err = api.CheckEncoding(uint8(p.ContentEncoding), content)
				}
				return p, err
			}
			if !yield(packetInput{name, load}) {
				return
			}
		}
	}
}

func runSend(ctx context.Context, s Streams, args []string) error {
	fs, output := newFlagSet("send")
	addr := addrFlag(fs)
	o := sendFlags(fs)
	if err := parseFlags(fs, args, "send --repo REPO [flags] [FILE…|-]"); err != nil {
		return err
	}
	packet, err := o.packet(fs)
	if err != nil {
		return err
	}
	names := fs.Args()
	if len(names) == 0 {
		names = []string{"-"}
	}
	if len(names) > 1 && packet.PacketID != "" {
		return usagef("send: --id names one packet, and there are %d files", len(names))
	}
	if first := slices.Index(names, "-"); first >= 0 && slices.Contains(names[first+1:], "-") {
		return usagef("send: - is given twice: standard input can be read only once")
	}
	if err := checkFiles(names, uint8(packet.ContentEncoding)); err != nil {
		return usagef("%v", err)
	}
	c, err := dialClient(ctx, s, *addr, client.WithRetry(retryWithin(sendTimeout)), (&refusalNotifier{stderr: s.Err, command: "send"}).option())
	if err != nil {
		return err
	}
	defer c.Close()
	return (&sender{client: c, output: *output, out: s.Out, stderr: s.Err}).run(ctx, fileInputs(packet, s, names))
}

func retryWithin(limit time.Duration) client.RetryPolicy {
	p := client.DefaultRetryPolicy()
	p.GiveUpAfter = limit
	return p
}

type sendOptions struct {
	repo, id, priority, kind, encoding string
	meta                               []string
	ttl, delay                         time.Duration
}

func sendFlags(fs *pflag.FlagSet) *sendOptions {
	o := &sendOptions{}
	fs.StringVar(&o.repo, "repo", "", "repository `REPO` that the packets belong to (required)")
	fs.StringVar(&o.id, "id", "", "packet `ID`; a second packet with the same id is a duplicate and is not stored")
	fs.StringVar(&o.priority, "priority", "normal", "`NAME` of the priority: normal, high or low")
	fs.StringVar(&o.kind, "kind", "", "`NAME` of the packet's kind, for metrics and routing")
	fs.StringArrayVar(&o.meta, "meta", nil, "packet metadata as `KEY=VALUE`; repeatable")
	fs.StringVar(&o.encoding, "encoding", "identity", "`FORMAT` in which the content is already compressed: identity, gzip or zstd")
	fs.DurationVar(&o.ttl, "ttl", 0, "time to live: the packet becomes a dead letter after `DURATION`")
	fs.DurationVar(&o.delay, "deliver-after", 0, "delay the delivery by `DURATION`")
	return o
}

func (o *sendOptions) packet(fs *pflag.FlagSet) (client.Packet, error) {
	p := client.Packet{
		RepoID: o.repo, PacketID: o.id, Kind: o.kind, TimeToLive: o.ttl, DeliverAfter: o.delay, CreatedAt: time.Now(),
	}
	if o.repo == "" {
		return p, usagef("%s: --repo is required: name a repository, as in --repo acme/api", fs.Name())
	}
	priority, ok := indexFold(o.priority, "normal", "high", "low")
	if !ok {
		return p, usagef("%s: --priority %q: want normal, high or low", fs.Name(), o.priority)
	}
	encoding, ok := indexFold(o.encoding, "identity", "gzip", "zstd")
	if !ok {
		return p, usagef("%s: --encoding %q: want identity, gzip or zstd", fs.Name(), o.encoding)
	}
	p.Priority, p.ContentEncoding = client.Priority(priority), client.ContentEncoding(encoding)
	for _, pair := range o.meta {
		k, v, ok := strings.Cut(pair, "=")
		if !ok || k == "" {
			return p, usagef("%s: --meta %q: want key=value", fs.Name(), pair)
		}
		if p.Metadata == nil {
			p.Metadata = make(map[string]string)
		}
		if _, twice := p.Metadata[k]; twice {
			return p, usagef("%s: --meta %s is given twice: a packet has one value for each key", fs.Name(), k)
		}
		p.Metadata[k] = v
	}
	return p, nil
}

func indexFold(name string, names ...string) (uint8, bool) {
	for i, n := range names {
		if strings.EqualFold(n, name) {
			return uint8(i), true
		}
	}
	return 0, false
}

// sendResult is what became of one packet.
type sendResult struct {
	name    string
	receipt client.Receipt
	err     error
}

// run sends the packets in order, several on their way at a time, and prints their
// receipts in the same order. After the first that is not accepted it sends no more, and
// still prints the receipts of those that were on their way.
func (s *sender) run(ctx context.Context, items iter.Seq[packetInput]) error {
	queue := make(chan chan sendResult, maxUnacknowledged)
	var refused atomic.Bool
	var next string // the first that was not sent, and how many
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
			done := make(chan sendResult, 1)
			s.send(ctx, it, done)
			select {
			case queue <- done:
			case <-ctx.Done():
				canceled = ctx.Err()
				return
			}
		}
	}()
	var failed errorList
	for done := range queue {
		select {
		case a := <-done:
			if err := s.print(a); err != nil {
				refused.Store(true)
				failed = append(failed, err)
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if canceled != nil {
		return canceled
	}
	if unsent > 0 {
		failed = append(failed, fmt.Errorf("not sent after that: %d, from %s on: send them again", unsent, next))
	}
	return failed.err()
}

// errorList are said a line each.
type errorList []error

// err is one error of all, which says that no node could be reached if the first does.
func (f errorList) err() error {
	if len(f) == 0 {
		return nil
	}
	lines := make([]string, len(f))
	for i, err := range f {
		lines[i] = err.Error()
	}
	text := strings.Join(lines, "\nwaystation: ")
	if _, unreachable := errors.AsType[*unreachableError](f[0]); unreachable {
		return &unreachableError{text}
	}
	return errors.New(text)
}

// send loads one packet and hands it to the client; done gets its answer.
func (s *sender) send(ctx context.Context, it packetInput, done chan sendResult) {
	p, err := it.load()
	if err != nil {
		done <- sendResult{name: it.name, err: err}
		return
	}
	err = s.client.PublishAsync(ctx, &p, func(r client.Receipt, err error) { done <- sendResult{name: it.name, receipt: r, err: err} })
	if err != nil {
		done <- sendResult{name: it.name, err: err}
	}
}

// maxReadBytes is what is read of a file: beyond the limit of any node, so that
// the node refuses what is too large, in its words.
const maxReadBytes = 8<<20 + 1

// checkFiles looks at all files before the first is sent, so that a slip in one name does
// not leave half of them sent. What is no regular file, such as a pipe, can be read once.
func checkFiles(names []string, encoding uint8) error {
	var wrong errorList
	for _, name := range names {
		if name == "-" {
			continue
		}
		if err := checkFile(name, encoding); err != nil {
			wrong = append(wrong, fmt.Errorf("send %s: %w; nothing was sent", name, err))
		}
	}
	return wrong.err()
}

func checkFile(name string, encoding uint8) error {
	info, err := os.Stat(name)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return errors.New("there is no such file: correct its name or leave it out")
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
	return api.CheckEncoding(encoding, begin[:n])
}

func readContent(in io.Reader, file string) ([]byte, error) {
	if file != "-" {
		f, err := os.Open(file)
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

func (s *sender) print(a sendResult) error {
	if a.err != nil {
		return sendFailure(a)
	}
	r := a.receipt
	if r.DeadGroup != "" {
		fmt.Fprintf(s.stderr, "waystation: %s #%d is a dead letter of group %s and was not sent again: `dead redrive --group %s --repo %s --sequence %d` delivers it again\n",
			printable(r.RepoID), r.Sequence, printable(r.DeadGroup), shellWord(r.DeadGroup), shellWord(r.RepoID), r.DeadSequence)
	}
	if s.output == "json" {
		return printJSON(s.out, api.ReceiptJSON{
			RepoID: r.RepoID, PacketID: r.PacketID, Sequence: r.Sequence, Duplicate: r.Duplicate, ContentDiffers: r.ContentDiffers,
			DeadGroup: r.DeadGroup, DeadSequence: r.DeadSequence,
		})
	}
	line := fmt.Sprintf("%s %d", printable(r.RepoID), r.Sequence)
	if r.PacketID != "" {
		line += " " + printable(r.PacketID)
	}
	if r.Duplicate {
		line += " duplicate"
	}
	if r.ContentDiffers {
		line += " (of other content)"
	}
	if _, err := fmt.Fprintln(s.out, line); err != nil {
		return fmt.Errorf("write receipt: %w", err)
	}
	return nil
}

func sendFailure(a sendResult) error {
	err := fmt.Errorf("send %s: %w", a.name, a.err)
	if code := client.ErrorCode(a.err); code == client.CodeUnavailable || code == client.CodeUnknown {
		return &unreachableError{err.Error()}
	}
	return err
}
