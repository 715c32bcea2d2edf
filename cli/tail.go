package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// tailPollInterval is how often tail -f polls for new packets.
const tailPollInterval = 500 * time.Millisecond

type tailer struct {
	node   *command.Conn
	pages  waystationv1.WaystationClient // only a follower waits for a node that has stopped
	stderr io.Writer
	repo   string
	shown  string // the repository as the user has named it
	output string
	follow bool
	lines  uint64
	from   uint64

	full, raw   bool
	namespaceID uint32 // the id from the first page; a different id later means that the namespace was recreated
}

// runTail shows packets without taking a lease, as tail(1) shows lines.
func runTail(ctx context.Context, cmd *command.Invocation) error {
	t := tailer{node: cmd.Node, pages: cmd.Node, stderr: cmd.Err}
	cmd.Uint64VarP(&t.lines, "lines", "n", 10, "start with the last `N` stored packets")
	cmd.Uint64Var(&t.from, "from", 0, "start at sequence number `N` instead")
	cmd.BoolVarP(&t.follow, "follow", "f", false, "keep waiting for new packets, also across node restarts")
	cmd.BoolVar(&t.full, "full", false, "print each packet's whole content below its line, decompressed and without control characters")
	cmd.BoolVar(&t.raw, "raw", false, "print only the contents, byte for byte as they were sent, with nothing between them")
	if err := cmd.ParseOperands("REPO [flags]", 1, "want one repository, as in: tail acme/api"); err != nil {
		return err
	}
	if cmd.Changed("from") && cmd.Changed("lines") {
		return command.Usagef("tail: --from and --lines both say where to begin: give one of them")
	}
	if t.full && t.raw || (t.full || t.raw) && cmd.JSON() {
		return command.Usagef("tail: give only one of --full, --raw and --output json")
	}
	if t.follow {
		var stop context.CancelFunc
		ctx, stop = command.UntilFirstSignal(ctx)
		defer stop()
		t.pages = cmd.WithFailover(ctx, 0)
	}
	t.repo, t.shown, t.output = cmd.LongName(ctx, cmd.Arg(0)), cmd.Arg(0), cmd.Format
	err := t.run(ctx, cmd.Out)
	if t.follow && ctx.Err() != nil {
		return nil //nolint:nilerr // interrupted, possibly during a call
	}
	return err
}

func (t *tailer) run(ctx context.Context, out io.Writer) error {
	next, err := t.firstSequence(ctx)
	if err != nil {
		return err
	}
	shown, current := false, false // current: all packets that existed at the start were shown
	for {
		page, err := t.readPage(ctx, next, 100)
		if err != nil {
			return err
		}
		if current {
			t.reportMissed(next, page)
		}
		if err := t.print(ctx, out, page); err != nil {
			return err
		}
		if n := len(page.GetPackets()); n > 0 {
			next, shown = page.GetPackets()[n-1].GetSequence()+1, true
			continue
		}
		first := !current
		current, next = true, max(next, page.GetHead()+1)
		if first && page.GetHead() == 0 {
			if err := t.checkOrdered(ctx); err != nil && !t.follow {
				return err
			} else if err != nil { // an ordered packet may still arrive
				fmt.Fprintln(t.stderr, "waystation:", err)
			}
		}
		switch {
		case t.follow && first && page.GetHead() == 0:
			fmt.Fprintf(t.stderr, "waystation: tail: waiting for the first packet of %q%s\n", t.repo, t.node.InNamespace(ctx))
		case t.follow:
		case page.GetHead() == 0:
			return fmt.Errorf("nothing was ever accepted for %q%s", t.repo, t.node.InNamespace(ctx))
		default:
			if !shown && t.lines > 0 {
				fmt.Fprintf(t.stderr, "waystation: tail: nothing to show%s: the newest packet had number %d, and %s\n", t.node.InNamespace(ctx), page.GetHead(), t.whyEmpty(ctx))
			}
			return nil
		}
		if !cadence.Sleep(ctx, tailPollInterval) {
			return nil
		}
	}
}

