package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
)

func TestSpentTenantDoesNotMakeItsGroupBehind(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		const age = `waystation_other_tenants_packet_age_seconds{group="g",namespace="default"}`
		c := team{fixture: f}
		f.postOK("/v1/groups", `{"name":"g","lease":"1h","fair_by":"owner","tenant_budget":{"hooli":"6000/d"}}`)
		new(provider).serveWith(f, 1, takes(time.Second))
		f.sendCosts(4200, 1, "hooli/first")
		advance(5 * time.Second)
		f.sendCosts(2500, 1, f.spreadReposWithPrefix("hooli/r", 3)...)
		advance(6 * time.Minute)
		var got struct {
			Findings []struct{ Kind, Severity, Tenant, Reason string }
		}
		findings := func() (list []string) {
			got.Findings = nil
			c.do("GET /v1/findings", "", &got)
			for _, x := range got.Findings {
				list = append(list, strings.TrimSpace(x.Severity+" "+x.Kind+" "+x.Tenant))
			}
			return list
		}
		testkit.Prints(t, "findings", "[notice tenant_limited hooli]", findings())
		wantParts(t, got.Findings[0].Reason, "budget of 6000/d has no room for the next packet's cost of 2500; that packet can start in ")
		testkit.Equal(t, "age for the alert", f.series(age), 0)

		f.sendCosts(1, 550, "acme/r", "acme/s")
		advance(6 * time.Minute)
		testkit.Prints(t, "with a backlog of another tenant", "[warning group_behind notice tenant_limited hooli]", findings())
		if reason := got.Findings[0].Reason; strings.Contains(reason, "hooli") || f.series(age) < 300 {
			t.Errorf("age %v, reason %q", f.series(age), reason)
		}
	})
}

func TestTenantListsItsOldestWaitingPackets(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		f.postOK("/v1/groups", `{"name":"g","fair_by":"owner"}`)
		f.sendCosts(1, 1, "acme/r")
		var want []string
		for i := range 60 {
			repo := fmt.Sprint("hooli/", 60-i)
			f.sendCosts(1, 2, repo)
			advance(time.Second)
			want = append(want, repo+" 1 2")
		}
		var got []string
		for _, r := range (team{fixture: f}).tenant("hooli").GetWaitingRepos() {
			got = append(got, fmt.Sprint(r.GetRepoId(), " ", r.GetSequence(), r.GetWaiting()))
		}
		testkit.Equal(t, "repositories", got, want[:50])
	})
}
