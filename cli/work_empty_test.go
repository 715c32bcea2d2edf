package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

// --exit-when-empty waits for a back-off and for a delayed packet, even if they take longer than
// its idle time.
func TestWorkWaitsForWhatComesLater(t *testing.T) {
	startNode(t)
	cli(t, "", "group", "create", "ci", "--backoff-base", "2s", "--backoff-max", "2s", "--max-attempts", "2", "--order-policy", "skip").says(t, 0)
	cli(t, "exit 3", "send", "--repo", "fails").says(t, 0)
	cli(t, "later", "send", "--repo", "delayed", "--deliver-after", "3s").says(t, 0)
	out := filepath.Join(t.TempDir(), "seen")
	cli(t, "", "work", "--group", "ci", "--exit-when-empty", "--", testkit.Must(os.Executable()), childFlag, out).says(t, 0)
	data, err := os.ReadFile(out)
	if err != nil || strings.Count(string(data), "exit 3") != 2 || strings.Count(string(data), "later") != 1 {
		t.Errorf("%v %s", err, data)
	}
}

// The worker does not wait for packets that a dead letter blocks, but reports them.
func TestWorkEndsBehindADeadLetter(t *testing.T) {
	startNode(t)
	cli(t, "", "group", "create", "ci", "--order-policy", "block").says(t, 0)
	cli(t, "exit 65", "send", "--repo", "acme/api").says(t, 0)
	cli(t, "behind", "send", "--repo", "acme/api").says(t, 0)
	cli(t, "", "work", "--group", "ci", "--exit-when-empty", "--", testkit.Must(os.Executable()), childFlag, filepath.Join(t.TempDir(), "seen")).says(t, 1, "are blocking dead letters", "2 packets left", "dead list --group ci")
}
