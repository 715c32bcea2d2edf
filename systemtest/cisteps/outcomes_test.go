//go:build unix

package cisteps

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/waystation/waystation/internal/shell"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/searchpath"
)

// nextPush commits a change, and returns the job for its push.
func (r runner) nextPush(inputs map[string]string) job {
	if _, err := os.Stat(filepath.Join(r.forge.dir, "a.txt")); err != nil {
		r.forge.commit("a.txt", "first\n")
	}
	before := r.forge.git("rev-parse", "HEAD")
	return job{event: push(mainRef, before, r.forge.commit("a.txt", before)), inputs: inputs}
}

func TestRepeatedJobGetsTheVerdict(t *testing.T) {
	t.Parallel()
	forEachSystem(t, func(t *testing.T, _ string, r runner) {
		w := r.relay.newWorker("review")
		good := r.nextPush(nil)
		r.start(t, good).ends(0, "passed", "looks good")
		w.does(`printf '::add-mask::a\n##[error]b\nline 3 is wrong'; exit 65`)
		bad := r.nextPush(nil)
		r.start(t, bad).ends(1, "rejected", "line 3 is wrong")

		w.does("echo this must not run")
		r.start(t, good).ends(0, "passed", "looks good", "not sent again")
		r.start(t, bad).ends(1, "rejected", "line 3 is wrong", "not sent again")
		testkit.Equal(t, "runs", w.runs(), 2)
	})
}

func TestChildPipelineGetsItsParentsVerdict(t *testing.T) {
	t.Parallel()
	parent := runner{gitlab, newRelay(t), newForge(t)}
	f, child := parent.forge, runner{gitlabChild, parent.relay, parent.forge}
	parent.relay.newWorker("review").does("exit 65")
	first, _, last := f.commit("a.txt", "one\n"), f.commit("b.txt", "FIXME\n"), f.commit("a.txt", "two\n")
	for _, e := range []event{push(mainRef, first, last), push(mainRef, zeros, last), {name: "schedule", ref: mainRef, commit: last}} {
		parent.start(t, job{event: e}).ends(1, "rejected", "sending packet")
		child.start(t, job{event: e}).ends(1, "rejected", "not sent again")
		if e.name == "push" { // a push must be deduplicated even if the parent pipeline passes no variables to the child
			child.start(t, job{event: e, variables: map[string]string{"WAYSTATION_CI_EVENT": "parent_pipeline"}}).ends(1, "rejected", "not sent again")
		}
	}
}

// This test is not parallel, because its first job has only two seconds to send the packet.
func TestJobWithoutAVerdictRunsAgain(t *testing.T) {
	r := runner{gitlab, newRelay(t), newForge(t)}
	j := r.nextPush(map[string]string{"wait": "2s"})
	r.start(t, j).ends(5, "timeout", "no worker is connected", "run the job again")

	w := r.relay.newWorker("review")
	j.inputs = nil
	r.start(t, j).ends(0, "passed", "not sent again")

	w.does("echo the disk is full >&2; exit 1")
	j = r.nextPush(nil)
	r.start(t, j).ends(5, "failed", "the disk is full", "run the job again")
	w.does("echo mended")
	r.start(t, j).ends(0, "passed", "mended")
	r.start(t, j).ends(0, "passed", "mended", "not sent again")
	testkit.Equal(t, "runs", w.runs(), 3)
}

func TestGroupsShareAPacketButNotItsVerdict(t *testing.T) {
	t.Parallel()
	r := runner{github, newRelay(t), newForge(t)}
	r.relay.run("group create lint")
	review, lint := r.relay.newWorker("review"), r.relay.newWorker("lint")
	lint.does("exit 65")
	j := r.nextPush(nil)
	r.start(t, j).ends(0, "passed")
	j.inputs = map[string]string{"group": "lint"}
	r.start(t, j).ends(1, "rejected")
	testkit.Prints(t, "runs", "1 1", review.runs(), lint.runs())

	// The group "late" is created after the first packet and never receives it. So running the same job for that group must send a new packet.
	r.relay.run("group create late --start latest")
	r.relay.newWorker("late").does("exit 65")
	j.inputs = map[string]string{"group": "late"}
	r.start(t, j).ends(1, "rejected")

	r.relay.run("group create future --start 2100-01-01T00:00:00Z")
	r.start(t, r.nextPush(map[string]string{"group": "future"})).ends(5, "failed", "no worker of the group has had this packet")
}

