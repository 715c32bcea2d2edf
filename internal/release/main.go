// Command release builds the files of a release from the last commit of the repository that it runs in:
// an archive and an SBOM for each platform, a .deb and an .rpm for Linux, and their checksums.
//
// One commit and one Go version always give the same bytes. The program is compiled in a fresh clone
// with fixed settings, and every file gets the commit's time, a fixed mode and the owner root.
//
// It is a module of its own, so that nfpm stays out of the product's dependencies.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
)

// target is a platform, in the go command's terms.
type target struct{ os, arch string }

func (t target) String() string { return t.os + "/" + t.arch }

// program returns the name of the executable file.
func (t target) program() string {
	if t.os == "windows" {
		return "waystation.exe"
	}
	return "waystation"
}

func allTargets() []target {
	return []target{
		{"linux", "amd64"}, {"linux", "arm64"}, {"darwin", "amd64"}, {"darwin", "arm64"}, {"windows", "amd64"}, {"windows", "arm64"},
	}
}

// parseTargets reads a list such as "linux/amd64 darwin/arm64". An empty list means all.
func parseTargets(list string) ([]target, error) {
	all, names := allTargets(), strings.Fields(strings.ReplaceAll(list, ",", " "))
	for _, name := range names {
		if !slices.ContainsFunc(all, func(t target) bool { return t.String() == name }) {
			return nil, fmt.Errorf("unknown target %q: want some of %v", name, all)
		}
	}
	return slices.DeleteFunc(all, func(t target) bool { return len(names) > 0 && !slices.Contains(names, t.String()) }), nil
}

// profile is the input for profile-guided optimization. It is not named default.pgo, so that only release builds use it.
const profile = "internal/release/cpu.pgo"

func main() {
	out := flag.String("out", "dist", "the `folder` for the release; the files of an earlier release in it are removed")
	targets := flag.String("targets", "", "the `platforms`, such as linux/amd64; empty means all")
	pgo := flag.String("pgo", "auto", "off compiles without the profile")
	flag.Parse()
	if err := run(*out, *targets, *pgo); err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func run(out, list, pgo string) error {
	targets, err := parseTargets(list)
	if err != nil {
		return err
	}
	if pgo != "auto" && pgo != "off" {
		return fmt.Errorf("PGO is %q: want auto or off", pgo)
	}
	if pgo == "auto" {
		pgo = profile
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	work, err := os.MkdirTemp("", "waystation-release-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(work) }()
	src, err := checkOut(ctx, ".", work, pgo)
	if err != nil {
		return err
	}
	r, err := src.describe(ctx)
	if err != nil {
		return err
	}
	return r.write(out, targets, func(t target) (binary, error) { return src.binary(ctx, t) })
}
