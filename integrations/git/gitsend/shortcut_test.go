//go:build unix

package gitsend_test

import (
	"os/exec"
	"runtime"
	"strconv"
	"testing"

	"github.com/waystation/waystation/integrations/git/gitsend"
	"github.com/waystation/waystation/internal/testkit"
)

// starts runs a script in the repository "work", and returns how often the hooks have started the program.
func (s *sandbox) starts(script string) string {
	s.Helper()
	return s.sh(`export STARTS=$PWD/starts; : > starts; { cd work; ` + script + `; } > output 2>&1; echo $(wc -l < "$STARTS")`)
}

func TestProgramStartsOnlyForAnUpdate(t *testing.T) {
	for _, shell := range []string{"dash", "bash"} {
		t.Run(shell, func(t *testing.T) {
			path, err := exec.LookPath(shell)
			if err != nil {
				t.Skip(err)
			}
			s := newSandbox(t)
			s.sh("git init -q work; git init -q other; cd other; commit theirs; git tag t1; git tag t2")
			s.install("work", func(s *gitsend.Settings) { s.Refs = "refs/heads/main, refs/heads/topic/" })
			s.sh(`for hook in work/.git/hooks/post-commit work/.git/hooks/reference-transaction; do
				{ echo '#!` + path + ` -eu'; cat $hook; echo 'echo >> "$STARTS.added"'; } > text; cat text > $hook; done`)
			for _, step := range [][2]string{
				{"commit a", "1"},
				{"git reset --hard", "0"},
				{"git checkout -b topic/one; commit b; commit c", "3"},
				{"git checkout main; commit d", "1"},
				{"git rebase main topic/one", "1"},
				{"git checkout --detach; commit detached", "0"},
				{"git checkout -b mainly", "1"}, // a new branch may belong to a new worktree
				{"commit unwatched", "0"},
				{"git fetch --tags ../other", "0"},
				{"git worktree add ../linked main; cd ../linked", "1"},
				{"cd ../linked; commit e", "1"},
				{"git config waystation.refs refs/heads,refs/tags; git tag v1", "1"},
			} {
				testkit.Equal(t, step[0], s.starts(step[0]), step[1])
			}
			s.replay("work")
			s.sh("test -s starts.added")
		})
	}
}

func TestPackingRefsStartsNothingAndHidesNoDeletion(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("without /proc, packing starts the program once")
	}
	s := newSandbox(t)
	s.sh("git init -q work")
	s.install("work")
	s.sh("cd work; commit a; git tag pack-refs; git tag v1")
	testkit.Equal(t, "pack-refs", s.starts("git pack-refs --all"), "0")
	testkit.Equal(t, "with an option", s.starts("git tag v2; git -C . pack-refs --all"), "1")
	testkit.Equal(t, "gc", s.starts("git tag v3; git gc"), "1")
	s.sh("cd work; git update-ref -d refs/tags/pack-refs $(git rev-parse HEAD)")
	testkit.Equal(t, "packets", story(s.packets("work")), "main:a pack-refs:a v1:a v2:a v3:a pack-refs:")
}

// Git 2.39 runs the hook for each ref of a fetch.
func TestFetchOfManyRefsIsSentTogether(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("without /proc, each ref starts the program")
	}
	for name, earlierHook := range map[string]string{"alone": ":", "beside a hook": "echo '#!/bin/sh' | script work/hooks/reference-transaction"} {
		t.Run(name, func(t *testing.T) {
			s := newSandbox(t)
			s.sh("git init -q other; git init -q --bare work; git -C work remote add --mirror=fetch origin ../other; " + earlierHook)
			s.install("work")
			for _, step := range [][2]string{
				{"for n in 1 2 3 4 5; do commit $n; git tag v$n; git branch b$n; done", "git fetch -q"},
				{"for n in 6 7 8 9; do commit $n; git tag -m release v$n; done", "git -C . remote update"},
				{"git tag -d v1 v2 v3; git branch -D b1 b2", "git fetch -q --prune"},
			} {
				s.sh("cd other; " + step[0])
				// The pipe ends with the background shell. The first ref starts the program twice if Git reports its deletion twice.
				if starts := testkit.Must(strconv.Atoi(s.starts(step[1] + " 2>&1 | cat"))); starts > 3 {
					t.Errorf("%s starts the program %d times", step[1], starts)
				}
				s.replay("work")
			}
			s.sh("cd other; for n in 1 2 3; do git tag full$n; done; touch ../work/full")
			s.contains(s.sh("git -C work fetch -q"), "is full")
		})
	}
}

// With this many open files, Git's pipe to the remote gets a number that a shell cannot close.
func TestFetchWithManyOpenFilesEnds(t *testing.T) {
	s := newSandbox(t)
	s.sh("git init -q other; git init -q --bare work; git -C work remote add --mirror=fetch origin ../other; cd other; commit a; git tag v1; git tag v2")
	s.install("work")
	s.sh("exec 3<&0 4<&0 5<&0 6<&0 7<&0 8<&0 9<&0; git -C work fetch -q; cd other; git tag v3; git tag v4; git -C ../work fetch -q")
	s.replay("work")
}

// A killed background shell leaves its mark, and in a container the next fetch may have the same process id.
func TestMarkOfAnEarlierFetchHidesNoRef(t *testing.T) {
	s := newSandbox(t)
	s.sh("git init -q other; git init -q --bare work; cd other; commit a; git tag v1; git tag v2")
	s.install("work")
	s.sh(`cd work; true & wait $!; echo "$$ refs/tags/old $!" > waystation/fetch; exec git fetch -q ../other 'refs/*:refs/*'`)
	s.replay("work")
}

func TestCommandThatOnlyMentionsFetchSendsEachCommit(t *testing.T) {
	s := newSandbox(t)
	s.sh("git init -q work; cd work; commit a; git checkout -qb fetch; commit b; commit c; commit d; git checkout -q main")
	s.install("work")
	s.sh("cd work; rm .git/hooks/post-commit; git cherry-pick main..fetch")
	testkit.Equal(t, "packets", story(s.packets("work")), "main:b main:c main:d")
}

func TestDeletedBranchIsSentAtOnce(t *testing.T) {
	s := newSandbox(t)
	s.sh("git init -q work")
	s.install("work")
	s.sh("cd work; commit a; git branch topic; git branch -D topic")
	testkit.Equal(t, "packets", story(s.packets("work")), "main:a topic:a topic:")
}

func TestPostCommitSendsWhatNoOtherHookHasSent(t *testing.T) {
	s := newSandbox(t)
	s.sh("git init -q work")
	s.install("work")
	s.sh("cd work; commit a; git -c core.hooksPath=/dev/null commit -q --allow-empty -m b; .git/hooks/post-commit")
	testkit.Equal(t, "without reference-transaction", story(s.packets("work")), "main:a main:b")
	s.sh("cd work; touch .git/full; commit c; rm .git/full; .git/hooks/post-commit")
	testkit.Equal(t, "after a failure", story(s.packets("work")), "main:a main:b main:c")
}
