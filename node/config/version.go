package config

import (
	"runtime/debug"
)

// release is the version of this source, or of its next release.
const release = "0.1.0"

// Version returns the release, plus the revision if the build recorded it.
func Version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return release
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= 12 {
			return release + "+" + s.Value[:12]
		}
	}
	return release
}