func TestLaterGroupWithKindsGetsANewPacket(t *testing.T) {
	t.Parallel()
	r := runner{github, newRelay(t), newForge(t)}
	r.relay.newWorker("review")
	j := r.nextPush(map[string]string{"kind": "check"})
	r.start(t, j).ends(0, "passed")

	r.relay.run("group create late --kinds check --start latest")
	r.relay.newWorker("late").does("exit 65")
	j.inputs["group"] = "late"
	r.start(t, j).ends(1, "rejected")

	for group, filter := range map[string]string{"pushes": "--kinds push", "web": "--repos acme/web"} {
		r.relay.run("group create " + group + " " + filter)
		j.inputs["group"] = group
		r.start(t, j).ends(2, "error", "nothing was published")
	}
}

func TestLateJobSupersedesNoPush(t *testing.T) {
	t.Parallel()
	r := runner{github, newRelay(t), newForge(t)}
	r.relay.newWorker("review")
	r.relay.run("group create index --kinds push --newest-by meta:ref")
	r.relay.run("send --repo acme/api --kind push --text newer --meta ref=" + mainRef)
	r.start(t, r.nextPush(nil)).ends(0, "passed")
	pushes := r.relay.newWorker("index")
	r.relay.run("call --repo acme/api --kind push --group index --text last --meta ref=other")
	testkit.Equal(t, "pushes that ran", pushes.runs(), 2)
}

func TestNewerPushSupersedesAndCancelLeavesThePacket(t *testing.T) {
	t.Parallel()
	r := runner{github, newRelay(t), newForge(t)}
	r.relay.run("group set review --newest-by meta:ref --yes")
	older := runner{gitlab, r.relay, r.forge}.start(t, r.nextPush(nil))
	older.await("sending packet")
	until(t, "the packet", func() bool { return strings.Contains(r.relay.run("repos"), "acme/api") })
	j := r.nextPush(nil)
	newer := r.start(t, j)
	older.ends(4, "superseded", "not checked")
	testkit.NoError(t, newer.cmd.Process.Signal(syscall.SIGTERM))
	newer.ends(143, "error", "interrupted")

	w := r.relay.newWorker("review")
	r.start(t, j).ends(0, "passed", "not sent again")
	testkit.Equal(t, "runs", w.runs(), 1)
}

func TestWrongSettingsSayWhatToDo(t *testing.T) {
	t.Parallel()
	r := runner{github, newRelay(t), newForge(t)}
	good := r.nextPush(nil)
	fork := event{name: "pull_request", ref: mainRef, commit: good.commit, target: good.before, fork: true}
	type pairs = map[string]string
	for want, j := range map[string]job{
		"is from a fork":               {event: fork, variables: pairs{"WAYSTATION_KEY": "", "WAYSTATION_ADDR": ""}},
		"set the variable":             {variables: pairs{"WAYSTATION_ADDR": ""}},
		"requires a key":               {variables: pairs{"WAYSTATION_KEY": ""}},
		"needs the permission read":    {variables: pairs{"WAYSTATION_KEY": r.relay.newKey("publish")}},
		"needs the permission publish": {variables: pairs{"WAYSTATION_KEY": r.relay.newKey("read"), "SHELLOPTS": "xtrace"}},
		"no such group":                {inputs: pairs{"group": "nobody"}},
		"name the consumer group":      {inputs: pairs{"group": ""}},
		"--wait":                       {inputs: pairs{"wait": "soon"}},
		"number of bytes":              {inputs: pairs{"max-bytes": "8MiB\n::warning::x"}},
		"has no branch trunk":          {inputs: pairs{"base": "trunk"}},
		"check it out":                 {prepare: func(dir string) { os.RemoveAll(filepath.Join(dir, ".git")) }},
		"fetch-depth: 0":               {prepare: func(dir string) { git(t, dir, "", "remote", "set-url", "origin", dir+"/missing") }},
	} {
		t.Run(want, func(t *testing.T) {
			if j.name == "" {
				j.event = good.event
			}
			r.start(t, j).ends(2, "error", want)
		})
	}
}

