//go:build unix

package checkout_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/integrations/work/checkout"
	"github.com/waystation/waystation/internal/testkit"
)

const head = "git rev-parse HEAD"

var zeros, unknown = strings.Repeat("0", 40), strings.Repeat("1", 40)

func TestCommitsComeFromTheOrigin(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	c := f.open(f.origins())
	first, gone := f.commit("echo 1 >a"), f.commit("echo 2 >a")
	f.sh("git push -q origin main; git reset -q --hard HEAD^; git tag -am release v1; git push -qf origin main v1")
	f.shows(c, packet("", "new", first), "cat a; git describe; git remote get-url origin", "1\nv1\n"+filepath.Join(f.root, "origins/acme/api.git"))
	f.shows(c, packet("", "new", f.id("v1"), "ref", "refs/tags/v1"), head, first)
	f.shows(c, packet("", "new", gone), head, gone)

	late := f.commit("echo 3 >a")
	f.fails(c, packet("", "new", late), retried, "push it there")
	f.sh("git push -q origin main")
	f.shows(c, packet("", "new", late), head, late)

	f.sh("rm -rf ../origins")
	f.shows(c, packet("", "new", first), head, first)
	f.fails(c, packet("", "new", unknown), retried, "git ls-remote")
}

func TestCommitsComeFromBundles(t *testing.T) {
	for _, format := range []string{"sha1", "sha256"} {
		t.Run(format, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, "--object-format="+format)
			first := packet("", "new", f.commit("seq 1000 >a"))
			first.Content = []byte(f.sh("git bundle create -q - main"))
			f.sh("git push -q origin main")
			id := f.commit("echo 2 >>a")
			second := packet(f.sh("git bundle create -q - main^..main"), "old", first.Metadata["new"], "new", id)

			c := f.open("")
			f.fails(c, second, dead, "--checkout-from")
			f.shows(c, first, "tail -1 a; git remote", "1000")
			f.fails(c, packet(string(second.Content[:len(second.Content)/2+60]), "new", id), retried, "read the packet's bundle")
			f.shows(c, second, head, id)
			f.shows(f.open(f.origins()), second, head, id) // the origin has the bundle's base commit, but not the new commit
		})
	}
}

func TestCommitWithoutItsHistoryIsNotUsed(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.commit("echo 1 >a")
	f.sh("git push -q origin main")
	id := f.commit("echo 2 >b")
	d := packet(f.sh("git bundle create -q - main^..main"), "new", id)
	f.fails(f.open(""), d, dead, "needs earlier commits")
	f.shows(f.open(f.origins()), d, "cat a b", "1\n2")
}

func TestDiffsMakeStandIns(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	base := f.commit("echo 1 >a")
	f.sh("git push -q origin main")
	c := f.open(f.origins())
	for _, change := range []string{
		`printf '\0\1\377' >binary; printf 'a \r\nb' >'größe "1"'; ln -s a link; chmod +x a`, "true", "rm a; mkdir a; echo 2 >a/-b",
		`mkdir 'part 1 '; cd 'part 1 '; printf '\0\1' >image; touch empty; echo 'a /b' >text`,
	} {
		id := f.commit(change)
		diff, tree := f.sh("git diff --binary HEAD^ HEAD"), f.id("HEAD^{tree}")
		f.fails(c, packet(diff, "format", "diff", "commit", id, "base", base, "tree", unknown), dead, "does not lead to the tree")
		d := packet(diff, "format", "diff", "commit", id, "base", base, "tree", tree)
		f.shows(c, d, "git add -A; git write-tree; git log -1 --format=%s", tree+"\nStand-in for "+id)
		d.Content = []byte("the next step of a chain")
		f.shows(c, d, "git write-tree", tree)
		base = id
	}
	id := f.commit("echo 3 >a/-b")
	f.fails(c, packet("diff --git a/x b/x\nnonsense", "old", base, "new", id), retried, "git diff --binary")
	byHand := packet(f.sh("git diff HEAD^ HEAD"), "old", base, "new", id)
	f.fails(f.open(""), byHand, dead, base)
	f.shows(c, byHand, "git diff --name-only HEAD^", "a/-b")
}

