package main

import (
	"encoding/json"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/loadtest/report"
)

// The test kills site "a". Its node leads some raft groups, so the report must show at least one election.
func TestSiteIsLost(t *testing.T) {
	t.Parallel()
	skipClusterIfShort(t)
	stdout, stderr := passes(t, "--sites a,b,c --rtt 10ms --repos 12 --rate 100 --fault site:every=1s,for=500ms,by=kill,only=a,times=1")
	var r report.Report
	testkit.NoError(t, json.Unmarshal([]byte(stdout), &r))
	for figure, least := range map[string]float64{
		"a-b_round_trip_ms": 10, "fastest_repository_ms": 10, "a_to_c_bytes_per_packet": 100, "kill_a_count": 1, "kill_a_elections": 1, "kill_a_longest_receipt_s": 0.01,
	} {
		if got := r.Scenario.Figures[figure]; got < least {
			t.Errorf("%s is %v, want at least %v\n%s", figure, got, least, stderr)
		}
	}
}
