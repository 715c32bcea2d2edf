//go:build unix

package cisteps

import (
	"cmp"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

const (
	mainRef = "refs/heads/main"
	// oddBranch is a valid branch name. It breaks any shell script that uses the name without quoting it.
	oddBranch = "fix/$(false)`false`;'\",=-ветка"
)

func TestEachEventSendsItsDiff(t *testing.T) {
	t.Parallel()
	forEachSystem(t, func(t *testing.T, system string, r runner) {
		f, odd := r.forge, "refs/heads/"+oddBranch
		first := f.commit("a.txt", "one\n")
		second := f.commit("b.bin", "\x00\x01\xff")
		left := f.commit("日本語.txt", "line\r\n")
		f.git("checkout", "--quiet", "-b", oddBranch)
		begun, head := f.commit("c.txt", "begun\n"), f.commit("c.txt", "finished\n")
		f.git("checkout", "--quiet", "main")
		moved := f.commit("a.txt", "two\n")
		target := f.advance(60) // add more commits than the script downloads in its first fetch
		f.git("checkout", "--quiet", "--detach")
		f.git("merge", "--quiet", "--no-edit", head)
		merge, gone := f.git("rev-parse", "HEAD"), strings.Repeat("1", 40)
		requestRef := map[string]string{"github": "refs/pull/7/head", "gitlab": "refs/merge-requests/7/head"}[system]
		queueRef := map[string]string{"github": "refs/heads/gh-readonly-queue/main/pr-7", "gitlab": "refs/merge-requests/7/train"}[system]
		w := r.relay.newWorker("review")

		type meta = map[string]string
		for _, c := range []struct {
			name string
			job  job
			base string
			meta meta
		}{
			{"push", job{event: push(mainRef, first, left)}, first, meta{
				"ref": mainRef, "branch": "main", "old": first, "new": left, "tree": f.git("rev-parse", left+"^{tree}"), "format": "diff",
				"author": "Zoë Łukasz <zoe@example.com>", "subject": "Change 日本語.txt", "url": "https://example.com/acme/api.git",
			}},
			{"first push", job{event: push(mainRef, zeros, second)}, "", meta{"old": zeros}},
			{"empty diff", job{event: push(mainRef, moved, target)}, moved, meta{"format": "diff"}},
			{"new branch", job{event: push(odd, zeros, head)}, left, meta{"branch": oddBranch, "old": zeros}},
			{"forced push", job{event: push(odd, head, begun)}, head, nil},
			{"forced push from a commit that is gone", job{event: push(odd, gone, head)}, left, meta{"old": gone}},
			{"the same on the default branch", job{event: push(mainRef, gone, left)}, "", nil},
			{"tag", job{event: push("refs/tags/v1", zeros, left)}, second, meta{"tag": "v1", "branch": ""}},
			{"schedule", job{event: event{name: "schedule", ref: mainRef, commit: moved}}, left, nil},
			{"manual", job{event: event{name: "workflow_dispatch", ref: odd, commit: begun}}, left, nil},
			{
				"request",
				job{event: event{name: "pull_request", ref: odd, commit: head, before: begun, merge: merge, target: target, mergeBase: left}},
				left,
				meta{"ref": requestRef, "branch": "", "request": "7", "source_branch": oddBranch, "target_branch": "main"},
			},
			{
				"request that is not checked out",
				job{event: event{name: "pull_request_target", ref: odd, commit: begun, merge: target, target: target, fork: true}},
				left,
				meta{"ref": requestRef},
			},
			{
				"merge queue",
				job{event: event{name: "merge_group", ref: "refs/heads/gh-readonly-queue/main/pr-7", commit: merge, target: target, mergeBase: left}},
				target,
				meta{"ref": queueRef},
			},
			{
				"inputs",
				job{event: push(odd, begun, head), inputs: meta{"base": first, "meta": "suite=unit tests\nos=linux\n"}},
				first,
				meta{"suite": "unit tests", "os": "linux"},
			},
		} {
			t.Run(c.name, func(t *testing.T) {
				r.start(t, c.job).ends(0, "passed", "looks good")
				metadata, diff := w.lastPacket()
				testkit.Equal(t, "base and commit", metadata["base"]+".."+metadata["commit"], c.base+".."+c.job.commit)
				for name, want := range c.meta {
					testkit.Equal(t, name, metadata[name], want)
				}
				f.checkDiff(t, c.base, diff, c.job.commit)
			})
		}
	})
}

// The main branch has merged a side branch that began before the real merge base. A shallow clone reaches that older commit first,
// and must not take it for the merge base.
func TestMergeBaseBehindAShortcut(t *testing.T) {
	t.Parallel()
	r := runner{github, newRelay(t), newForge(t)}
	f, w := r.forge, r.relay.newWorker("review")
	root, left := f.commit("a.txt", "one\n"), f.commit("a.txt", "two\n")
	f.advance(60)
	f.git("checkout", "--quiet", "-b", "side", root)
	f.commit("side.txt", "side\n")
	f.git("checkout", "--quiet", "-b", "feature", left)
	head := f.commit("feature.txt", "feature\n")
	f.git("checkout", "--quiet", "main")
	f.git("merge", "--quiet", "--no-edit", "side")

	r.start(t, job{event: push("refs/heads/feature", zeros, head)}).ends(0, "passed")
	metadata, _ := w.lastPacket()
	testkit.Equal(t, "base", metadata["base"], left)

	var clone string
	r.start(t, job{event: push("refs/heads/other", zeros, head), prepare: func(dir string) {
		clone = dir
		git(t, dir, "", "fetch", "--quiet", "--unshallow", "origin", head)
	}}).ends(0, "passed")
	testkit.Equal(t, "a complete clone has become shallow", git(t, clone, "", "rev-parse", "--is-shallow-repository"), "false")
}

func TestRepositoryCannotHideAChange(t *testing.T) {
	t.Parallel()
	r := runner{github, newRelay(t), newForge(t)}
	f, w := r.forge, r.relay.newWorker("review")
	f.commit(".gitattributes", "*.txt -diff\n")
	first := f.commit(".gitmodules", "[submodule \"lib\"]\npath = lib\nurl = ./lib\nignore = all\n")
	f.commit("a.txt", "FIXME\n")
	f.git("update-index", "--add", "--cacheinfo", "160000,"+first+",lib")
	f.git("commit", "--quiet", "--amend", "--no-edit")
	r.start(t, job{event: push(mainRef, first, f.git("rev-parse", "HEAD"))}).ends(0, "passed")
	_, diff := w.lastPacket()
	for _, line := range []string{"+FIXME", "+Subproject commit " + first} {
		testkit.Equal(t, "the diff has "+line, strings.Contains(diff, line), true)
	}
}

func TestChangeThatIsTooLargeToSendFails(t *testing.T) {
	t.Parallel()
	for _, system := range systems {
		r := runner{system, newRelay(t), newForge(t)}
		w := r.relay.newWorker("review")
		first := r.forge.commit("a.txt", "one\n")
		r.forge.commit("z.txt", "FIXME\n")
		binary := make([]byte, 7_000_000)
		_, _ = rand.NewChaCha8([32]byte{}).Read(binary)
		r.start(t, job{event: push(mainRef, first, r.forge.commit("a.bin", string(binary)))}).ends(5, "failed", "not checked", "worker-fetches")
		testkit.Equal(t, "runs", w.runs(), 0)
	}
}

func TestLargeDiffIsLeftOutIfTheWorkerFetches(t *testing.T) {
	t.Parallel()
	r := runner{github, newRelay(t), newForge(t)}
	w := r.relay.newWorker("review")
	first := r.forge.commit("a.txt", "one\n")
	for limit, size := range map[string]int{"": 9 << 20, "1000": 1000} {
		commit := r.forge.commit("a.txt", strings.Repeat("x", size))
		r.start(t, job{event: push(mainRef, first, commit), inputs: map[string]string{"max-bytes": limit, "worker-fetches": "true"}}).
			ends(0, "passed", "larger than "+cmp.Or(limit, "8388608"))
		metadata, content := w.lastPacket()
		testkit.Prints(t, "packet", "none true 0 "+commit, metadata["format"], metadata["too_large"], len(content), metadata["commit"])
	}
	r.start(t, job{event: push("", first, first)}).ends(0, "skipped", "deleted")
	testkit.Equal(t, "runs", w.runs(), 2)
}

func TestLongSubjectIsCut(t *testing.T) {
	t.Parallel()
	r := runner{gitlab, newRelay(t), newForge(t)}
	w := r.relay.newWorker("review")
	git(t, r.forge.dir, "--help "+strings.Repeat("é", 50_000), "commit", "--quiet", "--allow-empty", "--file=-")
	r.start(t, job{event: push(mainRef, zeros, r.forge.git("rev-parse", "HEAD"))}).ends(0, "passed")
	metadata, _ := w.lastPacket()
	testkit.Equal(t, "subject", metadata["subject"], "--help "+strings.Repeat("é", 191)+"..")
}
