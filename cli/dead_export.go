package cli

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/waystation/waystation/internal/atomicfile"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/backup/deadfile"
)

func runDeadExport(ctx context.Context, cmd *command.Invocation) error {
	req := &waystationv1.ListDeadLettersRequest{Limit: 1000, Packets: true}
	cmd.StringVar(&req.Group, "group", "", "`GROUP` whose dead letters to export (required)")
	conditions, letters := deadConditionFlags(ctx, cmd), lettersFlag(ctx, cmd)
	if err := cmd.ParseFlags("--group GROUP [flags] [FILE|-]"); err != nil {
		return err
	}
	if req.GetGroup() == "" || cmd.NArg() > 1 {
		return command.Usagef("dead export: --group is required, and the command takes one file at most")
	}
	only, err := letters()
	if err != nil {
		return err
	}
	if err := conditions(req); err != nil {
		return err
	}
	if len(only) > 0 && req.GetRepoId() != "" {
		return command.Usagef("dead export: --letter names its repository: leave out --repo")
	}
	c, err := command.DialWithNamespace(ctx, cmd.Streams, cmd.Addr)
	if err != nil {
		return err
	}
	defer c.Close()
	p := cmd.WithFailover(ctx, time.Minute)
	info, err := c.Cluster(ctx)
	if err != nil {
		return err
	}
	x := deadExporter{node: p, req: req, only: only, origin: deadfile.Origin{ClusterID: info.ClusterID, Namespace: command.NamespaceOf(ctx), Group: req.GetGroup()}}
	name := cmd.Arg(0)
	if name == "" || name == "-" {
		err = x.write(ctx, cmd.Out)
	} else {
		err = writeNewFile(name, func(w io.Writer) error { return x.write(ctx, w) })
	}
	if err != nil {
		return fmt.Errorf("dead export: %w", err)
	}
	fmt.Fprintf(cmd.Err, "exported: %d\n", x.written)
	cmd.Format = "text" // print the note below even with --output json, because that flag does not affect an export
	cmd.NoteIfEmpty(ctx, x.written+x.missingContent, "dead letters")
	if x.missingContent > 0 {
		return fmt.Errorf("dead export: the content of %d dead letters is no longer kept", x.missingContent)
	}
	return nil
}

// writeNewFile creates a file that must not exist yet, and removes it again if writing fails.
func writeNewFile(name string, write func(io.Writer) error) error {
	return atomicfile.Stage(func(f *os.File) error {
		buffered := bufio.NewWriter(f)
		return cmp.Or(write(buffered), buffered.Flush())
	}, atomicfile.Options{Mode: 0o600, Temp: name, Exclusive: true})
}

// deadExporter writes dead letters as lines of JSON.
type deadExporter struct {
	node                    waystationv1.WaystationClient
	req                     *waystationv1.ListDeadLettersRequest
	only                    []*waystationv1.DeadLetterRef // the dead letters to export; if empty, all that match req are exported
	origin                  deadfile.Origin
	written, missingContent int
}

func (e *deadExporter) write(ctx context.Context, w io.Writer) error {
	if len(e.only) == 0 {
		return e.writeListed(ctx, w, nil)
	}
	sequences := map[string][]uint64{}
	for _, x := range e.only {
		sequences[x.GetRepoId()] = append(sequences[x.GetRepoId()], x.GetSequence())
	}
	for _, repo := range slices.Sorted(maps.Keys(sequences)) {
		e.req.RepoId, e.req.Cursor = repo, ""
		if err := e.writeListed(ctx, w, sequences[repo]); err != nil {
			return err
		}
	}
	return nil
}

// writeListed writes the dead letters that match the export's filter. If sequences is not nil, it writes only those with a listed sequence.
// A sequence belongs to the repository itself, and never selects the unordered packets of its name.
func (e *deadExporter) writeListed(ctx context.Context, w io.Writer, sequences []uint64) error {
	return command.EachPage(ctx, e.node.ListDeadLetters, e.req, func(page *waystationv1.ListDeadLettersResponse) error {
		for _, d := range page.GetDead() {
			if sequences != nil && (!slices.Contains(sequences, d.GetSequence()) || wire.IsUnorderedRepo(d.GetRepoId()) != wire.IsUnorderedRepo(e.req.GetRepoId())) {
				continue
			}
			if err := e.writeLetter(w, d); err != nil {
				return err
			}
		}
		return nil
	})
}

func (e *deadExporter) writeLetter(w io.Writer, d *waystationv1.DeadLetter) error {
	if d.GetPacket() == nil {
		e.missingContent++
		return nil
	}
	e.written++
	return e.origin.Write(w, deadfile.LineOf(d.GetPacket()), d)
}
