//go:build unix

package gitsend_test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/integrations/git/gitsend"
	"github.com/waystation/waystation/integrations/work/checkout"
	"github.com/waystation/waystation/internal/shell"
	"github.com/waystation/waystation/internal/testkit"
)

// checkOut imitates `work --checkout` without an origin. It runs the script for each packet, and joins the outputs with commas.
func (s *sandbox) checkOut(name, script string) string {
	s.Helper()
	cache := testkit.Must(checkout.Open(s.Context(), filepath.Join(s.dir, "cache"), "default", ""))
	var outputs []string
	for _, p := range s.packets(name) {
		w, err := cache.Checkout(s.Context(), &client.Delivery{RepoID: p.RepoID, PacketID: p.PacketID, Metadata: p.Metadata, Content: p.Content})
		if errors.Is(err, checkout.ErrNoCommit) {
			continue
		}
		testkit.NoError(s, err)
		outputs = append(outputs, strings.Join(strings.Fields(s.sh("cd "+shell.Quote(w.Dir)+"; "+script)), " "))
		testkit.NoError(s, w.Remove())
	}
	s.sh("git -C cache/v1/received/*/ gc -q")
	return strings.Join(outputs, ", ")
}

func withFormat(format string) func(*gitsend.Settings) {
	return func(s *gitsend.Settings) { s.Format = format }
}

func forEachFormat(t *testing.T, test func(s *sandbox, format string)) {
	for _, format := range []string{"diff", "bundle"} {
		t.Run(format, func(t *testing.T) { test(newSandbox(t), format) })
	}
}

func TestWorktreesHaveTheTagsThatWereSent(t *testing.T) {
	forEachFormat(t, func(s *sandbox, format string) {
		s.sh("git init -q work")
		s.install("work", withFormat(format))
		s.sh(`cd work; tag() { GIT_COMMITTER_DATE="170000000$1 +0100" git tag -fam "about $2" $2; }
			commit a; tag 1 rc; tag 3 v1; tag 2 older; commit b; git tag light; tag 4 v1; git tag -d v1; commit c`)
		testkit.Equal(s, "git describe, and the tags of HEAD", s.checkOut("work", "git describe --abbrev=0 2>/dev/null || echo none; git tag --points-at HEAD"),
			"none, rc rc, v1 rc v1, v1 older rc v1, v1, v1 light, v1 light v1, older")
		const show = " for-each-ref --format='%(tagger) %(subject)' refs/tags/rc"
		testkit.Equal(s, "the tag", s.sh("git -C cache/v1/received/*/"+show), s.sh("git -C work"+show))
	})
}

func TestWorktreesOfTreesThatNoDiffReproduces(t *testing.T) {
	forEachFormat(t, func(s *sandbox, format string) {
		s.sh("git init -q work")
		s.install("work", withFormat(format))
		s.sh(`cd work; mkdir d; commit d/a; dir=$(git rev-parse HEAD:d) file=$(git rev-parse HEAD:d/a)
			entry() { printf '%s\0' "$1"; for byte in $(echo $2 | sed 's/../& /g'); do printf "\\$(printf %o 0x$byte)"; done; }
			put() { git update-ref refs/heads/main $(git commit-tree -p main -m odd $(git hash-object -w -t tree --literally --stdin)); }
			entry '040000 d' $dir | put
			{ entry '40000 d' $dir; entry '40000 empty' $(git mktree </dev/null); entry '100644 f' $file; } | put
			entry '100664 g' $file | put
			commit b`)
		testkit.Equal(s, "files", s.checkOut("work", "git ls-files"), "d/a, d/a, d/a f, g, b d/a")
	})
}

func TestWorktreesOfAShallowSender(t *testing.T) {
	forEachFormat(t, func(s *sandbox, format string) {
		s.sh("git init -q work; (cd work; commit a; commit b); git clone -q --no-local --depth 1 work shallow")
		s.install("shallow", withFormat(format))
		testkit.NoError(s, s.backfill("shallow", 100, away))
		s.sh(`cd shallow; commit c; (cd ../work; commit d; commit e; commit f)
			git fetch -q --depth 2; git reset -q --hard origin/main; git fetch -q --unshallow; commit g`)
		testkit.Equal(s, "files", s.checkOut("shallow", "git log >/dev/null; ls"), "a b, a b c, a b d e f, a b d e f g")
		if format == "bundle" {
			testkit.Equal(s, "history", s.checkOut("shallow", "git log --format=%s"), "b, c b, f e, g f e")
		}
	})
}

func TestWorktreesAfterAChangeOfFormat(t *testing.T) {
	s := newSandbox(t)
	s.sh("git init -q work; seq 1000 >work/a")
	for _, step := range [][2]string{{"diff", "commit a"}, {"bundle", "git tag -am first v1; commit a; commit a"}, {"diff", "commit a"}} {
		s.install("work", withFormat(step[0]))
		s.sh("cd work; " + step[1])
	}
	testkit.Equal(t, "lines and tags", s.checkOut("work", "grep -c a a; git tag --points-at HEAD"), "1, 1 v1, 2, 3, 4")
}

const token = "ghp_" + "0123456789abcdefghijklmnopqrstuvwxyz"

func TestWorkingCopyWithholdsPrivateFiles(t *testing.T) {
	s := newSandbox(t)
	s.sh("git init -q work")
	s.install("work", func(s *gitsend.Settings) { s.Omit, s.Allow = "notes", ".env.example" })
	s.sh(`cd work; save() { git add -A; git commit -qm change; }; commit a
		echo hunter2 | tee .env notes; echo b | tee b .env.example; save; git reset -q --hard HEAD~
		echo ` + token + ` >>a; save; commit a; echo clean >a; save; commit a`)
	var withheld []string
	for _, p := range s.packets("work") {
		withheld = append(withheld, p.Metadata["withheld"])
		if content := string(p.Content); strings.Contains(content, "hunter2") || strings.Contains(content, token) {
			t.Errorf("a secret was sent:\n%s", content)
		}
	}
	testkit.Equal(t, "withheld", withheld, []string{"", `[".env","notes"]`, `[".env","notes"]`, `["a"]`, `["a"]`, `["a"]`, ""})
	testkit.Equal(t, "worktrees", s.checkOut("work", "git ls-files; cat a 2>/dev/null || true"), "a a, .env.example a b a, a a, , , a clean, a clean a")
}

func TestOnlyAWorkingCopyWithholdsABundle(t *testing.T) {
	s := newSandbox(t)
	s.sh("git init -q work; git init -q --bare server")
	s.install("server", withFormat("bundle"))
	s.sh("cd work; commit a; git checkout -q --detach; commit .env; git rm -q .env; commit b")
	s.install("work", withFormat("bundle"))
	s.sh("cd work; git branch -f main; git push -q ../server main")
	for name, want := range map[string][]string{"work": {"none", `[".env"]`}, "server": {"bundle", ""}} {
		p := s.packets(name)[0]
		testkit.Equal(t, name, []string{p.Metadata["format"], p.Metadata["withheld"]}, want)
		testkit.Equal(t, name+" sends content", len(p.Content) > 0, want[0] == "bundle")
	}
}
