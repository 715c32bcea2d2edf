package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

// The test plays the background shell that stores the updates of a fetch, after Git has ended.
func TestCommandsWaitForTheUpdatesOfAFetch(t *testing.T) {
	startNode(t)
	dir := gitHistory(t, "commit a")
	state := filepath.Join(dir, ".git/waystation")
	mustRun(t, "", "git", "install", "-C", dir, "--repo", "r")
	missed := gitHistory(t, "commit a")
	mustRun(t, "", "git", "install", "-C", missed, "--repo", "other")
	withoutHooks(t, missed, "git tag missed")
	for i, args := range [][]string{{"outbox", "flush", state + "/outbox"}, {"git", "status", "-C", dir}, {"git", "uninstall", "-C", dir}} {
		withoutHooks(t, dir, fmt.Sprint("git tag v", i))
		shell := exec.CommandContext(t.Context(), "cat")
		input, output := testkit.Must(shell.StdinPipe()), testkit.Must(shell.StdoutPipe())
		testkit.NoError(t, shell.Start())
		// Wait for an echo. Start can return while Linux still shows no command line, as for a process that has ended.
		testkit.Must(input.Write([]byte("\n")))
		testkit.Must(output.Read(make([]byte, 1)))
		testkit.NoError(t, os.WriteFile(state+"/fetch", fmt.Appendln(nil, 1, "refs/tags/first", shell.Process.Pid), 0o600))
		ended := make(chan commandResult, 1)
		go func() { ended <- cli(t, "", args...) }()
		for range 2 { // longer than a command waits for an ordinary hook
			cli(t, "", "git", "status", "-C", missed).says(t, exitFailure, "git sync")
		}
		testkit.Equal(t, fmt.Sprint(args, " has ended early"), len(ended), 0)
		mustRun(t, "", "git", "hook", "-C", dir, "reference-transaction")
		if args[0] != "outbox" {
			mustRun(t, "", "git", "sync", "-C", dir)
		}
		testkit.NoError(t, input.Close())
		(<-ended).says(t, exitOK)
		testkit.Equal(t, "waiting packets", len(testkit.Must(filepath.Glob(state+"/outbox/waiting/*"))), 0)
		testkit.NoError(t, shell.Wait())
	}
}
