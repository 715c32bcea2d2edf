package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

func TestAKilledWorkerTakesItsCommandsChildrenWithIt(t *testing.T) {
	addr := startNode(t).Addresses.GRPC
	mustRun(t, "x", "send", "--repo", "r")
	script := `sleep 600 & until grep -aqs "waystation-guar[d].$$" /proc/[0-9]*/cmdline; do sleep 0.1; done; echo child $!; wait`
	worker, out := process(t, "work", "--group", "g", "--repos", "*", "--addr", addr, "--", "sh", "-c", script)
	child, found := "", false
	for !found {
		child, found = strings.CutPrefix(testkit.Must(out.ReadString('\n')), "child ")
	}
	testkit.NoError(t, worker.Process.Kill())
	until(t, "the end of the child", func() bool {
		status, err := os.ReadFile("/proc/" + strings.TrimSpace(child) + "/status")
		return err != nil || strings.Contains(string(status), "zombie")
	})
}