func TestPacketsWithoutACommit(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	c := f.open(f.origins())
	f.fails(c, packet("text"), dead, "--kinds push")
	for _, name := range []string{"commit", "new", "base", "old", "tree"} {
		for _, id := range []string{"--help", "main", unknown[:7], unknown + "\n"} {
			f.fails(c, packet("", "new", unknown, name, id), dead, "send a full object id")
		}
	}
	id := f.commit("true")
	f.sh("git push -q origin main")
	f.shows(c, packet("", "new", id), head, id)
	for _, metadata := range [][]string{{"old", id, "new", zeros}, {"new", unknown, "tag", "key", "format", "none"}} {
		testkit.IsError(t, "no commit", testkit.ErrorOf(c.Checkout(t.Context(), packet("", metadata...))), checkout.ErrNoCommit)
	}
	testkit.Equal(t, "the commits that are kept", f.in(filepath.Dir(f.cached("fetched/*/HEAD")[0]), "git for-each-ref refs/packets"), "")
}

func TestSendersDoNotChooseTheOrigin(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	d := packet("", "new", f.commit("echo private >a"), "url", filepath.Join(f.root, "copy"))
	f.fails(f.open(""), d, dead, "--checkout-from")
	f.fails(f.open(f.origins()), d, retried, "push it there")
	c := f.open(filepath.Join(f.root, "origins", "{repo}"))
	for _, d.RepoID = range []string{"../copy", "acme/../../copy", `..\copy`, "%2e%2e/copy", "/copy", ".", "-x", "a?b", "a#b", "a@b:c", "a b", "$(x)", "~a"} {
		f.fails(c, d, dead, "cannot stand for {repo}")
	}
	f.sh("git clone -q --bare . ../origins/größe_1.x")
	d.RepoID = "größe_1.x"
	f.shows(c, d, "cat a", "private")
}

func TestParseOrigin(t *testing.T) {
	here := testkit.Must(os.Getwd())
	for given, want := range map[string]string{
		"https://git.example.com/{repo}.git": "", "git@git.example.com:{repo}.git": "", "ssh://git@git.example.com:22/a/{repo}": "", "/srv/git": "",
		".": here, "./{repo}": here + "/{repo}", "-x": here + "/-x",
		"{repo}": "must be in the path", "https://{repo}": "must be in the path", "https://git.example.com{repo}": "must be in the path",
		"git@{repo}:x": "must be in the path", "/srv/{name}": "the only placeholder", "https://a:secret@git.example.com/{repo}": "credential helper",
		"https://a:secret^%@git.example.com/{repo}": "credential helper",
	} {
		got, err := checkout.ParseOrigin(given)
		if want == "" {
			want = given
		}
		if string(got) != want && (err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret")) {
			t.Errorf("%s: got %q, %v; want %q", given, got, err, want)
		}
	}
}

// The user's Git configuration sets a filter, hooks and a password prompt. A checkout must run none of these programs.
func TestGitRunsNoOtherProgram(t *testing.T) {
	f := newFixture(t)
	id := f.commit("echo '* filter=mark' >.gitattributes")
	f.sh(`git push -q origin main; cd ..; mkdir hooks; printf '#!/bin/sh\ntouch "%s/ran"\n' "$PWD" >mark; chmod +x mark
		cp mark hooks/post-checkout; cp mark hooks/reference-transaction
		put() { git config -f .gitconfig "$@"; }
		put filter.mark.smudge "$PWD/mark"; put core.hooksPath "$PWD/hooks"; put core.askPass "$PWD/mark"; put "url.$PWD/origins/.insteadOf" forge:`)
	t.Setenv("HOME", f.root)
	t.Setenv("GIT_CONFIG_GLOBAL", filepath.Join(f.root, ".gitconfig"))
	t.Setenv("GIT_DIR", filepath.Join(f.root, "copy", ".git"))
	f.shows(f.open("forge:{repo}.git"), packet("", "new", id), "ls -A", ".git\n.gitattributes")

	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("WWW-Authenticate", `Basic realm="git"`)
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer s.Close()
	f.fails(f.open(s.URL+"/{repo}"), packet("", "new", id), retried, "without a prompt")
	testkit.IsError(t, "the mark", testkit.ErrorOf(os.Stat(filepath.Join(f.root, "ran"))), os.ErrNotExist)
}

