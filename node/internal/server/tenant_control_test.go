package server

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	succeed    = `"outcome":"done"`
	holdTenant = `"outcome":"retry","hold_tenant":true,"uncharged":true,"error":"429: this key is over its quota"`
	holdGroup  = `"outcome":"retry","hold_group":true,"error":"503: the model is down"`
)

// withTenants runs a test on three nodes with the group "g". Its tenants acme and beta each have one packet in each of twelve repositories.
func withTenants(t *testing.T, settings string, test func(c team, nodes []*fixture)) {
	withTimedCluster(t, func(_ *testing.T, nodes []*fixture) {
		c := team{fixture: nodes[1]}
		c.do("POST /v1/groups", `{"name":"g","fair_by":"owner"`+settings+`}`, nil)
		c.sendToTenants("acme", "beta")
		test(c, nodes)
	})
}

func (c team) sendToTenants(tenants ...string) {
	for _, tenant := range tenants {
		for i := range 12 {
			c.send(fmt.Sprint(tenant, "/r", i), 1)
		}
	}
}

// workFor pulls one packet at a time, and settles it as the function says for its tenant. It returns how often each tenant was served.
func (c team) workFor(d time.Duration, settlement func(tenant string) string) map[string]int {
	c.t.Helper()
	served := map[string]int{}
	for end := time.Now().Add(d); time.Now().Before(end); advance(50 * time.Millisecond) {
		var pulled struct{ Deliveries []map[string]any }
		c.do("POST /v1/groups/g/pull", `{"max":1,"wait_ms":1000}`, &pulled)
		for _, x := range pulled.Deliveries {
			tenant := fmt.Sprint(x["tenant"])
			served[tenant]++
			c.do("POST /v1/groups/g/settle", fmt.Sprintf(`{"settlements":[{"repo_id":%q,"sequence":%q,"lease_token":%q,%s}]}`, x["repo_id"], x["sequence"], x["lease_token"], settlement(tenant)), nil)
		}
	}
	return served
}

func always(settlement string) func(string) string { return func(string) string { return settlement } }

func failingFor(bad string) func(string) string {
	return func(tenant string) string { return map[bool]string{true: holdTenant, false: succeed}[tenant == bad] }
}

func (c team) tenant(name string) *waystationv1.Tenant {
	return testkit.Must(c.rpc.GetTenant(c.ctx, &waystationv1.GetTenantRequest{Group: "g", Tenant: name})).GetTenant()
}

func (c team) changeTenant(action, name string) {
	c.t.Helper()
	c.do("POST /v1/groups/g/tenant/"+action, fmt.Sprintf(`{"tenant":%q}`, name), nil)
}

func wantBetween(t *testing.T, what string, got, least, most int) {
	t.Helper()
	if got < least || got > most {
		t.Fatalf("%s: got %d, want %d to %d", what, got, least, most)
	}
}

func TestHeldTenantDelaysNoOtherAndIsTriedEverMoreRarely(t *testing.T) {
	withTenants(t, "", func(c team, nodes []*fixture) {
		first := c.workFor(5*time.Second, failingFor("acme"))
		testkit.Equal(c.t, "packets of the other tenant", first["beta"], 12)
		wantBetween(c.t, "trials in the first seconds", first["acme"], 2, 6)
		c.workFor(time.Minute, failingFor("acme"))
		wantBetween(c.t, "trials in the second minute", c.workFor(time.Minute, failingFor("acme"))["acme"], 1, 4)

		f := c.awaitFindings("tenant_held default g").Findings[0]
		wantParts(c.t, f.Reason+f.Command, `Tenant "acme"`, "429: this key is over its quota", "tenant show acme --group g")
		x := c.tenant("acme")
		testkit.Prints(c.t, "tenant", "true 12 tenant_held 429: this key is over its quota", x.GetHeld(), x.GetWaiting(), x.GetStatus().GetReason(), x.GetLastFailure().GetError())

		nodes[2].splitUpTo(6)
		awaitPartitions(c.t, nodes, 6)
		testkit.Equal(c.t, "held after a doubling", c.tenant("acme").GetHeld(), true)
		testkit.Equal(c.t, "packets after the recovery", c.workFor(90*time.Second, always(succeed))["acme"], 12)
		testkit.Equal(c.t, "held after the recovery", c.tenant("acme").GetHeld(), false)
		c.awaitFindings()
	})
}

