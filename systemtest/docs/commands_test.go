package docs

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/freeport"
	"github.com/waystation/waystation/internal/testkit"
)

func TestExitCodes(t *testing.T) {
	const ofNode, ofCommand = 1, 2 // columns
	rows := table(t, nodePage, "| exit code | of a node |")
	check := func(column int, words string, code int, out string) {
		t.Helper()
		i := slices.IndexFunc(rows, func(row []string) bool { return strings.Contains(row[column], words) })
		if i < 0 || rows[i][0] != strconv.Itoa(code) {
			t.Errorf("%q is not documented as exit code %d: %s", words, code, out)
		}
	}
	try := func(column int, words string, args ...string) {
		t.Helper()
		code, out := command(t, args...)
		check(column, words, code, out)
	}
	addr, err := freeport.Addr()
	testkit.NoError(t, err)
	dir := t.TempDir()
	n := startNode(t, dir, "--listen", addr)
	for _, x := range [][2]string{
		{"success", "group create g --order-policy block --max-attempts 1"},
		{"exists with the same settings", "group create g --order-policy block --max-attempts 1"},
		{"refused", "group create g --lease 5s"},
		{"success", "send --repo r"},
		{"packets are left", "work --group g --exit-when-empty -- false"},
		{"wrong usage", "send"},
		{"success", "group create newest --newest-by kind"},
		{"success", "send --repo pushes --kind push"},
		{"success", "send --repo pushes --kind push"},
		{"superseded", "result pushes 1 --group newest"},
	} {
		try(ofCommand, x[0], strings.Fields("--addr "+addr+" "+x[1])...)
	}
	if codes := matches(`(?m)^\| was \[superseded\][^|]*\| (\d) `, read(t, "docs/guides/results.md")); !slices.Equal(codes, []string{"4"}) {
		t.Errorf("docs/guides/results.md has the exit code %q for a superseded packet, want 4", codes)
	}
	try(ofNode, "settings", nodeFlags(t.TempDir(), "--max-metadata-pairs", "0")...)
	try(ofNode, "a port", nodeFlags(t.TempDir(), "--listen", addr)...)
	try(ofNode, "data folder that is in use", nodeFlags(dir)...)
	check(ofNode, "stopped when asked", n.stop(), n.log.String())
	try(ofCommand, "no node could be reached", "status", "--addr", addr)
	testkit.NoError(t, os.WriteFile(filepath.Join(dir, "state", "FORMAT"), []byte("damage"), 0o600))
	try(ofNode, "damaged data folder", nodeFlags(dir)...)
}

func TestVariablesOfWork(t *testing.T) {
	n := startNode(t, t.TempDir())
	n.run("send --repo acme/api --id push-7 --kind diff --meta branch=main")
	n.run("group create ci --stateful")
	out := n.run("work --group ci --max 1 -- env")
	var documented []string
	for _, row := range table(t, "docs/guides/workers.md", "| variable | example |") {
		name := spans(row[0])[0]
		documented = append(documented, name)
		for _, example := range spans(row[1]) {
			if !strings.Contains(out, name+"="+example+"\n") {
				t.Errorf("%s is not %s", name, example)
			}
		}
	}
	inherited := func(name string) bool { _, ok := os.LookupEnv(name); return ok && !slices.Contains(documented, name) }
	sameNames(t, "variables", documented, slices.DeleteFunc(matches(`(?m)^(WAYSTATION_\w+)=`, out), inherited))
}

func TestFilesOfADataFolder(t *testing.T) {
	var patterns []string
	for _, row := range table(t, "docs/internals/storage-format.md", "| file | content |") {
		for _, name := range spans(row[0]) {
			patterns = append(patterns, strings.TrimSuffix(name, "/"))
		}
	}
	patterns = append(patterns, "log/*.seg", "*.tmp", "*/*.tmp")
	for _, name := range spans(matches(`files of Pebble itself \(([^)]+)\)`, read(t, "docs/internals/storage-format.md"))[0]) {
		patterns = append(patterns, "state/"+name)
	}
	dir := t.TempDir()
	check := func(globs ...string) {
		t.Helper()
		for _, g := range globs {
			names, err := fs.Glob(os.DirFS(dir), g)
			testkit.NoError(t, err)
			for _, name := range names {
				if !slices.ContainsFunc(patterns, func(p string) bool { ok, _ := path.Match(p, name); return ok }) {
					t.Errorf("docs/internals/storage-format.md does not list %s", name)
				}
			}
		}
	}
	n := startNode(t, dir)
	n.run("send --repo r")
	check("*")
	n.stop()
	check("*", "*/*")
	if code, out := command(t, "recover", "--data-dir", dir, "--accept-loss"); code != 0 {
		t.Fatal(out)
	}
	check("*")
}
