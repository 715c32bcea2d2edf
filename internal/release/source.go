package main

import (
	"context"
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// source is a fresh clone of one commit. Uncommitted and ignored files cannot reach it.
type source struct {
	dir, bin, pgo string
}

// output runs a command in dir with additional variables, and returns its standard output.
func output(ctx context.Context, dir string, env []string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	cmd.Env = append(cmd.Environ(), env...)
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("run %s: %w", strings.Join(args, " "), err)
	}
	return string(out), nil
}

// checkOut clones the last commit of the repository around dir into the folder work.
func checkOut(ctx context.Context, dir, work, pgo string) (*source, error) {
	facts, err := output(ctx, dir, nil, "git", "rev-parse", "--show-toplevel", "HEAD")
	if err != nil {
		return nil, fmt.Errorf("a release needs a git checkout: %w", err)
	}
	top, commit, _ := strings.Cut(strings.TrimSpace(facts), "\n")
	if changes, err := output(ctx, top, nil, "git", "status", "--porcelain"); err == nil && changes != "" {
		fmt.Fprintln(os.Stderr, "release: uncommitted changes are left out")
	}
	s := &source{dir: filepath.Join(work, "source"), bin: filepath.Join(work, "bin"), pgo: pgo}
	if _, err := output(ctx, top, nil, "git", "clone", "--quiet", "--shared", "--no-checkout", "--config", "core.autocrlf=false", top, s.dir); err != nil {
		return nil, err
	}
	_, err = output(ctx, s.dir, nil, "git", "checkout", "--quiet", "--detach", commit)
	return s, err
}

// goEnv overrides the user's settings that would change a binary. An empty value would not: the go
// command then takes the one from `go env -w`.
func goEnv(t target) []string {
	return []string{
		"GOOS=" + t.os, "GOARCH=" + t.arch, "CGO_ENABLED=0", "GOAMD64=v1", "GOARM64=v8.0",
		"GOFLAGS=-mod=readonly", "GOWORK=off", "GOFIPS140=off", "GOEXPERIMENT=",
	}
}

// compile builds the program for a target, unless it has done so before, and returns its path.
func (s *source) compile(ctx context.Context, t target) (string, error) {
	path := filepath.Join(s.bin, t.os+"_"+t.arch, t.program())
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	fmt.Fprintln(os.Stderr, "release: compiling for", t)
	_, err := output(ctx, s.dir, goEnv(t), "go", "build", "-trimpath", "-buildvcs=true", "-pgo="+s.pgo, "-ldflags=-s -w", "-o", path, ".")
	return path, err
}

// describe collects what all targets share. The version, the completions and the manual page come from
// the program, which is built for this machine.
func (s *source) describe(ctx context.Context) (*release, error) {
	program, err := s.compile(ctx, target{runtime.GOOS, runtime.GOARCH})
	if err != nil {
		return nil, err
	}
	printed := make(map[string]string)
	for _, line := range []string{"version --output json", "manual", "completion bash", "completion zsh", "completion fish"} {
		if printed[line], err = output(ctx, s.dir, nil, append([]string{program}, strings.Fields(line)...)...); err != nil {
			return nil, err
		}
	}
	var build struct{ Version string }
	if err := json.Unmarshal([]byte(printed["version --output json"]), &build); err != nil {
		return nil, fmt.Errorf("read the program's version: %w", err)
	}
	r := &release{
		version: build.Version, root: s.dir, manual: printed["manual"],
		bash: printed["completion bash"], zsh: printed["completion zsh"], fish: printed["completion fish"],
	}
	r.time, err = s.commitTime(ctx)
	return r, err
}

func (s *source) commitTime(ctx context.Context) (time.Time, error) {
	text, err := output(ctx, s.dir, nil, "git", "log", "-1", "--no-show-signature", "--format=%ct")
	if err != nil {
		return time.Time{}, err
	}
	seconds, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	return time.Unix(seconds, 0).UTC(), err
}

// binary compiles the program for a target.
func (s *source) binary(ctx context.Context, t target) (b binary, err error) {
	path, err := s.compile(ctx, t)
	if err != nil {
		return b, err
	}
	if b.data, err = os.ReadFile(path); err != nil {
		return b, err
	}
	if b.info, err = buildinfo.ReadFile(path); err != nil {
		return b, err
	}
	b.notices, err = s.notices(ctx, t, b.info)
	return b, err
}

// notices returns the licences of the Go library, of all modules in a binary, and of the console's libraries.
// Most of these licences require that their text is distributed with the binary.
func (s *source) notices(ctx context.Context, t target, info *buildinfo.BuildInfo) (string, error) {
	args := []string{"go", "list", "-m", "-f", "{{.Path}} {{.Version}}\t{{.Dir}}"}
	for _, m := range info.Deps {
		args = append(args, m.Path)
	}
	modules, err := output(ctx, s.dir, goEnv(t), args...)
	if err != nil {
		return "", err
	}
	var b strings.Builder
	b.WriteString("Waystation contains the following software. The source of each module is at https://pkg.go.dev/MODULE@VERSION.\n")
	for line := range strings.Lines(modules) {
		name, dir, _ := strings.Cut(strings.TrimSpace(line), "\t")
		text, err := licences(dir)
		if err != nil {
			return "", fmt.Errorf("read the licence of %s: %w", name, err)
		}
		// Not every installation of Go has its licence file. golang.org/x/sys has the same text.
		if strings.HasPrefix(name, "golang.org/x/sys ") {
			name += ", and the runtime and standard library of Go"
		}
		fmt.Fprintf(&b, "\n==== %s\n\n%s", name, text)
	}
	bundled, err := os.ReadFile(filepath.Join(s.dir, "node", "internal", "console", "dist", "licenses.txt"))
	if err != nil {
		return "", fmt.Errorf("read the licences of the console: %w", err)
	}
	fmt.Fprintf(&b, "\n==== The web console\n\n%s", bundled)
	return b.String(), nil
}

// licences returns the text of the licence and notice files in a module's folder.
func licences(dir string) (string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	var texts []string
	for _, e := range entries {
		name := strings.ToUpper(e.Name())
		if e.IsDir() || !strings.HasPrefix(name, "LICEN") && !strings.HasPrefix(name, "COPYING") && !strings.HasPrefix(name, "NOTICE") {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return "", err
		}
		texts = append(texts, strings.TrimRight(string(text), "\r\n")+"\n")
	}
	if texts == nil {
		return "The module has no licence file: see its source.\n", nil
	}
	return strings.Join(texts, "\n"), nil
}