func TestHeldTenantGetsOneTrialAtATimeUntilItIsResumed(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		c := team{fixture: nodes[1]}
		c.do("POST /v1/groups", `{"name":"g","fair_by":"owner","lease":"1h"}`, nil)
		c.sendToTenants("acme")
		c.attempt("g", holdTenant+`,"retry_after_ms":20000`)
		advance(time.Second)
		testkit.Equal(t, "packets during the hold", c.leaseAll(), 0)
		advance(20 * time.Second)
		testkit.Equal(t, "packets after the hold", c.leaseAll(), 1)
		c.changeTenant("resume", "acme")
		testkit.Equal(t, "packets after a resume", c.leaseAll(), 11)
	})
}

// The resume reaches leaders on other nodes, and more tenants than fit into one entry.
func TestGroupResumeFreesAllTenantsAndRetries(t *testing.T) {
	withTenants(t, "", func(c team, _ []*fixture) {
		const held = 520
		for i := range held {
			c.send(fmt.Sprint("held", i, "/r"), 1)
		}
		pullAll := func(each func(d *waystationv1.Delivery)) (n int) {
			for {
				list := testkit.Must(c.rpc.Pull(c.ctx, &waystationv1.PullRequest{Group: "g", Max: 100, WaitMs: 5000, LeaseMs: 3_600_000})).GetDeliveries()
				if n += len(list); len(list) == 0 {
					return n
				}
				for _, d := range list {
					each(d)
				}
			}
		}
		pullAll(func(d *waystationv1.Delivery) {
			testkit.Must(c.rpc.Settle(c.ctx, &waystationv1.SettleRequest{Group: "g", Settlements: []*waystationv1.Settlement{{
				RepoId: d.GetPacket().GetRepoId(), Sequence: 1, LeaseToken: d.GetLeaseToken(), Outcome: waystationv1.Outcome_RETRY,
				Uncharged: true, RetryAfterMs: 3_600_000, HoldTenant: strings.HasPrefix(d.GetPacket().GetRepoId(), "held"),
			}}}))
		})
		testkit.Equal(t, "remedy", c.tenant("acme").GetStatus().GetRemedy(), "tenant resume acme --group g")
		c.do("POST /v1/groups/g/resume", "", nil)
		testkit.Equal(t, "packets", pullAll(func(*waystationv1.Delivery) {}), held+24)
	})
}

func TestOutageCostsNoQuotaAndIsOneFinding(t *testing.T) {
	withTenants(t, `,"tenant_rate_limit":{"*":"12/h"},"tenant_budget":{"*":"12/d"},"rate_limit":58,"rate_period":"24h"`, func(c team, _ []*fixture) {
		refused := c.workFor(2*time.Minute, always(holdGroup+`,"started":false`))
		wantBetween(c.t, "trials in two minutes", refused["acme"]+refused["beta"], 10, 20)
		f := c.awaitFindings("group_held default g").Findings[0]
		wantParts(c.t, f.Reason+f.Command, "service that the workers call is failing", "503: the model is down", "group resume g")

		c.resume()
		answered := c.workFor(3*time.Second, always(holdGroup))
		wantBetween(c.t, "failures that reach the provider", answered["acme"]+answered["beta"], 1, 4)
		c.resume()
		c.attempt("g", succeed)
		c.awaitFindings()
		rest := c.workFor(time.Minute, always(succeed))
		testkit.Equal(c.t, "further packets within the limits", rest["acme"]+rest["beta"], 23)
		for _, x := range c.tenant("acme").GetLimits() {
			testkit.Equal(c.t, x.GetKind(), x.GetUsed(), 12)
		}
	})
}

func TestOutageWithoutAHoldBlamesNoPacket(t *testing.T) {
	withTenants(t, "", func(c team, _ []*fixture) {
		c.workFor(30*time.Second, always(`"outcome":"retry","uncharged":true,"error":"503: the model is down"`))
		wantParts(c.t, c.awaitFindings("service_failing default g").Findings[0].Reason, "503: the model is down")
		c.workFor(40*time.Second, always(succeed))
		c.awaitFindings()
	})
}

