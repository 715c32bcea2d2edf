//go:build unix

package cisteps

import (
	"cmp"
	"flag"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/waystation/waystation/internal/shell"
	"github.com/waystation/waystation/internal/testkit"
)

const steps = "../../deploy/ci"

var update = flag.Bool("update", false, "copy call.sh into gitlab.yml")

func TestGitLabFileHasTheScript(t *testing.T) {
	const opening = "<<'END_OF_CALL' || exit $?\n"
	file := read(t, steps+"/gitlab.yml")
	head, _, _ := strings.Cut(file, opening)
	want := head + opening + regexp.MustCompile(`(?m)^.`).ReplaceAllString(read(t, steps+"/call.sh")+"END_OF_CALL\n", "      $0")
	if *update {
		write(t, steps+"/gitlab.yml", want)
	} else if file != want {
		t.Error("gitlab.yml has an old copy of call.sh: run this test with -update")
	}
}

// event is the trigger of a CI job. The name field uses GitHub's event names.
type event struct {
	name, ref, commit, before string
	// These fields are set only for a pull request or a merge queue.
	merge, target, mergeBase string
	fork                     bool
}

func push(ref, before, commit string) event {
	return event{name: "push", ref: ref, before: before, commit: commit}
}

// job describes one run of the CI step.
type job struct {
	event
	inputs    map[string]string // the step's inputs, named as in the GitHub action
	variables map[string]string // environment variables that override the runner's variables
	prepare   func(clone string)
}

// system simulates a CI system. It returns the step's script for a job, the commit to check out, and the runner's variables.
type system func(t *testing.T, j job) (script, checkout string, variables map[string]string)

var systems = map[string]system{"github": github, "gitlab": gitlab}

func github(t *testing.T, j job) (script, checkout string, variables map[string]string) {
	var action struct {
		Inputs map[string]any
		Runs   struct {
			Steps []struct {
				Run string
				Env map[string]string
			}
		}
	}
	testkit.NoError(t, yaml.Unmarshal([]byte(read(t, steps+"/action.yml")), &action))
	step, context := action.Runs.Steps[0], githubContext(j.event)
	if strings.Contains(step.Run, "${{") {
		t.Fatal("an expression in run lets a branch's name run commands")
	}
	for name, value := range j.inputs {
		if action.Inputs[name] == nil {
			t.Fatalf("the action has no input %s", name)
		}
		context["inputs."+name] = value
	}
	checkout = cmp.Or(j.merge, j.commit)
	variables = map[string]string{
		"GITHUB_ACTIONS": "true", "GITHUB_ACTION_PATH": testkit.Must(filepath.Abs(steps)), "GITHUB_EVENT_NAME": j.name,
		"GITHUB_REPOSITORY": "acme/api", "GITHUB_SERVER_URL": "https://example.com", "GITHUB_REF": j.ref, "GITHUB_SHA": checkout,
	}
	if strings.HasPrefix(j.name, "pull_request") {
		variables["GITHUB_REF"] = "refs/pull/7/merge"
	}
	for name, expression := range step.Env {
		variables[name] = context[strings.Trim(expression, "${ }")]
	}
	return step.Run, checkout, variables
}

func githubContext(e event) map[string]string {
	context := map[string]string{"github.event.repository.default_branch": "main", "github.event.before": e.before}
	switch e.name {
	case "push":
		context["github.event.deleted"] = strconv.FormatBool(e.ref == "")
	case "merge_group":
		context["github.event.merge_group.base_sha"] = e.target
	case "pull_request", "pull_request_target":
		for name, value := range map[string]string{
			"number": "7", "head.sha": e.commit, "head.ref": strings.TrimPrefix(e.ref, "refs/heads/"), "base.sha": e.target, "base.ref": "main",
			"head.repo.full_name": map[bool]string{false: "acme/api", true: "guest/api"}[e.fork],
		} {
			context["github.event.pull_request."+name] = value
		}
	}
	return context
}

func gitlab(t *testing.T, j job) (script, checkout string, variables map[string]string) {
	var file struct {
		Variables map[string]string
		Job       struct{ Script []string } `yaml:".waystation"`
	}
	testkit.NoError(t, yaml.Unmarshal([]byte(read(t, steps+"/gitlab.yml")), &file))
	name := strings.SplitN(j.ref, "/", 3)[2]
	variables = map[string]string{
		"GITLAB_CI": "true", "CI_PROJECT_PATH": "acme/api", "CI_PROJECT_URL": "https://example.com/acme/api", "CI_DEFAULT_BRANCH": "main",
		"CI_COMMIT_REF_NAME": name, "CI_COMMIT_SHA": j.commit, "CI_COMMIT_BEFORE_SHA": cmp.Or(j.before, zeros),
		"CI_PIPELINE_SOURCE": map[string]string{"push": "push", "schedule": "schedule", "workflow_dispatch": "web"}[j.name],
	}
	if strings.HasPrefix(j.ref, "refs/tags/") {
		variables["CI_COMMIT_TAG"] = name
	}
	if j.target != "" {
		maps.Copy(variables, map[string]string{
			"CI_PIPELINE_SOURCE": "merge_request_event", "CI_MERGE_REQUEST_IID": "7", "CI_MERGE_REQUEST_EVENT_TYPE": "detached",
			"CI_MERGE_REQUEST_SOURCE_BRANCH_NAME": name, "CI_MERGE_REQUEST_TARGET_BRANCH_NAME": "main", "CI_MERGE_REQUEST_DIFF_BASE_SHA": j.mergeBase,
			"CI_MERGE_REQUEST_PROJECT_ID": "1", "CI_MERGE_REQUEST_SOURCE_PROJECT_ID": map[bool]string{false: "1", true: "2"}[j.fork],
		})
	}
	if j.name == "merge_group" {
		variables["CI_MERGE_REQUEST_EVENT_TYPE"], variables["CI_MERGE_REQUEST_TARGET_BRANCH_SHA"] = "merge_train", j.target
	}
	for input, value := range j.inputs {
		variables["WAYSTATION_CI_"+strings.ToUpper(strings.ReplaceAll(input, "-", "_"))] = value
	}
	for name, value := range file.Variables {
		variables[name] = os.Expand(value, func(name string) string { return variables[name] })
	}
	// Run the script through `eval` in a pipeline, as GitLab runners before 19.1 do. There, a failure under `set -e` always exits with 1.
	return ": | eval " + shell.Quote(strings.Join(file.Job.Script, "\n")) + "\nexit 0", j.commit, variables
}

