package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/clientenv"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/loadtest/driver"
	"github.com/waystation/waystation/loadtest/options"
)

func TestPythonClient(t *testing.T)     { testClient(t, options.Python) }
func TestTypeScriptClient(t *testing.T) { testClient(t, options.TypeScript) }

// testClient checks that a client sends and handles packets although the node is killed during the test.
func testClient(t *testing.T, c options.Client) {
	t.Parallel()
	installDriver(t, c)
	stdout, stderr := passes(t, "--client "+string(c)+" --workers 2 --repos 20 --rate 200 --resend 0.2 --lease 2s --drain 2m --duration 3s --fault kill:every=2s,for=100ms")
	if r := decode(t, stdout); r.Acked != r.Sent || r.Settled != r.Sent || r.Deduplicated == 0 || strings.Contains(stderr, "FENCED") {
		t.Errorf("got %+v\n%s", r.Totals, stderr)
	}
}

// installDriver installs a client's driver, or skips the test if its interpreter is missing.
func installDriver(t *testing.T, c options.Client) {
	t.Helper()
	_, err := driver.Install(t.Context(), c)
	if errors.Is(err, clientenv.ErrMissing) {
		t.Skip(err)
	}
	testkit.NoError(t, err)
}
