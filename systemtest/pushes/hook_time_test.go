//go:build linux

package pushes

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"text/tabwriter"
	"time"

	"golang.org/x/sys/unix"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/program"
)

var (
	released = flag.String("released", "", "the absolute path of the build with which TestHookTime compares -program")
	only     = flag.String("only", "", "TestHookTime measures only the cases with this text in their names")
	rounds   = flag.Int("rounds", 5, "how often TestHookTime measures each case")
)

// timedHistory creates the repository "tagged" with 60 tags, and "template", whose branch topic has 20 commits to rebase.
const timedHistory = `git config --global user.name Ada; git config --global user.email ada@example.com
	git config --global gc.auto 0; git config --global maintenance.auto false
	commit() { echo $1 > $1; git add $1; git commit -qm $1; }
	git init -q template; cd template; git checkout -qb main; commit first; git clone -q . ../tagged; git remote add origin ../tagged
	git checkout -qb topic; for n in $(seq 20); do commit topic$n; done; git checkout -q main; commit second; git checkout -q topic
	cd ../tagged; for n in $(seq 60); do commit release$n; git tag v$n; done`

var timedCommands = []struct{ name, prepare, flags, command string }{
	{"rebase of 20 commits", ":", "", "git rebase -q main"},
	{"commit", ":", "", "git commit -q --allow-empty -m new"},
	{"fetch of 60 tags, all sent", ":", "", "git fetch -q"},
	{"fetch of 60 tags, none sent", ":", "--refs refs/heads", "git fetch -q"},
	{"pack-refs of 60 tags", "git fetch -q", "", "git pack-refs --all"},
	{"the same with git -C", "git fetch -q", "", "git -C . pack-refs --all"},
}

// TestHookTime prints the median CPU time of Git commands with different hooks. It asserts no speed.
func TestHookTime(t *testing.T) {
	if *released == "" {
		t.Skip("`make git-hook-time` runs this measurement")
	}
	testkit.NoError(t, unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)) // adopt the outbox's detached sending process
	box, addr := sandbox(t.TempDir()), startNodeInProcess(t)
	box.must(t, "sh", "-ec", timedHistory)
	const empty = `for h in post-commit reference-transaction; do echo '#!/bin/sh' > .git/hooks/$h; chmod +x .git/hooks/$h; done`
	var report strings.Builder
	table := tabwriter.NewWriter(&report, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "CPU ms\tno hook\tempty\treleased\tthis\tthis/none\tthis/empty\tthis/released")
	for _, c := range timedCommands {
		if !strings.Contains(c.name, *only) {
			continue
		}
		const install = `"$0" git install --repo timed --addr "$1" $2`
		setups := [][2]string{{":", "none"}, {empty, "empty"}, {install, *released}, {install, *waystation}}
		times := make([][]float64, len(setups))
		for range *rounds {
			for i, setup := range setups {
				box.must(t, "sh", "-ec", "rm -rf work; cp -R template work; cd work; git status; "+c.prepare+"; "+setup[0], setup[1], addr, c.flags)
				before := cpuOfDescendants(t)
				testkit.Equal(t, "output", box.must(t, "sh", "-ec", "cd work; exec "+c.command), "")
				times[i] = append(times[i], (cpuOfDescendants(t)-before).Seconds()*1000)
				if setup[0] == install {
					box.must(t, setup[1], "git", "status", "-C", "work") // fails if an update was not sent
				}
			}
		}
		median := func(i int) float64 { return slices.Sorted(slices.Values(times[i]))[*rounds/2] }
		fmt.Fprintf(table, "%s\t%.0f\t%.0f\t%.0f\t%.0f\t%.2f\t%.2f\t%.2f\n", c.name, median(0), median(1), median(2), median(3), median(3)/median(0), median(3)/median(1), median(3)/median(2))
	}
	testkit.NoError(t, table.Flush())
	t.Logf("%s, medians of %d rounds\n%s", box.must(t, "git", "version"), *rounds, &report)
}

// startNodeInProcess returns the address of a node that is no child process, so that its CPU time is not counted.
func startNodeInProcess(t *testing.T) string {
	l := testkit.Must(net.Listen("tcp", "127.0.0.1:0"))
	addr, dir, ended := l.Addr().String(), t.TempDir(), make(chan struct{})
	testkit.NoError(t, l.Close())
	go func() {
		defer close(ended)
		program.Run(t.Context(), nil, io.Discard, io.Discard, []string{
			"--data-dir", dir, "--listen", addr, "--http", "127.0.0.1:0", "--gossip", "127.0.0.1:0", "--peer", "127.0.0.1:0", "--join", "none", "--partitions", "1",
		})
	}()
	t.Cleanup(func() { <-ended })
	testkit.Until(t, time.Minute, 100*time.Millisecond, "the node", func() bool {
		return program.Run(t.Context(), strings.NewReader(""), io.Discard, io.Discard, []string{"send", "--addr", addr, "--repo", "timed"}) == 0
	})
	return addr
}

// cpuOfDescendants waits until all descendants of this process have ended, and returns their total CPU time.
func cpuOfDescendants(t *testing.T) time.Duration {
	for {
		if _, err := syscall.Wait4(-1, nil, 0, nil); errors.Is(err, syscall.ECHILD) {
			break
		}
	}
	var usage syscall.Rusage
	testkit.NoError(t, syscall.Getrusage(syscall.RUSAGE_CHILDREN, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
