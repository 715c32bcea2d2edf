package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/loadtest/fleet"
	"github.com/waystation/waystation/loadtest/report"
)

func TestSiteIsLost(t *testing.T) {
	t.Parallel()
	skipClusterIfShort(t)
	code, stdout, stderr := loadtest(t, short+"--sites a,b,c --rtt 10ms --repos 12 --rate 100 --fault site:every=1s,for=500ms,by=kill,only=a,times=1")
	if strings.Contains(stderr, fleet.ErrNoNamespace.Error()) {
		t.Skip(stderr)
	}
	if code != exitOK {
		t.Fatalf("exit %d\n%s%s", code, stdout, stderr)
	}
	var r report.Report
	testkit.NoError(t, json.Unmarshal([]byte(stdout), &r))
	if figures := r.Scenario.Figures; r.AckMs.P50 < 10 || figures["a_to_c_bytes_per_packet"] < 100 || figures["kill_a_count"] != 1 {
		t.Errorf("the median receipt took %v ms: %v\n%s", r.AckMs.P50, figures, stderr)
	}
}