// This test is not parallel, because it stops the shared cluster.
func TestVerdictOutlastsAnOutage(t *testing.T) {
	r := runner{github, newRelay(t), newForge(t)}
	w, j := r.relay.newWorker("review"), r.nextPush(nil)
	r.start(t, j).ends(0, "passed")
	func() {
		cluster.KillAll()
		defer func() { testkit.NoError(t, cluster.RestartKilled(t.Context())) }()
		r.start(t, j).ends(3, "unreachable", "check WAYSTATION_ADDR")
	}()
	r.start(t, j).ends(0, "passed", "looks good", "not sent again")
	r.start(t, r.nextPush(nil)).ends(0, "passed")
	testkit.Equal(t, "runs", w.runs(), 2)
}

// cachedGo returns a folder with a go command that uses this test's build cache and GOFLAGS. The command drops the argument
// -trimpath, which would otherwise make Go compile its runtime again.
func cachedGo(t *testing.T) string {
	dir := t.TempDir()
	cache := strings.TrimSpace(string(testkit.Must(exec.CommandContext(t.Context(), "go", "env", "GOCACHE").Output())))
	// With telemetry, go starts a process that outlives it, and writes into the job's home while the test removes that.
	testkit.NoError(t, os.MkdirAll(filepath.Join(dir, "config/go/telemetry"), 0o700))
	write(t, filepath.Join(dir, "config/go/telemetry/mode"), "off")
	script := fmt.Sprintf(`#!/bin/sh
for arg; do shift; [ "$arg" = -trimpath ] || set -- "$@" "$arg"; done
exec env XDG_CONFIG_HOME=%s GOCACHE=%s GOFLAGS=%s GOPROXY=off %s "$@"
`, shell.Quote(filepath.Join(dir, "config")), shell.Quote(cache), shell.Quote(os.Getenv("GOFLAGS")), shell.Quote(testkit.Must(exec.LookPath("go"))))
	testkit.NoError(t, os.WriteFile(filepath.Join(dir, "go"), []byte(script), 0o700))
	return dir
}

// The test builds a small wrapper that starts the real program, because the real program would take minutes to build.
func TestProgramIsBuiltIfItIsMissing(t *testing.T) {
	t.Parallel()
	r, source := runner{github, newRelay(t), newForge(t)}, newForge(t)
	r.relay.newWorker("review")
	testkit.NoError(t, os.CopyFS(filepath.Join(source.dir, "deploy/ci"), os.DirFS(steps)))
	source.commit("go.mod", "module github.com/waystation/waystation\n")
	source.commit("main.go", fmt.Sprintf(`package main; import ("os"; "syscall"); func main() { syscall.Exec(%q, os.Args, os.Environ()) }`, r.relay.path("bin/waystation")))
	source.git("tag", "v1")
	variables := map[string]string{"PATH": cachedGo(t) + ":" + testkit.Must(searchpath.Without("waystation", t.TempDir())), "GITHUB_ACTION_PATH": source.dir + "/deploy/ci"}
	j := r.nextPush(nil)
	j.variables = variables
	r.start(t, j).ends(0, "passed", "building")

	source.commit("main.go", "does not compile")
	r.system = gitlab
	delete(variables, "GITHUB_ACTION_PATH")
	r.start(t, j).ends(2, "error", "WAYSTATION_CI_SOURCE")
	j.inputs = map[string]string{"source": "file://" + source.dir + "#v1"}
	r.start(t, j).ends(0, "passed", "building")
	j.inputs = map[string]string{"source": "file://" + source.dir}
	r.start(t, j).ends(2, "error", "could not be built")
}

func TestLongOutputPassesUnlessItIsTheResult(t *testing.T) {
	t.Parallel()
	r := runner{github, newRelay(t), newForge(t)}
	j := job{event: push(mainRef, zeros, r.forge.commit("a.txt", "one\n"))}
	w := r.relay.newWorker("review")
	w.does("seq 200000")
	r.start(t, j).ends(5, "failed", "omit --keep-output")
	w.stop()
	r.relay.start("work --stream-output --group review", "--", "seq", "200000")
	r.start(t, j).ends(0, "passed")
}