func TestOutageQuotesItsLatestErrorAndEndsWithAnySuccess(t *testing.T) {
	withTimedCluster(t, func(_ *testing.T, nodes []*fixture) {
		c := team{fixture: nodes[1]}
		c.do("POST /v1/groups", `{"name":"g"}`, nil)
		for i := range 6 {
			c.send(fmt.Sprint("r", i), 1)
			c.attempt("g", fmt.Sprintf(`"outcome":"retry","uncharged":true,"retry_after_ms":3600000,"error":"error %d"`, i))
			advance(15 * time.Second)
			wantParts(c.t, c.awaitFindings("service_failing default g").Findings[0].Reason, fmt.Sprint("error ", i))
		}
		c.send("healthy", 1)
		c.attempt("g", succeed)
		c.awaitFindings()
	})
}

func TestPausedTenantWaitsThroughARestartAndIsPurged(t *testing.T) {
	withTenants(t, "", func(c team, nodes []*fixture) {
		c.changeTenant("pause", "acme")
		nodes[0].shutDown()
		nodes[0] = nodes[0].startAgain()
		awaitCopies(c.t, nodes)
		testkit.Equal(c.t, "served", c.workFor(5*time.Second, always(succeed)), map[string]int{"beta": 12})
		wantParts(c.t, c.awaitFindings("tenant_paused default g").Findings[0].Command, "tenant resume acme --group g")

		c.sendToTenants("acme2")
		c.send("acme/r0", 3000)
		q := &waystationv1.PurgeTenantRequest{Group: "g", Tenant: "acme"}
		counted := testkit.Must(c.rpc.PurgeTenant(c.ctx, q))
		testkit.Equal(c.t, "counted", counted.GetPackets(), 3012)
		c.send("acme/r0", 1)
		c.postRefused("/v1/groups/g/purge", fmt.Sprintf(`{"mark":%q}`, counted.GetMark()), http.StatusBadRequest, "for this purge")
		q.Mark = counted.GetMark()
		testkit.Must(c.rpc.PurgeTenant(c.ctx, q))
		c.changeTenant("resume", "acme")
		testkit.Equal(c.t, "served", c.workFor(5*time.Second, always(succeed)), map[string]int{"acme": 1, "acme2": 12})
		c.wantNothingWaiting()
	})
}

func TestTenantsShortLimitDoesNotMakeItsGroupFallBehind(t *testing.T) {
	withTenants(t, `,"tenant_rate_limit":{"acme":"1/m"}`, func(c team, _ []*fixture) {
		c.workFor(90*time.Second, func(string) string { c.send("acme/more", 2); return succeed })
		g := testkit.Must(c.rpc.GetGroupHistory(c.ctx, &waystationv1.GetGroupHistoryRequest{Group: "g"})).GetGroup()
		testkit.Prints(c.t, "group", "tenant_rate_limit limited", g.GetCounts().GetLimitedBy(), g.GetFlow().GetState())
	})
}

func TestEveryViewNamesATenantsLimit(t *testing.T) {
	withTenants(t, `,"tenant_rate_limit":{"acme":"2/h"}`, func(c team, _ []*fixture) {
		testkit.Equal(c.t, "served", c.workFor(30*time.Second, always(succeed)), map[string]int{"acme": 2, "beta": 12})
		c.send("acme/last", 1)
		c.workFor(3*time.Second, always(succeed))

		position := testkit.Must(c.rpc.GetPosition(c.ctx, &waystationv1.GetPositionRequest{Group: "g", RepoId: "acme/last"}))
		wantParts(c.t, position.GetLimit().GetText(), `tenant "acme": its rate limit of 2/h is used up`)
		testkit.Equal(c.t, "hours to wait behind ten packets", position.GetWait().AsDuration().Round(time.Hour), 6*time.Hour)
		g := testkit.Must(c.rpc.GetGroupHistory(c.ctx, &waystationv1.GetGroupHistoryRequest{Group: "g"})).GetGroup()
		testkit.Prints(c.t, "group", "tenant_rate_limit limited", g.GetCounts().GetLimitedBy(), g.GetFlow().GetState())
		testkit.Equal(c.t, "demand for workers", c.demandOf("g"), 0)
		list := testkit.Must(c.rpc.ListTenants(c.ctx, &waystationv1.ListTenantsRequest{Group: "g"})).GetTenants()
		testkit.Prints(c.t, "tenants", "1 acme 11 rate_limited 2", len(list), list[0].GetName(), list[0].GetWaiting(), list[0].GetStatus().GetReason(), list[0].GetLimits()[0].GetUsed())

		c.changeTenant("reset", "acme")
		testkit.Equal(c.t, "served after a reset", c.workFor(3*time.Second, always(succeed)), map[string]int{"acme": 2})
	})
}

