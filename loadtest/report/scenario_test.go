package report

import (
	"testing"

	"github.com/waystation/waystation/loadtest/verify"
)

func TestMissedGoalShowsInTheVerdict(t *testing.T) {
	r := New(verify.Totals{}, Figures{})
	r.Add(nil)
	if !r.OK() {
		t.Errorf("verdict %q without a scenario", r.Verdict)
	}
	r.Add(&Scenario{Name: "x", Missed: []string{"too slow"}})
	if r.OK() || r.Verdict != "too slow" {
		t.Errorf("verdict %q", r.Verdict)
	}
	r = New(verify.Totals{Lost: 1}, Figures{})
	r.Add(&Scenario{Name: "x", Missed: []string{"too slow"}})
	if r.Verdict != "1 lost, too slow" {
		t.Errorf("verdict %q", r.Verdict)
	}
}
