package gitsend

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/secretfilter"
)

// A commit in a working copy may be undone and never pushed. So a working copy withholds the files that look private, as the hooks of
// coding agents do. A worker first deletes the withheld files from the base, and then applies the diff. If a file has lost its credential,
// the diff therefore adds the whole file again.

const (
	withheldKey = "withheld"
	// maxWithheldBytes limits the list of withheld files in the metadata.
	maxWithheldBytes = 4 << 10
)

// privateFiles returns the changed files that are private before or after a change. The value is true if a file is private afterwards.
func (s *Sender) privateFiles(ctx context.Context, from, to string) (map[string]bool, error) {
	if bare, err := s.isBare(ctx); bare || from == to || err != nil {
		return nil, err
	}
	args := []string{"diff-tree", "-r", cmp.Or(from, emptyTree(to)), to}
	if s.settings.Format == FormatBundle { // it has every commit in between too
		args = []string{"log", "--format=", "--no-show-signature", "--root", "-m", to}
		if from != "" {
			args = append(args, "^"+from)
		}
	}
	out, err := s.repo.git(ctx, append(args, "--raw", "-z", "--no-abbrev", "--no-renames", "--")...)
	if err != nil {
		return nil, err
	}
	private := map[string]bool{}
	for fields := strings.Split(out, "\x00"); len(fields) > 2; fields = fields[2:] {
		change, path := strings.Fields(fields[0]), fields[1] // two modes, two object ids and a letter
		if len(change) != 5 {
			return nil, fmt.Errorf("git %s: %.80q is no change of a file", args[0], fields[0])
		}
		for side, id := range change[2:4] {
			is, err := s.isPrivate(ctx, path, id)
			if err != nil {
				return nil, err
			}
			if is {
				private[path] = side == 1
			}
		}
	}
	return private, nil
}

func (s *Sender) isBare(ctx context.Context) (bool, error) {
	if s.bare == nil {
		out, err := s.repo.git(ctx, "rev-parse", "--is-bare-repository")
		if err != nil {
			return false, err
		}
		s.bare = new(out == "true\n")
	}
	return *s.bare, nil
}

// isPrivate reports whether one version of a file must be withheld. A file of more than hugeFile bytes is searched only that far.
func (s *Sender) isPrivate(ctx context.Context, path, id string) (bool, error) {
	switch {
	case isZero(id):
		return false, nil
	case secretfilter.Matches(patternsIn(s.settings.Omit), path):
		return true, nil
	case secretfilter.Matches(patternsIn(s.settings.Allow), path):
		return false, nil
	case secretfilter.HasPrivateName(path):
		return true, nil
	}
	_, text, err := s.objects.readStart(ctx, id, hugeFile)
	return secretfilter.FindCredential(text) != "" || apikey.Redact(text) != text, err
}

// nameWithheld lists the files in a packet's metadata. If the list does not fit, it keeps the start, and returns errTooLarge.
func nameWithheld(p *client.Packet, private map[string]bool) (err error) {
	for paths := slices.Sorted(maps.Keys(private)); ; paths = paths[:len(paths)/2] {
		list, _ := json.Marshal(paths) // a list of strings cannot fail
		if len(list) <= maxWithheldBytes {
			p.Metadata[withheldKey] = string(list)
			return err
		}
		err = errTooLarge
	}
}

// diffWithout returns the patch from a base without any of the private files, to a commit without those that are still private.
func (s *Sender) diffWithout(ctx context.Context, from, to string, private map[string]bool) ([]byte, error) {
	before, err := s.repo.treeWithout(ctx, cmp.Or(from, emptyTree(to)), slices.Collect(maps.Keys(private)))
	if err != nil {
		return nil, err
	}
	after, err := s.repo.treeWithout(ctx, to, slices.DeleteFunc(slices.Collect(maps.Keys(private)), func(path string) bool { return !private[path] }))
	if err != nil {
		return nil, err
	}
	return s.repo.diff(ctx, before, after, s.settings.MaxBytes)
}

// treeWithout writes a commit's tree without some files, and returns its id.
func (r *Repository) treeWithout(ctx context.Context, commit string, paths []string) (tree string, err error) {
	scratch, err := os.MkdirTemp(r.StateDir(), "index-")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(scratch) }()
	var removals strings.Builder
	for _, path := range paths {
		removals.WriteString("0 " + zeroLike(commit) + "\t" + path + "\x00")
	}
	for _, args := range [][]string{{"read-tree", commit}, {"update-index", "-z", "--index-info"}, {"write-tree", "--missing-ok"}} {
		cmd := r.command(ctx, removals.String(), append([]string{"-c", "core.fsmonitor=", "-c", "core.splitIndex=false", "-c", "core.hooksPath=" + scratch}, args...)...)
		cmd.Env = append(slices.Clip(cmd.Env), "GIT_INDEX_FILE="+filepath.Join(scratch, "index"))
		if tree, err = outputOf(cmd); err != nil {
			return "", err
		}
	}
	return strings.TrimSpace(tree), nil
}
