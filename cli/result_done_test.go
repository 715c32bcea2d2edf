package cli

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
)

// statesOf returns the state and the reason of a packet of the repository r in its result, in a lookup and in its lane.
func statesOf(t *testing.T, addr, group string, seq int) []string {
	t.Helper()
	type state struct{ State, Reason string }
	var result state
	var lookup, lane struct{ Groups, Packets []state }
	get(t, addr, fmt.Sprintf("/v1/repos/r/results/%d?group=%s&empty=true", seq, group), &result)
	get(t, addr, fmt.Sprintf("/v1/repos/r/packets/%d?group=%s", seq, group), &lookup)
	get(t, addr, fmt.Sprintf("/v1/lane?repo=r&group=%s&from=%d", group, seq), &lane)
	var states []string
	for _, x := range []state{result, lookup.Groups[0], lane.Packets[0]} {
		states = append(states, x.State+x.Reason)
	}
	return states
}

func TestFinishedPacketIsDoneWithoutAResult(t *testing.T) {
	addr := startNode(t).Addresses.HTTP
	cli(t, "", "group", "create", "g").says(t, exitOK)
	const packets = 7 // more than a lane remembers leases
	for i := range packets {
		cli(t, "x", "send", "--repo", "r", "--id", fmt.Sprint("job-", i+1)).says(t, exitOK)
		workOne(t, "g").says(t, exitOK)
	}
	for i := range packets {
		testkit.Equal(t, "result, lookup and lane", statesOf(t, addr, "g", i+1), []string{"done", "done", "done"})
	}
	cli(t, "", "result", "r", "1", "--group", "g").says(t, exitOK, "is done")
	cli(t, "", "result", "r", "job-1", "--group", "g").says(t, exitOK, "is done")
	cli(t, "", "result", "r", "job-1", "--group", "g", "--follow").says(t, exitOK, "is done")
	cli(t, "x", "call", "--repo", "r", "--id", "job-1", "--group", "g").says(t, exitOK, "is done")
}

func TestRepeatedUnorderedCallIsDone(t *testing.T) {
	startNode(t)
	cli(t, "", "group", "create", "g").says(t, exitOK)
	cli(t, "x", "send", "--repo", "r", "--id", "job", "--unordered").says(t, exitOK)
	workOne(t, "g").says(t, exitOK)
	cli(t, "x", "call", "--repo", "r", "--id", "job", "--unordered", "--group", "g").says(t, exitOK, "is done")
}

func TestPacketDeletedWithAnotherGroupIsNotDone(t *testing.T) {
	startNode(t)
	cli(t, "", "group", "create", "other", "--kinds", "b").says(t, exitOK)
	cli(t, "", "group", "create", "g", "--kinds", "a").says(t, exitOK)
	for i, kind := range []string{"a", "b", "a"} {
		cli(t, "x", "send", "--repo", "r", "--kind", kind, "--id", fmt.Sprint("job-", i+1)).says(t, exitOK)
	}
	workOne(t, "g").says(t, exitOK)
	workOne(t, "g").says(t, exitOK)
	cli(t, "", "group", "delete", "other", "--yes").says(t, exitOK)
	cli(t, "", "result", "r", "job-2", "--group", "g", "--follow").says(t, exitFailure, "send", "with a new id")
	cli(t, "", "result", "r", "job-3", "--group", "g").says(t, exitOK, "is done")
}

func TestPacketLostInARestoreIsNotDone(t *testing.T) {
	startLocalNode(t)
	cli(t, "", "group", "create", "g").says(t, exitOK)
	cli(t, "finished", "send", "--repo", "r").says(t, exitOK)
	workOne(t, "g").says(t, exitOK)
	cli(t, "", "backup", "saved").says(t, exitOK)
	cli(t, "lost", "send", "--repo", "r").says(t, exitOK)
	cli(t, "", "restore", "saved", "--data-dir", "again").says(t, exitOK)
	addr := serveFolder(t, "again", config.HostName()).Addresses.GRPC
	cli(t, "later", "send", "--repo", "r", "--addr", addr).says(t, exitOK)
	workOne(t, "g", "--addr", addr).says(t, exitOK, "later")
	cli(t, "", "result", "r", "1", "--group", "g", "--addr", addr).says(t, exitOK, "is done")
	cli(t, "", "result", "r", "2", "--group", "g", "--follow", "--addr", addr).says(t, exitFailure, "the outcome is unknown")
}