func TestStalledFetchIsCanceled(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	ctx, cancel := context.WithCancelCause(t.Context())
	cause := errors.New("the lease was lost")
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		cancel(cause)
		<-r.Context().Done()
	}))
	defer s.Close() // Close blocks until git's HTTP helper process has disconnected
	testkit.IsError(t, "checkout", testkit.ErrorOf(f.open(s.URL).Checkout(ctx, packet("", "new", unknown))), cause)
	testkit.Equal(t, "worktrees", f.cached("worktrees/*"), nil)
}

func TestEachWorktreeIsClean(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	d := packet("", "new", f.commit("echo 1 >a"))
	f.sh("git push -q origin main")
	c := f.open(f.origins())
	f.shows(c, d, "echo 2 >a; git stash -q; git tag mine; git config my.setting x; mkdir -p d/e; chmod 0 d/e; chmod 500 d", "")
	f.shows(c, d, "git status --short; git stash list; git tag; git config my.setting || cat a", "1")
	testkit.Equal(t, "worktrees", f.cached("worktrees/*"), nil)
}

func TestSubmodulesCanBeFetched(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const git = "git -c protocol.file.allow=always "
	f.commit("echo library >a")
	f.sh("git clone -q --bare . ../origins/acme/lib.git")
	d := packet("", "new", f.commit(git+"submodule -q add ../lib.git lib"))
	f.sh("git push -q origin main")
	f.shows(f.open(f.origins()), d, "ls lib; "+git+"submodule -q update --init --recursive; cat lib/a", "library")
}

func TestWorkersShareACache(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	var ids []string
	for i := range 6 {
		ids = append(ids, f.commit(fmt.Sprintf("echo %d >a", i)))
	}
	f.sh("git push -q origin main")
	var workers sync.WaitGroup
	for i, id := range ids {
		workers.Go(func() {
			c := f.open(f.origins())
			w, err := c.Checkout(t.Context(), packet("", "new", id))
			if err != nil {
				t.Error(err)
				return
			}
			sweepErr := f.open("").Sweep()
			content, err := os.ReadFile(filepath.Join(w.Dir, "a"))
			testkit.Prints(t, "the worktree", fmt.Sprint(i, "\n <nil>"), string(content), errors.Join(sweepErr, err, w.Remove()))
		})
	}
	workers.Wait()
	testkit.Equal(t, "clones", len(f.cached("*/*/HEAD")), 1)
}

func TestLocksOfAKilledGitAreRemoved(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	c := f.open(f.origins())
	for range 2 {
		id := f.commit("true")
		f.sh("git push -q origin main")
		f.shows(c, packet("", "new", id), head, id)
		f.sh("cd ../cache/v1/fetched/*/; rm idle; touch refs/heads/main.lock config.lock")
	}
}

// The worker survives, as when the kernel kills only git for lack of memory. A failed fetch ends the checkout only if the commit is missing.
func TestLocksAreRemovedIfOnlyGitWasKilled(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	c, cached := f.open(f.origins()), f.commit("true")
	f.sh("git push -q origin main")
	f.shows(c, packet("", "new", cached), head, cached)
	for _, isMissing := range []bool{true, false} {
		id := f.commit("true")
		f.sh("git push -q origin main; cd ../cache/v1/fetched/*/; touch refs/heads/main.lock")
		if isMissing {
			f.fails(c, packet("", "new", unknown), retried, "main.lock")
		} else {
			f.shows(c, packet("", "new", cached), head, cached)
		}
		f.shows(c, packet("", "new", id), "git rev-parse origin/main", id)
	}
}

func TestSweepRemovesUnusedClonesThatHaveAnOrigin(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.commit("true")
	d := packet(f.sh("git bundle create -q - main"), "new", id)
	c := f.open(f.origins())
	f.shows(c, d, head, id)
	f.shows(f.open(""), d, head, id)
	for _, x := range []struct{ days, fetched int }{{29, 2}, {31, 0}} { // a clone counts as 2 entries: its folder and its lock file
		then := time.Now().AddDate(0, 0, -x.days)
		for _, path := range f.cached("*/*") {
			testkit.NoError(t, os.Chtimes(path, then, then))
		}
		testkit.NoError(t, c.Sweep())
		testkit.Prints(t, "fetched, received, worktrees", fmt.Sprint(x.fetched, 2, 0), len(f.cached("fetched/*")), len(f.cached("received/*")), len(f.cached("worktrees/*")))
	}
	f.sh("rm -rf ../cache")
	f.shows(c, d, head, id)
}
