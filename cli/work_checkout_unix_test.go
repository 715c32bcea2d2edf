//go:build unix

package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakenode"
)

// originWithScript creates dir/api.git, whose one commit has a script build.sh. It returns the commit's id.
func originWithScript(t *testing.T, dir string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", `git init -q api.git; cd api.git; printf '#!/bin/sh\necho theirs\n' >build.sh; chmod +x build.sh
		git add .; git -c user.name=Ada -c user.email=ada@example.com commit -qm first; git rev-parse HEAD`)
	cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1"}
	return strings.TrimSpace(string(testkit.Must(cmd.Output())))
}

func TestCheckout(t *testing.T) {
	e := startLocalNode(t)
	id := originWithScript(t, ".")
	work := func(flags string, argv ...string) []string {
		return append(strings.Fields("work --addr "+e.Addresses.GRPC+" --group ci --repos * --checkout --checkout-from ./{repo}.git --checkout-cache cache "+flags+" --"), argv...)
	}
	push := func(id string) { mustRun(t, "content", "send", "--repo", "api", "--meta", "new="+id) }
	worktrees := func() []string { return testkit.Must(filepath.Glob("cache/v1/worktrees/*")) }

	cli(t, "", work("", "./build.sh")...).says(t, exitUsage, "use: -- sh -c ./build.sh")
	testkit.NoError(t, os.WriteFile("build.sh", []byte("#!/bin/sh\necho ours; cat; ./build.sh; test ! -e left && touch left\n"), 0o700))
	for _, id := range []string{id, strings.Repeat("0", 40), "main", id} {
		push(id)
	}
	r := cli(t, "", work("--max 4 --max-batch 4", "./build.sh")...)
	r.says(t, exitOK, "api #2 is done without the command", "api #3 is a dead letter now: check out: the metadata new")
	testkit.Equal(t, "output", r.out, strings.Repeat("ours\ncontenttheirs\n", 2))
	testkit.Equal(t, "worktrees", worktrees(), nil)

	push(id)
	killed, out := process(t, work("--lease 1s", "sh", "-c", "echo $$; exec sleep 600")...)
	var command int
	testkit.Must(fmt.Fscan(out, &command))
	testkit.NoError(t, killed.Process.Kill())
	_ = syscall.Kill(command, syscall.SIGKILL) // the command may already have exited with its worker
	_ = killed.Wait()
	testkit.Equal(t, "the killed worker's worktree and lock", len(worktrees()), 2)
	cli(t, "", work("--max 1", "sh", "-c", "./build.sh")...).says(t, exitOK, "theirs")
	testkit.Equal(t, "worktrees", worktrees(), nil)

	t.Setenv("HOME", testkit.Must(os.Getwd()))
	push(id)
	cli(t, "", work("--max 1 --checkout-from ~/{repo}.git --checkout-cache=~/other", "true")...).says(t, exitOK)
	testkit.Equal(t, "clones in the home folder", len(testkit.Must(filepath.Glob("other/v1/fetched/*/refs/packets"))), 1)
}

// A failed fetch counts as an attempt. A fetch that is interrupted by the worker's shutdown does not.
func TestCheckoutWithAFailingOrigin(t *testing.T) {
	startNode(t)
	fetching := make(chan struct{}, 1)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, "/stalls") {
			http.NotFound(w, r)
			return
		}
		fetching <- struct{}{}
		<-r.Context().Done()
	}))
	t.Cleanup(s.Close)
	work := func(path string) []string {
		return []string{"work", "--group", "ci", "--repos", "*", "--max", "1", "--later-exit", "128", "--checkout", "--checkout-cache", t.TempDir(), "--checkout-from", s.URL + path, "--", "true"}
	}
	mustRun(t, "", "send", "--repo", "api", "--meta", "new="+strings.Repeat("1", 40))
	stalled := startCommand(t, work("/stalls")...)
	until(t, "the fetch", func() bool { return len(fetching) > 0 })
	stalled.stop().says(t, exitOK, "the attempt does not count")
	cli(t, "", work("/typo")...).says(t, exitOK, "failed at attempt 1: check out: git fetch", "check --checkout-from")
}

func TestCheckoutFlags(t *testing.T) {
	n := fakenode.Start(t)
	for flags, want := range map[string]string{
		"--checkout --forward http://" + n.Addr:     "--checkout requires a command",
		"--checkout-from . -- true":                 "--checkout-from requires --checkout",
		"--checkout-cache . -- true":                "--checkout-cache requires --checkout",
		"--checkout --checkout-from= -- true":       "has no value",
		"--checkout --checkout-from {repo} -- true": "must be in the path",
	} {
		cli(t, "", strings.Fields("work --group g --addr "+n.Addr+" "+flags)...).says(t, exitUsage, want)
	}
}
