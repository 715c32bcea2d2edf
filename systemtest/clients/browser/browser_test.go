// Package browser_test runs the console's unit tests and browser tests. The browser tests use Chromium and real nodes.
package browser_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/waystation/waystation/internal/clientenv"
	"github.com/waystation/waystation/systemtest/clients"
)

var console = clients.Language{Name: "browser", Find: find}

func TestMain(m *testing.M) { console.Main(m) }

// find returns the console's environment if Chromium is installed: at the path in $CHROMIUM, or under one of its usual names in PATH.
func find(ctx context.Context) (*clientenv.Env, error) {
	if os.Getenv("CHROMIUM") != "" {
		return clientenv.Console(ctx)
	}
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if _, err := exec.LookPath(name); err == nil {
			return clientenv.Console(ctx)
		}
	}
	return nil, fmt.Errorf("%w: install Chromium, or set CHROMIUM to its path", clientenv.ErrMissing)
}

func TestModules(t *testing.T) {
	clients.RunSuite(t, console.Install(t), "npm", "test", "--", "unit")
}

// TestPages tests the console build that is embedded in the node. With CONSOLE_DEV=1 it tests a fresh build.
func TestPages(t *testing.T) {
	clients.RunSuite(t, console.Install(t), "npm", "test", "--", "browser")
}
