package arch

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// If a program has a default.pgo file, the go command compiles all packages twice: once for that program, and once for the tests.
func TestNoProgramHasADefaultProfile(t *testing.T) {
	for _, f := range sources(t) {
		profile := filepath.Join(filepath.Dir(f.path), "default.pgo")
		if _, err := os.Stat(filepath.Join("..", "..", profile)); err == nil {
			t.Fatalf("%s doubles the time to compile: releases and benchmarks use internal/release/cpu.pgo", profile)
		}
	}
}

// A dependency with C files can add a minute to the first build. internal/pebblezstd shows how to avoid such a dependency.
func TestNoDependencyHasCFiles(t *testing.T) {
	t.Parallel()
	list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-test", "-f", "{{if and .CFiles (not .Standard)}}{{.ImportPath}}{{end}}", module+"/...")
	list.Env = append(list.Environ(), "CGO_ENABLED=1")
	if packages, err := list.Output(); err != nil || len(packages) > 0 {
		t.Errorf("packages with C files: %q, error: %v", packages, err)
	}
}

// The compiler compiles a generic type again in each package that can reach it, even through unexported fields.
// These libraries cost seconds each time, so only the packages that import them may reach their types.
func TestLargeGenericTypesAreCompiledOnce(t *testing.T) {
	t.Parallel()
	server := compiled(t, "node/internal/server")
	for library, owner := range map[string]string{
		"github.com/cockroachdb/pebble/v2/internal/manifest.": "storage",
		"github.com/maypok86/otter/v2/internal/hashmap.":      "actors/query",
	} {
		if !bytes.Contains(compiled(t, owner), []byte(library)) {
			t.Errorf("%s has no code of %s: name another symbol of that library", owner, library)
		}
		if bytes.Contains(server, []byte(library)) {
			t.Errorf("node/internal/server compiles %s again: put the new field or method of %s behind an interface", library, owner)
		}
	}
}

// compiled returns the archive that the compiler writes for a package.
func compiled(t *testing.T, pkg string) []byte {
	t.Helper()
	path, err := exec.CommandContext(t.Context(), "go", "list", "-export", "-f", "{{.Export}}", "../../"+pkg).Output()
	if err != nil {
		t.Fatalf("compile %s: %v", pkg, err)
	}
	archive, err := os.ReadFile(strings.TrimSpace(string(path)))
	if err != nil {
		t.Fatal(err)
	}
	return archive
}
