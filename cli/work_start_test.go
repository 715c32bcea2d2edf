//go:build unix

package cli

import (
	"os"
	"testing"
)

func script(t *testing.T, text string) string {
	t.Helper()
	path := file(t, "script", text)
	if err := os.Chmod(path, 0o700); err != nil { //nolint:gosec // it is to be run
		t.Fatal(err)
	}
	return path
}

// If a command cannot be started, the packets are not charged and wait for another worker.
func TestWorkEndsWhereNoCommandStarts(t *testing.T) {
	startNode(t)
	for range 3 {
		cli(t, "x", "send", "--repo", "r").says(t, 0)
	}
	broken := script(t, "echo no interpreter\n")
	cli(t, "", "work", "--group", "ci", "--repos", "*", "--exit-when-empty", "--", broken).says(t, 1, "cannot be started", "#!/bin/sh")
	if r := cli(t, "", "dead", "list", "--group", "ci"); len(r.lines()) != 1 {
		t.Errorf("dead letters: %+v", r)
	}
	r := cli(t, "", "work", "--group", "ci", "--repos", "*", "--exit-when-empty", "--", script(t, "#!/bin/sh\necho $WAYSTATION_SEQUENCE at attempt $WAYSTATION_ATTEMPT\n"))
	if r.code != 0 || r.out != "1 at attempt 1\n2 at attempt 1\n3 at attempt 1\n" {
		t.Errorf("once it is mended: %+v", r)
	}
}
