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
	"time"
	"unicode/utf8"

	"github.com/waystation/waystation/client"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/server"
)

// deadLetterLine is one dead letter in a file: the packet, and why it is dead. What an
// import needs is the packet alone.
type deadLetterLine struct {
	RepoID          string            `json:"repo_id"`
	PacketID        string            `json:"packet_id,omitempty"`
	Content         []byte            `json:"content"`
	Text            string            `json:"text,omitempty"` // instead of Content, for those who write such a file
	ContentEncoding string            `json:"content_encoding,omitempty"`
	Metadata        map[string]string `json:"metadata,omitempty"`
	Priority        string            `json:"priority,omitempty"`
	Kind            string            `json:"kind,omitempty"`
	CreatedAt       time.Time         `json:"created_at,omitzero"`
	Traceparent     string            `json:"traceparent,omitempty"`

	ClusterID string        `json:"cluster_id,omitempty"`
	Group     string        `json:"group,omitempty"`
	Sequence  uint64        `json:"sequence,string,omitempty"`
	Reason    string        `json:"reason,omitempty"`
	Attempts  uint32        `json:"attempts,omitempty"`
	At        time.Time     `json:"at,omitzero"`
	Failures  []failureLine `json:"failures,omitempty"`

	FirstSequence uint64 `json:"first_sequence,string,omitempty"`
	Worker        string `json:"worker,omitempty"`
	WorkerVersion string `json:"worker_version,omitempty"`
}

type failureLine struct {
	At            time.Time `json:"at"`
	Error         string    `json:"error"`
	Silent        bool      `json:"silent,omitempty"`
	Worker        string    `json:"worker,omitempty"`
	WorkerVersion string    `json:"worker_version,omitempty"`
}

// maxLineBytes bounds a line of such a file: the largest packet in base64, and the rest.
const maxLineBytes = 16 << 20

func runDeadExport(ctx context.Context, s Streams, args []string) error {
	fs, _ := newFlagSet("dead export")
	addr := addrFlag(fs)
	req := &waystationv1.ListDeadLettersRequest{Limit: 1000, Packets: true}
	fs.StringVar(&req.Group, "group", "", "`GROUP` whose dead letters to export (required)")
	fs.StringVar(&req.RepoId, "repo", "", "only dead letters of the repository `REPO`")
	fs.StringVar(&req.Reason, "reason", "", "only dead letters with the reason `NAME`: "+deadReasons)
	age := ageFlags(fs)
	if err := parseFlags(fs, args, "dead export --group GROUP [flags] [FILE|-]"); err != nil {
		return err
	}
	if req.GetGroup() == "" || fs.NArg() > 1 {
		return usagef("dead export: --group is required, and there is one file at most")
	}
	var err error
	if req.Since, req.Until, err = age(); err != nil {
		return err
	}
	c, err := dialClient(ctx, s, *addr)
	if err != nil {
		return err
	}
	defer c.Close()
	n, err := connect(ctx, s, *addr)
	if err != nil {
		return err
	}
	p := newFailoverConn(ctx, n, s.Err, "dead export")
	defer p.close()
	about, err := c.Cluster(ctx)
	if err != nil {
		return err
	}
	x := deadExporter{client: c, node: p, req: req, cluster: about.ClusterID}
	name := fs.Arg(0)
	if name == "" || name == "-" {
		err = x.write(ctx, s.Out)
	} else {
		err = writeNewFile(name, func(w io.Writer) error { return x.write(ctx, w) })
	}
	if err != nil {
		return fmt.Errorf("dead export: %w", err)
	}
	fmt.Fprintf(s.Err, "exported: %d\n", x.written)
	if x.missingContent > 0 {
		return fmt.Errorf("dead export: the content of %d dead letters is no longer kept", x.missingContent)
	}
	return nil
}

