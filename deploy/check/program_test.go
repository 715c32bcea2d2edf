package check

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// runProgram returns the output and the exit code of a process, with one more argument at the end.
func runProgram(t *testing.T, program string, p Process, last string) (output string, code int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, append(p.Args, last)...)
	cmd.Env, cmd.Dir = p.Env, t.TempDir()
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(out)), cmd.ProcessState.ExitCode()
}

func TestProgramAcceptsTheArguments(t *testing.T) {
	program := compileWaystation(t)
	forEachSetup(t, func(t *testing.T, r *Release) {
		for _, pod := range podTemplates(r) {
			for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
				if c.RestartPolicy != nil {
					continue // skip sidecars
				}
				p := Expand(&c, "waystation-0", "10.1.0.9")
				if !strings.HasPrefix(p.Args[0], "--") {
					// A command reports a wrong flag before it reaches --help.
					if out, code := runProgram(t, program, p, "--help"); code != 0 {
						t.Errorf("%v: %s", p.Args, out)
					}
					continue
				}
				// A node reports all wrong settings together. So one wrong setting keeps it from starting, and must be the only one.
				if out, code := runProgram(t, program, p, "--log-level=none"); code != 2 || !strings.Contains(out, `--log-level: "none"`) || strings.Contains(out, "\n") {
					t.Errorf("%v: exit code %d: %s", p.Args, code, out)
				}
			}
		}
	})
}

// The chart and the node must reject the same values for each flag. The test sets all flags to one value at
// once, which works because both the chart and the node report every invalid setting, not just the first.
func TestChartRefusesTheSettingsThatTheNodeCannotParse(t *testing.T) {
	t.Parallel()
	program := compileWaystation(t)
	help, _ := runProgram(t, program, Process{Args: []string{"help"}}, "node")
	flags := regexp.MustCompile(`(?m)^      --([a-z-]+)`).FindAllStringSubmatch(help, -1)
	equal(t, "the help lists flags", len(flags) > 50, true)
	for _, value := range []string{"0", "14", "1.5d12h", "2w", "1Gi", "64 KiB", "WARN", "json", "accept", "true"} {
		var settings, args []string
		for _, flag := range flags {
			settings, args = append(settings, flag[1]+": '"+value+"'"), append(args, "--"+flag[1]+"="+value)
		}
		_, err := Render(Options{Values: "settings: {" + strings.Join(settings, ", ") + "}"})
		said, _ := runProgram(t, program, Process{Args: args}, "--partitions=x") // the invalid --partitions prevents the node from starting
		for _, flag := range flags {
			switch prefix := "settings." + flag[1] + ": "; {
			case strings.Contains(err.Error(), prefix+"a node has no such flag"):
				t.Fatalf("add %s to deploy/helm/files/settings.yaml", flag[1])
			case strings.Contains(err.Error(), prefix+"the chart sets"), flag[1] == "config", flag[1] == "trusted-proxies", flag[1] == "trusted-origins":
			default:
				equal(t, "the chart refuses "+prefix+value, strings.Contains(err.Error(), prefix), strings.Contains(strings.ToLower(said), "--"+flag[1]+`: "`+strings.ToLower(value)+`"`))
			}
		}
	}
}

// programFolder is the temporary folder for the built program. TestMain creates and removes it.
var programFolder string

var compileOnce = sync.OnceValues(func() ([]byte, error) {
	return exec.Command("go", "build", "-C", "../..", "-o", filepath.Join(programFolder, "waystation.exe"), ".").CombinedOutput()
})

func compileWaystation(t *testing.T) string {
	t.Helper()
	if out, err := compileOnce(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	return filepath.Join(programFolder, "waystation.exe")
}
