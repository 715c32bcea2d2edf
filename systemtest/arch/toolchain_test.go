package arch

import (
	"go/version"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/waystation/waystation/internal/testkit"
)

// Both setup-go and the image golang set GOTOOLCHAIN=local, so the go command refuses a module that needs a newer Go.
func TestEveryWorkflowInstallsAGoForEveryModule(t *testing.T) {
	needed := neededGo(t)
	files := testkit.Must(filepath.Glob("../../.github/workflows/*"))
	if len(files) < 3 || needed["internal/release/go.mod"] == "" {
		t.Fatalf("found only %q and %v", files, needed)
	}
	for _, file := range files {
		var workflow struct{ Jobs map[string]workflowJob }
		testkit.NoError(t, yaml.Unmarshal(testkit.Must(os.ReadFile(file)), &workflow))
		for name, job := range workflow.Jobs {
			installed := job.leastGo(needed)
			for module, need := range needed {
				if version.Compare(installed, need) < 0 {
					t.Errorf("%s: the job %s may get %q, and %s needs %s: set go-version to the minor version, with check-latest", file, name, installed, module, need)
				}
			}
		}
	}
}

type workflowJob struct {
	Container string
	Steps     []struct {
		Uses string
		With map[string]string
	}
}

// leastGo returns the oldest Go that the job may run with, or "" if it installs none.
func (j workflowJob) leastGo(needed map[string]string) string {
	const newestPatch = ".999"
	if m := regexp.MustCompile(`^golang:(\d+\.\d+)(-|$)`).FindStringSubmatch(j.Container); m != nil {
		return "go" + m[1] + newestPatch
	}
	for _, step := range j.Steps {
		switch asked := step.With["go-version"]; {
		case !strings.HasPrefix(step.Uses, "actions/setup-go@"):
		case asked == "":
			return needed[step.With["go-version-file"]]
		case strings.Count(asked, ".") == 1 && step.With["check-latest"] == "true":
			return "go" + asked + newestPatch
		default: // the runner's cache may have any patch
			return "go" + asked
		}
	}
	return ""
}

// neededGo returns the Go version of each go.mod in the tree.
func neededGo(t *testing.T) map[string]string {
	root, needed := os.DirFS("../.."), map[string]string{}
	testkit.NoError(t, fs.WalkDir(root, ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
		case d.IsDir() && path != "." && (d.Name()[0] == '.' || d.Name() == "node_modules" || path == "bin"):
			return fs.SkipDir
		case d.Name() == "go.mod":
			needed[path] = "go" + string(regexp.MustCompile(`(?m)^go (\S+)`).FindSubmatch(testkit.Must(fs.ReadFile(root, path)))[1])
		}
		return err
	}))
	return needed
}
