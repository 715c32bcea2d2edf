package clients

import (
	"context"
	"fmt"
	"os"
	"os/exec"

	"github.com/waystation/waystation/internal/clientenv"
)

// Console is the environment of the console's tests.
var Console = Language{Name: "browser", Find: findConsole}

// findConsole returns the console's environment if Chromium is installed: at the path in $CHROMIUM, or under one of its usual names in PATH.
func findConsole(ctx context.Context) (*clientenv.Env, error) {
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
