package version

import (
	"runtime/debug"
	"testing"
)

func TestVersionOfABuild(t *testing.T) {
	const (
		ours     = "github.com/waystation/waystation"
		revision = "0123456789abcdef0123456789abcdef01234567"
		pseudo   = "0.2.1-0.20260102030405-0123456789ab"
	)
	for name, x := range map[string]struct{ path, module, revision, want string }{
		"go install of a tag":     {ours, "v0.2.0", "", "0.2.0"},
		"go install of a commit":  {ours, "v" + pseudo, "", pseudo},
		"checkout of a tag":       {ours, "v0.2.0-rc.1", revision, "0.2.0-rc.1"},
		"changed checkout":        {ours, "v0.2.0+dirty", revision, release + "+0123456789ab"},
		"checkout of a commit":    {ours, "v" + pseudo, revision, release + "+0123456789ab"},
		"revision without module": {ours, "(devel)", revision, release + "+0123456789ab"},
		"go run":                  {ours, "(devel)", "", release},
		"another program":         {"example.com/app", "v3.0.0", revision, release},
	} {
		info := &debug.BuildInfo{Main: debug.Module{Path: x.path, Version: x.module}}
		if x.revision != "" {
			info.Settings = []debug.BuildSetting{{Key: "vcs", Value: "git"}, {Key: "vcs.revision", Value: x.revision}}
		}
		if got := versionOf(info); got != x.want {
			t.Errorf("%s: %q, want %q", name, got, x.want)
		}
		known := x.path == ours && (x.revision != "" || x.module == "v"+pseudo)
		if got := commitOf(info); known && got != revision[:12] || !known && got != "" {
			t.Errorf("%s: commit %q", name, got)
		}
	}
}
