package gitsend

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/waystation/waystation/integrations/work/checkout"
)

const (
	commitsFile  = "commits"
	backfillMark = " backfill"
)

// commitSet records the sent commits, which can be the base of a later diff. The file has one commit per line. Only new refs and backfills
// need to read it. The file is not synced, because a lost line only makes a later diff larger.
type commitSet struct {
	dir        string
	backfilled map[string]bool // for each sent commit, whether a backfill sent it; nil until the file is loaded
}

func (c *commitSet) load() error {
	if c.backfilled != nil {
		return nil
	}
	text, err := os.ReadFile(filepath.Join(c.dir, commitsFile))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	c.backfilled = map[string]bool{}
	for line := range strings.Lines(string(text)) {
		c.note(strings.CutSuffix(strings.TrimSuffix(line, "\n"), backfillMark))
	}
	return nil
}

func (c *commitSet) note(id string, backfilled bool) {
	if c.backfilled != nil && checkout.IsObjectID(id) {
		c.backfilled[id] = c.backfilled[id] || backfilled
	}
}

func (c *commitSet) has(id string) bool {
	_, ok := c.backfilled[id]
	return ok
}

func (c *commitSet) add(id string, backfilled bool) {
	c.note(id, backfilled)
	if backfilled {
		id += backfillMark
	}
	if f, err := openShared(filepath.Join(c.dir, commitsFile), os.O_WRONLY|os.O_APPEND); err == nil {
		_, _ = f.WriteString(id + "\n")
		_ = f.Close()
	}
}

// baseFor returns the base commit of a ref's packet, or "" for the empty tree. The base is the ref's old value if that
// is a commit, and otherwise the nearest ancestor that workers already have.
func (s *Sender) baseFor(ctx context.Context, old string, to *commit) (string, error) {
	if old != "" && old == to.parent && !s.repo.isShallow() {
		return old, nil
	}
	if from, err := s.objects.read(ctx, old, "commit"); err != nil {
		return "", err
	} else if from != nil {
		return from.id, nil
	}
	if err := s.commits.load(); err != nil || s.commits.has(to.id) {
		return to.id, err
	}
	// Assume that workers have the commits from before the installation. With --boundary, Git prefixes those commits with a dash.
	var revisions strings.Builder
	revisions.WriteString(to.id + "\n")
	for _, state := range s.ledger.refs {
		if state.had != "" {
			revisions.WriteString("^" + state.had + "\n")
		}
	}
	known := func(id string) bool { return id[0] == '-' || s.commits.has(id) }
	passed, found, err := s.repo.walk(ctx, revisions.String(), known, "--boundary")
	switch {
	case err != nil || found != "":
		return strings.TrimPrefix(found, "-"), err
	case len(passed) == 0:
		return to.id, nil
	}
	return s.relatedBranch(ctx, to.id)
}

// relatedBranch returns the main branch's last sent commit, if that commit shares history with the given commit. The result is the
// base for a new ref's diff when no ancestor of the ref was sent in a packet of its own.
func (s *Sender) relatedBranch(ctx context.Context, id string) (string, error) {
	head, _ := s.repo.git(ctx, "symbolic-ref", "--quiet", "HEAD") // the command fails if HEAD is detached
	for _, name := range []string{strings.TrimSuffix(head, "\n"), "refs/heads/main", "refs/heads/master"} {
		if sent := s.ledger.refs[name].sent; !isZero(sent) {
			if _, err := s.repo.git(ctx, "merge-base", sent, id); err == nil {
				return sent, nil
			}
		}
	}
	return "", ctx.Err()
}

// pushedAncestor returns the nearest ancestor of a commit that a remote has. It returns "" if a remote has the commit itself, or none of its ancestors.
func (r *Repository) pushedAncestor(ctx context.Context, id string) string {
	const most = 100
	args := []string{"merge-base", "--independent"}
	_, _, err := r.walk(ctx, id+"\n", func(line string) bool {
		if boundary, ok := strings.CutPrefix(line, "-"); ok {
			args = append(args, boundary)
		}
		return len(args) > most
	}, "--boundary", "--not", "--remotes")
	if err != nil || len(args) == 2 {
		return ""
	}
	newest, _ := r.git(ctx, args...) // after a failure, the packet stays without content
	first, _, _ := strings.Cut(newest, "\n")
	return first
}

// walk lists commits with git rev-list, newest first. It stops at the first commit for which the callback returns true.
func (r *Repository) walk(ctx context.Context, revisions string, known func(string) bool, flags ...string) (passed []string, found string, err error) {
	cmd := r.command(ctx, revisions, append([]string{"rev-list", "--ignore-missing", "--stdin"}, flags...)...)
	err = stream(cmd, func(out io.Reader) (bool, error) {
		lines := bufio.NewScanner(out)
		for lines.Scan() {
			if known(lines.Text()) {
				found = lines.Text()
				return true, nil
			}
			passed = append(passed, lines.Text())
		}
		return false, lines.Err()
	})
	return passed, found, err
}

func (r *Repository) isShallow() bool { return exists(filepath.Join(r.GitDir, "shallow")) }