// whyEmpty explains why a repository that had packets shows none. Dead letters are stored apart from its other packets.
func (t *tailer) whyEmpty(ctx context.Context) string {
	repo, _ := t.pages.GetRepository(ctx, &waystationv1.GetRepositoryRequest{RepoId: t.repo})
	for _, g := range repo.GetGroups() {
		if g.GetDeadLetters() > 0 {
			return fmt.Sprintf("tail leaves out dead letters: `dead export --group %s --repo %s%s` prints them",
				command.ShellWord(g.GetGroup()), command.ShellWord(t.shown), command.NamespaceArg(ctx))
		}
	}
	return "packets that no group needs any more are not kept"
}

// checkOrdered fails if the name has only unordered packets. They have no common sequence that could be followed.
func (t *tailer) checkOrdered(ctx context.Context) error {
	prefix := t.repo + wire.UnorderedMarker
	if found, _ := t.node.SearchRepositories(ctx, &waystationv1.SearchRepositoriesRequest{Prefix: prefix, Limit: 1}); len(found.GetRepos()) == 0 {
		return nil
	}
	return fmt.Errorf("tail: %q has only unordered packets, which have no common order: `repo %s%s` counts them, and `search --prefix %s%[3]s` lists them by names that tail accepts",
		t.repo, command.ShellWord(t.repo), command.NamespaceArg(ctx), command.ShellWord(prefix))
}

// reportMissed prints how many new packets cannot be shown, because they were deleted
// between two polls.
func (t *tailer) reportMissed(next uint64, page *waystationv1.ReadPacketsResponse) {
	first, n := next, uint64(0)
	for _, p := range page.GetPackets() {
		if !p.GetPacket().GetForgetIdle() { // such a repository skips numbers
			n += p.GetSequence() - next
		}
		next = p.GetSequence() + 1
	}
	if head := page.GetHead(); len(page.GetPackets()) == 0 && head >= next {
		n += head + 1 - next
	}
	if n > 0 && n < wire.RecoveryIndexGap/2 { // a larger gap means that the cluster was recovered, which skips sequence numbers
		fmt.Fprintf(t.stderr, "waystation: tail: starting at number %d, %d new packets are not shown: they are already deleted, because no group needs them any more\n", first, n)
	}
}

func (t *tailer) readPage(ctx context.Context, from, limit uint64) (*waystationv1.ReadPacketsResponse, error) {
	req := &waystationv1.ReadPacketsRequest{RepoId: t.repo, From: from, Limit: uint32(min(limit, maxPagePackets))}
	page, err := t.pages.ReadPackets(ctx, req)
	if id := page.GetNamespaceId(); id != 0 && t.follow {
		if t.namespaceID = cmp.Or(t.namespaceID, id); id != t.namespaceID {
			return nil, fmt.Errorf("tail: the namespace %s was deleted, and a new one has its name: run tail again to follow that", command.NamespaceOf(ctx))
		}
	}
	return page, err
}

// maxPagePackets is the most packets that one response may have.
const maxPagePackets = 1000

// firstSequence returns the sequence of the first packet to show. Sequences have gaps: packets that
// every group has settled are deleted, and a recovered cluster continues with far higher numbers.
// It therefore does a binary search for the highest sequence from which enough packets are stored.
func (t *tailer) firstSequence(ctx context.Context) (uint64, error) {
	if t.from > 0 {
		return t.from, nil
	}
	page, err := t.readPage(ctx, 0, 1)
	if err != nil {
		return 0, err
	}
	head := page.GetHead()
	if t.lines == 0 || len(page.GetPackets()) == 0 {
		return head + 1, nil
	}
	low := page.GetPackets()[0].GetSequence()
	if head < t.lines || head-t.lines < low {
		return low, nil
	}
	high := head - t.lines + 2 // from here on, too few sequences remain
	for at := high - 1; high-low > 1; at = low + (high-low)/2 {
		enough, err := t.hasEnoughFrom(ctx, at)
		if err != nil {
			return 0, err
		}
		if enough {
			low = at
		} else {
			high = at
		}
	}
	return low, nil
}

// hasEnoughFrom reports whether at least t.lines packets are stored from a sequence on.
func (t *tailer) hasEnoughFrom(ctx context.Context, from uint64) (bool, error) {
	for want := t.lines; want > 0; {
		page, err := t.readPage(ctx, from, want)
		if err != nil {
			return false, err
		}
		n := len(page.GetPackets())
		if n == 0 {
			return false, nil
		}
		want -= uint64(n)
		from = page.GetPackets()[n-1].GetSequence() + 1
	}
	return true, nil
}