// demandOf returns the repositories that an autoscaler would start workers for.
func (c team) demandOf(group string) uint64 {
	_, meter := c.admin.Management()
	return testkit.Must(meter.Measure(c.ctx, group, false)).GetRepositories()
}

func TestSharedLimitShowsItsUseByGroup(t *testing.T) {
	withTenants(t, "", func(c team, _ []*fixture) {
		c.do("POST /v1/limits", `{"name":"model","rate_limit":"100/h,500/d"}`, nil)
		c.do("POST /v1/groups/g", `{"limit":"model"}`, nil)
		c.do("POST /v1/groups", `{"name":"h","limit":"model"}`, nil)
		c.workFor(10*time.Second, always(succeed))
		c.attempt("h", succeed)
		var got []string
		for _, x := range testkit.Must(c.rpc.ListSharedLimits(c.ctx, &waystationv1.ListSharedLimitsRequest{Name: "model"})).GetLimits()[0].GetUse() {
			for _, u := range x.GetLimits() {
				got = append(got, fmt.Sprint(x.GetGroup(), " ", u.GetUsed(), "/", u.GetLimit()))
			}
		}
		testkit.Equal(c.t, "use", strings.Join(slices.Sorted(slices.Values(got)), ", "), "g 24/100, g 24/500, h 1/100, h 1/500")
	})
}

func TestTenantCallsRefuseWhatCannotBeATenant(t *testing.T) {
	withTimedFixture(t, func(_ *testing.T, f *fixture) {
		f.postOK("/v1/groups", `{"name":"g","fair_by":"owner"}`)
		f.postOK("/v1/groups", `{"name":"plain"}`)
		f.postRefused("/v1/groups/plain/tenant/pause", `{"tenant":"acme"}`, http.StatusBadRequest, "--fair-by")
		f.postRefused("/v1/groups/g/tenant/purge", `{}`, http.StatusBadRequest, "tenant list")
		f.postRefused("/v1/groups/g/tenant/pause", `{"tenant":"acme/api"}`, http.StatusBadRequest, "before the first /")
	})
}

func TestTrialOfADeadWorkerStopsNoOtherPacket(t *testing.T) {
	for name, hold := range map[string]string{"group": holdGroup, "tenant": holdTenant} {
		t.Run(name, func(t *testing.T) {
			withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
				c := team{fixture: nodes[1]}
				c.do("POST /v1/groups", `{"name":"g","fair_by":"owner","lease":"1h"}`, nil)
				c.sendToTenants("acme")
				c.attempt("g", hold)
				advance(2 * time.Second)
				testkit.Equal(t, "trials", c.leaseAll(), 1)
				testkit.Equal(t, "packets beside the lost trial", c.workFor(20*time.Second, always(succeed))["acme"], 11)
			})
		})
	}
}

func TestOutageQuotesItsOwnErrorAndNotThatOfAHeldTenant(t *testing.T) {
	withTenants(t, "", func(c team, _ []*fixture) {
		c.workFor(5*time.Second, failingFor("acme"))
		c.sendToTenants("gamma")
		c.workFor(20*time.Second, func(tenant string) string {
			return map[bool]string{true: holdTenant + `,"retry_after_ms":3600000`, false: holdGroup}[tenant == "acme"]
		})
		wantParts(c.t, c.awaitFindings("group_held default g").Findings[0].Reason, "503: the model is down")
	})
}

func TestTenantOfAPausedGroupWaitsForThePause(t *testing.T) {
	withTenants(t, `,"rate_limit":1,"rate_period":"1h"`, func(c team, _ []*fixture) {
		c.workFor(2*time.Second, always(succeed))
		c.do("POST /v1/groups/g", `{"paused":true}`, nil)
		advance(time.Second)
		c.want("GET /v1/groups/g/tenants", "", http.StatusOK, `"reason":"paused"`, "group resume g")
	})
}
