// Package browser_test runs the console's unit tests and browser tests. The browser tests use Chromium and real nodes.
// Those of the forms have their own package, because the go command gives each package only ten minutes.
package browser_test

import (
	"testing"

	"github.com/waystation/waystation/systemtest/clients"
)

func TestMain(m *testing.M) { clients.Console.Main(m) }

func TestModules(t *testing.T) {
	clients.RunSuite(t, clients.Console.Install(t), "npm", "test", "--", "unit")
}

// TestPages tests the console build that is embedded in the node. With CONSOLE_DEV=1 it tests a fresh build.
func TestPages(t *testing.T) {
	clients.RunSuite(t, clients.Console.Install(t), "npm", "test", "--", "views")
}