// writeNewFile has a file written that must not be there yet, and that is whole if it is
// there afterwards.
func writeNewFile(name string, write func(io.Writer) error) (err error) {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() {
		if e := f.Close(); err == nil {
			err = e
		}
		if err != nil {
			err = errors.Join(err, os.Remove(name))
		}
	}()
	buffered := bufio.NewWriter(f)
	if err := write(buffered); err != nil {
		return err
	}
	if err := buffered.Flush(); err != nil {
		return err
	}
	return f.Sync()
}

// deadExporter writes dead letters as lines of JSON.
type deadExporter struct {
	client                  *client.Client
	node                    *failoverConn
	req                     *waystationv1.ListDeadLettersRequest
	cluster                 string
	written, missingContent int
}

func (x *deadExporter) write(ctx context.Context, w io.Writer) error {
	for {
		page, err := callWithFailover(ctx, x.node, waystationv1.WaystationClient.ListDeadLetters, x.req, callTimeout)
		if err != nil {
			return err
		}
		for _, d := range page.GetDead() {
			if err := x.writeLetter(ctx, w, d); err != nil {
				return err
			}
		}
		if page.GetCursor() == "" {
			return nil
		}
		x.req.Cursor = page.GetCursor()
	}
}

func (x *deadExporter) writeLetter(ctx context.Context, w io.Writer, d *waystationv1.DeadLetter) error {
	p := packetFromProto(d.GetPacket())
	if p == nil { // it is gone, or a node of an older build has it, which lists no packets
		info, err := x.client.Lookup(ctx, d.GetRepoId(), d.GetSequence())
		if client.ErrorCode(err) == client.CodeNotFound || err == nil && info.Packet == nil {
			x.missingContent++
			return nil
		}
		if err != nil {
			return err
		}
		p = &info.Packet.Packet
	}
	line := deadLetterLine{
		RepoID: d.GetRepoId(), PacketID: p.PacketID, Content: p.Content, ContentEncoding: p.ContentEncoding.String(), Metadata: p.Metadata,
		Priority: p.Priority.String(), Kind: p.Kind, CreatedAt: p.CreatedAt, Traceparent: p.Traceparent,
		ClusterID: x.cluster, Group: x.req.GetGroup(), Sequence: d.GetSequence(), Reason: d.GetReason(),
		Attempts: d.GetAttempts(), At: d.GetAt().AsTime(),
		FirstSequence: d.GetFirstSequence(), Worker: d.GetWorker(), WorkerVersion: d.GetWorkerVersion(),
	}
	for _, f := range d.GetFailures() {
		line.Failures = append(line.Failures, failureLine{f.GetAt().AsTime(), f.GetError(), f.GetSilent(), f.GetWorker(), f.GetWorkerVersion()})
	}
	x.written++
	return printJSON(w, line)
}

// packetFromProto is what a file of dead letters has of a packet; nil: there is none.
func packetFromProto(p *waystationv1.CodePacket) *client.Packet {
	if p == nil {
		return nil
	}
	out := &client.Packet{
		PacketID: p.GetPacketId(), Content: p.GetContent(), ContentEncoding: client.ContentEncoding(p.GetContentEncoding()),
		Metadata: p.GetMetadata(), Priority: client.Priority(p.GetPriority()), Kind: p.GetKind(), Traceparent: p.GetTraceparent(),
	}
	if p.GetCreatedAt() != nil {
		out.CreatedAt = p.GetCreatedAt().AsTime()
	}
	return out
}

