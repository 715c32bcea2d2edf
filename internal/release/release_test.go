package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	cdx "github.com/CycloneDX/cyclonedx-go"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func testRelease(version string) *release {
	return &release{
		version: version, time: time.Date(2026, 1, 2, 3, 4, 6, 0, time.UTC), root: "../..",
		manual: "manual", bash: "bash", zsh: "zsh", fish: "fish",
	}
}

// standIn replaces the compiler.
func standIn(t target) (binary, error) {
	return binary{data: []byte("program for " + t.String()), notices: "notices", info: &debug.BuildInfo{
		GoVersion: "go1.26.0", Main: debug.Module{Path: "github.com/waystation/waystation", Version: "v1.2.3"},
		Deps: []*debug.Module{{Path: "example.com/" + t.os, Version: "v2.0.0+incompatible", Sum: "h1:x"}},
	}}, nil
}

// written writes a release for all targets, and returns a function that reads its files.
func written(t *testing.T, r *release, dir string) func(name string) []byte {
	t.Helper()
	if err := r.write(dir, allTargets(), standIn); err != nil {
		t.Fatal(err)
	}
	return func(name string) []byte { return must(os.ReadFile(filepath.Join(dir, name))) }
}

func TestChecksumsListEveryFileOfTheNewRelease(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "notes.txt"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	written(t, testRelease("1.0.0"), dir)
	read := written(t, testRelease("1.2.3"), dir)
	var want strings.Builder
	for _, end := range strings.Fields(`
		darwin_amd64.cdx.json darwin_amd64.tar.gz darwin_arm64.cdx.json darwin_arm64.tar.gz
		linux_amd64.cdx.json linux_amd64.deb linux_amd64.rpm linux_amd64.tar.gz
		linux_arm64.cdx.json linux_arm64.deb linux_arm64.rpm linux_arm64.tar.gz
		windows_amd64.cdx.json windows_amd64.zip windows_arm64.cdx.json windows_arm64.zip`) {
		name := "waystation_1.2.3_" + end
		fmt.Fprintf(&want, "%x  %s\n", sha256.Sum256(read(name)), name)
	}
	if got := string(read(checksumsName)); got != want.String() {
		t.Errorf("got\n%swant\n%s", got, &want)
	}
	read("notes.txt")
	if n := len(must(os.ReadDir(dir))); n != 18 {
		t.Errorf("%d files, want 16, the checksums and notes.txt", n)
	}
}

func TestSameBytesFromAnotherFolderAtAnotherTime(t *testing.T) {
	first := written(t, testRelease("1.2.3"), t.TempDir())
	r := testRelease("1.2.3")
	r.root = t.TempDir()
	for _, name := range append(must(filepath.Glob("../../deploy/systemd/*")), "../../LICENSE", "../../README.md", "../../CHANGELOG.md", "../../console/package-lock.json") {
		path := filepath.Join(r.root, strings.TrimPrefix(name, "../../"))
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, must(os.ReadFile(name)), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	synctest.Test(t, func(t *testing.T) { //nolint:forbidigo // only for a clock in the year 2000; this module does not depend on the product
		if a, b := first(checksumsName), written(t, r, t.TempDir())(checksumsName); !bytes.Equal(a, b) {
			t.Errorf("first\n%sthen\n%s", a, b)
		}
	})
	if host := must(os.Hostname()); host != "localhost" && bytes.Contains(first("waystation_1.2.3_linux_amd64.rpm"), []byte("\x00"+host+"\x00")) {
		t.Error("the .rpm names this machine")
	}
}

// untar returns each file of a .tar.gz as "path mode content", with a long content cut.
func untar(data []byte) (list []string) {
	r := tar.NewReader(must(gzip.NewReader(bytes.NewReader(data))))
	for h, err := r.Next(); err == nil; h, err = r.Next() {
		list = append(list, fmt.Sprintf("%s %o %.30s", h.Name, h.Mode, must(io.ReadAll(r))))
	}
	return list
}

func TestArchivesHaveTheirTargetsProgram(t *testing.T) {
	r := testRelease("1.2.3")
	read := written(t, r, t.TempDir())
	for _, x := range allTargets() {
		var list []string
		if x.os == "windows" {
			data := read(r.name(x) + ".zip")
			for _, f := range must(zip.NewReader(bytes.NewReader(data), int64(len(data)))).File {
				list = append(list, fmt.Sprintf("%s %o %.30s", f.Name, f.Mode(), must(io.ReadAll(must(f.Open())))))
			}
		} else {
			list = untar(read(r.name(x) + ".tar.gz"))
		}
		for _, want := range []string{
			x.program() + " 755 program for " + x.String(), "waystation.1 644 manual", "THIRD_PARTY_NOTICES 644 notices",
			"completions/waystation.bash 644 bash", "completions/_waystation 644 zsh", "completions/waystation.fish 644 fish",
		} {
			if !slices.Contains(list, r.name(x)+"/"+want) {
				t.Errorf("%s lacks %q: %q", x, want, list)
			}
		}
	}
}

func TestSBOMDescribesItsBinary(t *testing.T) {
	x := target{"darwin", "arm64"}
	b := must(standIn(x))
	var bom cdx.BOM
	if err := cdx.NewBOMDecoder(bytes.NewReader(must(testRelease("1.2.3").sbom(x, b))), cdx.BOMFileFormatJSON).Decode(&bom); err != nil {
		t.Fatal(err)
	}
	got := []string{(*bom.Metadata.Component.Hashes)[0].Value, bom.Metadata.Component.PackageURL}
	for _, c := range *bom.Components {
		got = append(got, c.PackageURL)
	}
	want := []string{
		fmt.Sprintf("%x", sha256.Sum256(b.data)), "pkg:golang/github.com/waystation/waystation@v1.2.3",
		"pkg:golang/stdlib@1.26.0", "pkg:golang/example.com/darwin@v2.0.0%2Bincompatible",
	}
	var console struct{ Dependencies map[string]string }
	if err := json.Unmarshal(must(os.ReadFile("../../console/package.json")), &console); err != nil {
		t.Fatal(err)
	}
	for _, name := range slices.Sorted(maps.Keys(console.Dependencies)) {
		want = append(want, "pkg:npm/"+name+"@"+console.Dependencies[name])
	}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestPackageVersions(t *testing.T) {
	for version, want := range map[string]string{
		"1.2.3": "1.2.3", "1.2.3-rc-1.2": "1.2.3~rc.1.2", "1.2.3+0123456789ab": "1.2.3~~20260102030406.0123456789ab",
	} {
		if got := testRelease(version).packageVersion(); got != want {
			t.Errorf("%s: %s, want %s", version, got, want)
		}
	}
}

func TestTargets(t *testing.T) {
	if got := fmt.Sprint(must(parseTargets("windows/arm64, linux/amd64 linux/amd64"))); got != "[linux/amd64 windows/arm64]" {
		t.Error(got)
	}
	if got := must(parseTargets(" ")); len(got) != 6 {
		t.Error(got)
	}
	if _, err := parseTargets("macos/arm64"); err == nil || !strings.Contains(err.Error(), "darwin/arm64") {
		t.Error(err)
	}
}
