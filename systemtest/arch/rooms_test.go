package arch

import (
	"path"
	"slices"
	"strings"
	"testing"
)

// exception lets one file or folder of the command line import a folder that is otherwise closed to it.
type exception struct{ from, to string }

var roomExceptions = []exception{
	{"cli", "node/backup"},                 // commands access backups and data folders without a node
	{"cli/schedule.go", "actors/schedule"}, // the command parses its cron expression before it reads standard input
	{"cli/cli.go", "integrations/agent"},   // a hook must stay silent even about a usage error
	{"cli/send.go", "integrations/outbox"}, // for send --outbox
	{"cli/key.go", "integrations/webhook"}, // the command reads a webhook's secret
}

// serverOnly lists the server's packages and its large libraries.
var serverOnly = []string{
	"node", "actors", "cluster", "storage", "internal/protocol/waystation/peer",
	"github.com/cockroachdb/pebble", "go.etcd.io/raft", "github.com/hashicorp/memberlist",
}

// isClosed reports whether the code in room must not reach a package. The packages node/config and node/plug are
// interfaces of the server, and import nothing of it.
func isClosed(room, pkg string) bool {
	switch {
	case under(pkg, "integrations"):
		return room != "integrations"
	case pkg == "node/config", pkg == "node/plug":
		return under(room, "internal")
	}
	return underAny(pkg, serverOnly...)
}

func underAny(pkg string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool { return under(pkg, p) })
}

// ourImports returns the packages of this module that a file imports, relative to the module's root.
func ourImports(f sourceFile) (out []string) {
	for _, imp := range imports(f) {
		if rel, ours := strings.CutPrefix(imp, module+"/"); ours {
			out = append(out, rel)
		}
	}
	return out
}

// The test follows indirect imports, and the files of all operating systems.
func TestCommandsAndIntegrationsUseThePublicAPI(t *testing.T) {
	filesOf := map[string][]sourceFile{}
	for _, f := range sources(t) {
		filesOf[path.Dir(f.path)] = append(filesOf[path.Dir(f.path)], f)
	}
	used := map[exception]bool{}
	for _, room := range []string{"cli", "integrations", "internal/command", "internal/otlp"} {
		seen := map[string]bool{}
		var follow func(f sourceFile, chain string)
		follow = func(f sourceFile, chain string) {
			for _, imp := range imports(f) {
				pkg := strings.TrimPrefix(imp, module+"/")
				i := slices.IndexFunc(roomExceptions, func(x exception) bool { return under(f.path, x.from) && under(pkg, x.to) })
				switch {
				case i >= 0:
					used[roomExceptions[i]] = true
				case isClosed(room, pkg):
					t.Errorf("%s%s imports %s: %s reaches a node only through the public API", chain, f.path, pkg, room)
				case pkg != imp && !seen[pkg]:
					seen[pkg] = true
					for _, next := range filesOf[pkg] {
						follow(next, chain+f.path+" → ")
					}
				}
			}
		}
		for _, f := range sources(t) {
			if under(f.path, room) {
				follow(f, "")
			}
		}
	}
	if len(used) != len(roomExceptions) || len(used) > 5 {
		t.Errorf("%d exceptions are listed, and these are used: %v: keep at most five, and none that is unused", len(roomExceptions), used)
	}
}

// Only the entries of programs may import the integrations: node/program for the binary, and node/embedded for a user's program.
func TestServerImportsNoIntegration(t *testing.T) {
	for _, f := range sources(t) {
		if !underAny(f.path, "node", "actors", "cluster", "storage", "client", "internal") || underAny(f.path, "node/program", "node/embedded") {
			continue
		}
		for _, rel := range ourImports(f) {
			if underAny(rel, "integrations", "cli") {
				t.Errorf("%s imports %s: declare what the server needs in node/plug, and list the integration in integrations/integrations.go", f.path, rel)
			}
		}
	}
}
