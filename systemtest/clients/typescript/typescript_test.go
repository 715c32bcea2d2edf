// Package typescript_test runs the tests of client/typescript. It also runs the conformance scripts with that client.
package typescript_test

import (
	"path/filepath"
	"testing"

	"github.com/waystation/waystation/client/conformance"
	"github.com/waystation/waystation/internal/clientenv"
	"github.com/waystation/waystation/systemtest/clients"
)

var typescript = clients.Language{Name: "TypeScript", Find: clientenv.TypeScript}

func TestMain(m *testing.M) { typescript.Main(m) }

func TestNPMTest(t *testing.T) {
	t.Parallel()
	clients.RunSuite(t, typescript.Install(t), "npm", "test", "--", "--built")
}

func TestConformance(t *testing.T) {
	t.Parallel()
	env := typescript.Install(t)
	driver := filepath.Join(env.Root, "client", "conformance", "drivers", "typescript.mjs")
	conformance.Run(t, conformance.Driver{Command: []string{env.Interpreter, driver}})
}