// gitlabChild simulates a job in a GitLab child pipeline. The child inherits the commits, the merge request and the default variables of its parent.
func gitlabChild(t *testing.T, j job) (script, checkout string, variables map[string]string) {
	script, checkout, variables = gitlab(t, j)
	variables["CI_PIPELINE_SOURCE"] = "parent_pipeline"
	return script, checkout, variables
}

// runner runs the jobs of one CI system for one Git repository.
type runner struct {
	system system
	relay  *relay
	forge  *forge
}

// forEachSystem runs a test once for each CI system. Each run gets a new Waystation namespace and a new Git repository.
func forEachSystem(t *testing.T, test func(t *testing.T, name string, r runner)) {
	for name, s := range systems {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, name, runner{s, newRelay(t), newForge(t)})
		})
	}
}

type started struct {
	t   *testing.T
	cmd *exec.Cmd
	log testkit.Buffer
	tmp string
	env map[string]string
}

func (r runner) start(t *testing.T, j job) *started {
	t.Helper()
	inputs := map[string]string{"group": "review", "wait": "2m"}
	maps.Copy(inputs, j.inputs)
	j.inputs = inputs
	script, checkout, variables := r.system(t, j)
	s := &started{t: t, tmp: t.TempDir(), env: variables}
	home := t.TempDir()
	maps.Copy(variables, map[string]string{
		"PATH": r.relay.path("bin") + ":" + os.Getenv("PATH"), "HOME": home, "TMPDIR": s.tmp, "GIT_CONFIG_NOSYSTEM": "1",
		"GITHUB_OUTPUT": filepath.Join(home, "outputs"),
	})
	maps.Copy(variables, r.relay.variables)
	maps.Copy(variables, j.variables)
	s.cmd = exec.CommandContext(t.Context(), "bash", "--noprofile", "--norc", "-eo", "pipefail", "-c", script)
	s.cmd.Dir, s.cmd.Stdout, s.cmd.Stderr = r.forge.clone(t, checkout), &s.log, &s.log
	for name, value := range variables {
		s.cmd.Env = append(s.cmd.Env, name+"="+value)
	}
	if j.prepare != nil {
		j.prepare(s.cmd.Dir)
	}
	testkit.NoError(t, s.cmd.Start())
	return s
}

func (s *started) await(text string) {
	s.t.Helper()
	until(s.t, text, func() bool { return strings.Contains(s.log.String(), text) })
}

// The ends method waits until the job has exited. It checks the exit code, and that the log contains the given texts. On GitHub it also checks the outcome.
func (s *started) ends(code int, outcome string, texts ...string) {
	s.t.Helper()
	s.cmd.Wait()
	log := s.log.String()
	if got := s.cmd.ProcessState.ExitCode(); got != code {
		s.t.Fatalf("exit code %d, want %d:\n%s", got, code, log)
	}
	for _, text := range texts {
		if !strings.Contains(log, text) {
			s.t.Errorf("the log lacks %q:\n%s", text, log)
		}
	}
	if key := s.env["WAYSTATION_KEY"]; key != "" && strings.Contains(log, key) {
		s.t.Error("the log has the key")
	}
	testkit.Equal(s.t, "files left behind", len(testkit.Must(os.ReadDir(s.tmp))), 0)
	if s.env["GITHUB_ACTIONS"] != "" {
		testkit.Equal(s.t, "outputs", read(s.t, s.env["GITHUB_OUTPUT"]), "outcome="+outcome+"\n")
		checkCommandsAreOff(s.t, log, code != 0)
	}
}

// checkCommandsAreOff checks that GitHub cannot read any line of the log as a workflow command (such as ::error::), except the last line.
func checkCommandsAreOff(t *testing.T, log string, failed bool) {
	t.Helper()
	m := regexp.MustCompile(`(?s)^(?:\+[^\n]*\n)*::stop-commands::([0-9a-f]{32})\n(.*)\n::([0-9a-f]{32})::\n(::error::)?waystation: [^\r\n]+\n$`).FindStringSubmatch(log)
	if m == nil || m[1] != m[3] || strings.Contains(m[2], m[1]) || (m[4] != "") != failed {
		t.Errorf("the log is not between stop-commands and its token, with one line after them:\n%s", log)
	}
}
