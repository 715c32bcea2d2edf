package arch

import (
	"slices"
	"strings"
	"testing"
)

// commandLineImports lists the packages of node, actors, cluster and storage that cli, apps and command may
// import. If an entry names a file or a folder, only that file or folder may use the import.
var commandLineImports = []struct{ prefix, file string }{
	{"node/internal/cli", "cli"},
	{"node/internal/apps", "cli"},
	{"node/internal/apps", "apps"},
	{prefix: "node/internal/command"},
	{prefix: "node/config"},
	{prefix: "node/internal/httpapi/webhook"},         // for the signature formats of webhook providers
	{"node/internal/httpapi/mcptools", "cli/mcp.go"},  // the tools use only the public API
	{"node/internal/backup", "cli"},                   // commands access backups and data folders without a node
	{"node/internal/access/certs", "cli/cert.go"},     // the command handles certificate files without a node
	{"cluster/discovery", "command/discover.go"},      // reads the files that list this machine's nodes
	{"node/internal/server", "cli/serve.go"},          // runs a node
	{"docs", "cli/demo/samples.go"},                   // provides sample JSON that the demo sends
	{"node/internal/server/otlp", "command/trace.go"}, // exports spans as a node does
	{"actors/schedule", "cli/schedule.go"},            // parses a cron expression before standard input is read
	{"actors/repository", "cli/tail.go"},              // recognises the sequence gap after a recovery
	{"actors/repository", "cli/tail_print.go"},        // matches the groups' filters
	{"actors/repository", "apps/work/group.go"},       // matches its group's filter
}

func TestCommandLineUsesThePublicAPI(t *testing.T) {
	for _, f := range sources(t) {
		file := strings.TrimPrefix(f.path, "node/internal/")
		ofCommandLine := under(file, "cli") || under(file, "apps") || under(file, "command")
		for _, imp := range imports(f) {
			rel, ours := strings.CutPrefix(imp, module+"/")
			if !ofCommandLine || !ours || under(rel, "client") || under(rel, "messages") || under(rel, "internal") {
				continue
			}
			if !slices.ContainsFunc(commandLineImports, func(x struct{ prefix, file string }) bool {
				return under(rel, x.prefix) && (x.file == "" || under(file, x.file))
			}) {
				t.Errorf("%s imports %s: the command line talks to a node through the public API", f.path, rel)
			}
		}
	}
}
