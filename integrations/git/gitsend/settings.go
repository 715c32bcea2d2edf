package gitsend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/waystation/waystation/internal/secretfilter"
	"github.com/waystation/waystation/internal/size"
)

// The formats of a packet's content.
const (
	FormatDiff   = "diff"
	FormatBundle = "bundle"
	formatNone   = "none"
)

const (
	settingsVersion = "1"
	maxContent      = 8 << 20
	maxURL          = 2048
)

// ErrNotInstalled means that a repository has no Waystation settings.
var ErrNotInstalled = errors.New("this repository sends nothing: run `waystation git install` first")

// Settings are the section "waystation" of a repository's own configuration.
type Settings struct {
	Repo     string // the Waystation repository that receives the packets
	Program  string // the absolute path of the program that the hooks run
	Outbox   string // the outbox's folder; if empty, the default folder is used
	URL      string // the fetch URL in packets; if empty, the repository's path is used
	Format   string
	Refs     string // the prefixes of the refs to send, separated by commas
	MaxBytes int64  // the maximum size of a packet's content
	// Omit and Allow are patterns, separated by commas. They add to the files that a working copy withholds, and exempt some.
	Omit, Allow string
	// SoleSender equals Repo if no other Git repository sends under that name. As a name, it does not outlast a change of Repo.
	SoleSender string

	hookDirs []string // the folders in which hooks were installed
}

// DefaultSettings returns the default value of each setting.
func DefaultSettings() Settings {
	return Settings{Format: FormatDiff, Refs: "refs/heads,refs/tags", MaxBytes: maxContent}
}

// Validate checks the values that a user chooses. Its errors name the command-line flags.
func (s *Settings) Validate() error {
	switch {
	case s.Format != FormatDiff && s.Format != FormatBundle:
		return fmt.Errorf("--format %q: want diff or bundle", s.Format)
	case s.MaxBytes < 1 || s.MaxBytes > maxContent:
		return fmt.Errorf("--max-bytes %s: want 1 byte to %s", size.Format(s.MaxBytes), size.Format(maxContent))
	case len(s.URL) > maxURL:
		return fmt.Errorf("--url has %d bytes, and the limit is %d", len(s.URL), maxURL)
	}
	for flag, list := range map[string]string{"--omit": s.Omit, "--allow": s.Allow} {
		for _, pattern := range patternsIn(list) {
			if err := secretfilter.CheckPattern(pattern); err != nil {
				return fmt.Errorf("%s %q: %w", flag, pattern, err)
			}
		}
	}
	for _, prefix := range s.prefixes() {
		if !strings.HasPrefix(prefix, "refs/") || strings.ContainsAny(prefix, `*?[\ `) || isBelow(prefix, "refs/remotes") {
			return fmt.Errorf("--refs %q: want whole names or folders, such as refs/heads/main,refs/tags, without patterns and outside refs/remotes", prefix)
		}
	}
	return nil
}

func (s *Settings) prefixes() []string {
	list := strings.Split(s.Refs, ",")
	for i := range list {
		list[i] = strings.TrimRight(strings.TrimSpace(list[i]), "/")
	}
	return list
}

func patternsIn(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
}

func isBelow(name, prefix string) bool {
	rest, ok := strings.CutPrefix(name, prefix)
	return ok && (rest == "" || rest[0] == '/')
}

func isBelowAny(name string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return isBelow(name, prefix) })
}

// OutboxDir returns the folder of the outbox.
func (r *Repository) OutboxDir(s *Settings) string {
	return cmp.Or(s.Outbox, filepath.Join(r.StateDir(), "outbox"))
}

// FetchURL returns the repository's URL as it appears in packets.
func (r *Repository) FetchURL(s *Settings) string {
	return cmp.Or(WithoutSecrets(s.URL), r.path())
}

// WithoutSecrets removes the password, the query and the fragment from a URL. It also removes the
// user, which is often a token, unless the protocol is SSH. It accepts URLs that net/url refuses,
// such as one with a slash in its password.
func WithoutSecrets(url string) string {
	scheme, rest, ok := strings.Cut(url, "://")
	if !ok { // without a scheme, the URL is a local path or user@host:path
		return regexp.MustCompile(`^([^/@:]+):[^/]*@([^/@:]+:)`).ReplaceAllString(url, "$1@$2")
	}
	if scheme == "file" {
		return url
	}
	user := ""
	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		if strings.Contains(scheme, "ssh") {
			user, _, _ = strings.Cut(rest[:at], ":")
			user += "@"
		}
		rest = rest[at+1:]
	}
	if end := strings.IndexAny(rest, "?#"); end >= 0 {
		rest = rest[:end]
	}
	return scheme + "://" + user + rest
}

// texts returns pointers to the string settings, keyed by their names in Git's configuration.
func (s *Settings) texts() map[string]*string {
	return map[string]*string{
		"repo": &s.Repo, "program": &s.Program, "outbox": &s.Outbox, "url": &s.URL, "format": &s.Format, "refs": &s.Refs,
		"solesender": &s.SoleSender, "omit": &s.Omit, "allow": &s.Allow,
	}
}

// Settings reads the settings, without validating them. If the repository has no settings, it returns the defaults and ErrNotInstalled.
func (r *Repository) Settings(ctx context.Context) (Settings, error) {
	s := DefaultSettings()
	out, err := r.git(ctx, "config", "--local", "-z", "--get-regexp", `^waystation\.`)
	if exitCode(err) == 1 {
		return s, ErrNotInstalled
	}
	texts := s.texts()
	for entry := range strings.SplitSeq(out, "\x00") {
		switch key, value, _ := strings.Cut(strings.TrimPrefix(entry, "waystation."), "\n"); {
		case texts[key] != nil:
			*texts[key] = value
		case key == "hooks":
			s.hookDirs = append(s.hookDirs, value)
		case key == "maxbytes":
			s.MaxBytes, _ = size.Parse(value) // an invalid size becomes 0, which Validate rejects
		case key == "version" && value != settingsVersion:
			return s, fmt.Errorf("the settings in %s have version %s: use a newer program", r.GitDir, value)
		}
	}
	return s, err
}

// writeSettings writes waystation.program last, because that setting activates the hooks.
func (r *Repository) writeSettings(ctx context.Context, s *Settings) error {
	changes := [][]string{{"waystation.version", settingsVersion}, {"waystation.maxBytes", strconv.FormatInt(s.MaxBytes, 10)}, {"--unset-all", "waystation.hooks"}}
	for _, dir := range s.hookDirs {
		changes = append(changes, []string{"--add", "waystation.hooks", dir})
	}
	for _, key := range []string{"repo", "outbox", "url", "format", "refs", "solesender", "omit", "allow", "program"} {
		if value := *s.texts()[key]; value != "" {
			changes = append(changes, []string{"--replace-all", "waystation." + key, value})
		} else {
			changes = append(changes, []string{"--unset-all", "waystation." + key})
		}
	}
	const wasNotSet = 5
	for _, change := range changes {
		if _, err := r.git(ctx, append([]string{"config", "--local"}, change...)...); err != nil && exitCode(err) != wasNotSet {
			return err
		}
	}
	return nil
}
