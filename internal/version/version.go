// Package version reports the version of this build.
package version

import (
	"runtime/debug"
	"strings"
)

// release is the version of this source, or of its next release.
const release = "0.7.0"

const modulePath = "github.com/waystation/waystation"

// String returns the version of this build, without a leading "v":
//   - the module's version, for `go install …@VERSION` and for a clean checkout of a version's tag;
//   - the release plus the revision, for any other checkout;
//   - the release alone, if the build recorded neither.
func String() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return release
	}
	return versionOf(info)
}

func versionOf(info *debug.BuildInfo) string {
	if info.Main.Path != modulePath { // another program embeds a node
		return release
	}
	module, versioned := strings.CutPrefix(info.Main.Version, "v")
	for _, s := range info.Settings {
		if s.Key != "vcs.revision" || len(s.Value) < 12 {
			continue
		}
		// The go command gives an untagged commit a version that ends with its revision.
		if revision := s.Value[:12]; !versioned || strings.HasSuffix(module, revision) || strings.HasSuffix(module, "+dirty") {
			return release + "+" + revision
		}
	}
	if versioned {
		return module
	}
	return release
}

// Commit returns the first 12 digits of this build's revision, or "" if the build did not record it.
func Commit() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		return commitOf(info)
	}
	return ""
}

func commitOf(info *debug.BuildInfo) string {
	if info.Main.Path != modulePath {
		return ""
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= 12 {
			return s.Value[:12]
		}
	}
	// `go install` of an untagged commit records only a version that ends with the revision.
	if v := info.Main.Version; strings.Count(v, "-") >= 2 && len(v)-strings.LastIndex(v, "-") == 1+12 {
		return v[len(v)-12:]
	}
	return ""
}