func runDeadImport(ctx context.Context, s Streams, args []string) error {
	fs, output := newFlagSet("dead import")
	addr := addrFlag(fs)
	same := fs.Bool("same-ids", false, "send the packets with their original ids. Otherwise each id is derived from the dead letter's cluster, group and sequence, so that the packet is not a duplicate of the original and a second import of the file has no effect")
	if err := parseFlags(fs, args, "dead import [flags] FILE|-"); err != nil {
		return err
	}
	if fs.NArg() != 1 {
		return usagef("dead import: want one file, or - for standard input")
	}
	in := s.In
	if name := fs.Arg(0); name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return fmt.Errorf("dead import: %w", err)
		}
		defer f.Close()
		in = f
	}
	c, err := dialClient(ctx, s, *addr, client.WithRetry(retryWithin(sendTimeout)), (&refusalNotifier{stderr: s.Err, command: "dead import"}).option())
	if err != nil {
		return err
	}
	defer c.Close()
	doubtful := 0
	err = (&sender{client: c, output: *output, out: s.Out, stderr: s.Err}).run(ctx, func(yield func(packetInput) bool) {
		n := 0
		for x := range deadLetterInputs(in, *same, &doubtful) {
			if n++; !yield(x) {
				return
			}
		}
		if n == 0 {
			fmt.Fprintln(s.Err, "waystation: dead import: the file has no dead letters")
		}
	})
	if doubtful > 0 {
		fmt.Fprintf(s.Err, "waystation: %d of these packets were accepted just before the node ended, and their senders may not have received a receipt. "+
			"Packets that their senders resent are now stored twice.\n", doubtful)
	}
	return err
}

// deadLetterInputs are the packets of a file of dead letters. doubtful counts those that are server.Unconfirmed.
func deadLetterInputs(in io.Reader, sameIDs bool, doubtful *int) iter.Seq[packetInput] {
	return func(yield func(packetInput) bool) {
		lines := bufio.NewScanner(in)
		lines.Buffer(nil, maxLineBytes)
		n := 0
		for lines.Scan() {
			n++
			text := bytes.TrimSpace(bytes.TrimPrefix(lines.Bytes(), []byte("\ufeff"))) // as some editors begin a file
			if len(text) == 0 {
				continue
			}
			p, err := parseDeadLetter(text, sameIDs)
			var why struct{ Reason string }
			if err == nil && json.Unmarshal(text, &why) == nil && why.Reason == server.Unconfirmed {
				*doubtful++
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

// checkFields refuses a valid line whose content was lost when the file was edited, and fields of which the decoder would
// keep the last one only. It knows no difference between upper and lower case.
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

func parseDeadLetter(text []byte, sameID bool) (client.Packet, error) {
	if !utf8.Valid(text) { // the decoder would replace what is not
		return client.Packet{}, errors.New("is not UTF-8: save the file as UTF-8")
	}
	var line deadLetterLine
	in := json.NewDecoder(bytes.NewReader(text))
	in.DisallowUnknownFields() // a slip in a name would leave the content empty
	err := in.Decode(&line)
	if _, corrupt := errors.AsType[base64.CorruptInputError](err); corrupt {
		return client.Packet{}, errors.New("content is not valid base64; text goes into the field text")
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
		if _, compressed := indexFold(line.ContentEncoding, "gzip", "zstd"); compressed {
			return client.Packet{}, fmt.Errorf("text is not compressed with %s: remove content_encoding", line.ContentEncoding)
		}
		line.Content = []byte(line.Text)
	}
	p := client.Packet{
		RepoID: line.RepoID, PacketID: line.PacketID, Content: line.Content, Metadata: line.Metadata, Kind: line.Kind,
		CreatedAt: line.CreatedAt, Traceparent: line.Traceparent,
	}
	if !sameID {
		if line.ClusterID == "" || line.Group == "" || line.Sequence == 0 {
			return p, errors.New("cluster_id, group and sequence are needed to derive a packet id; add them, or use --same-ids")
		}
		p.PacketID = fmt.Sprintf("dead/%s/%s/%d", line.ClusterID, line.Group, line.Sequence)
	}
	for _, x := range []struct {
		field, value string
		into         *uint8
		names        []string
	}{
		{"priority", line.Priority, (*uint8)(&p.Priority), []string{"normal", "high", "low"}},
		{"content_encoding", line.ContentEncoding, (*uint8)(&p.ContentEncoding), []string{"identity", "gzip", "zstd"}},
	} {
		if x.value == "" {
			continue
		}
		i, ok := indexFold(x.value, x.names...)
		if !ok {
			return p, fmt.Errorf("%s: %q: want one of %v", x.field, x.value, x.names)
		}
		*x.into = i
	}
	return p, nil
}
