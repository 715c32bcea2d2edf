package server

import (
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
)

func TestFailingGroupDoesNotStarveOthersOfItsLimit(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		c := team{fixture: nodes[1]}
		c.do("POST /v1/limits", `{"name":"p","rate_limit":"600/m"}`, nil)
		for _, g := range []string{"g", "healthy"} {
			c.do("POST /v1/groups", fmt.Sprintf(`{"name":%q,"limit":"p"}`, g), nil)
		}
		c.sendToTenants("acme")
		pull := func() int {
			list, _ := c.postOK("/v1/groups/healthy/pull", `{"max":1,"wait_ms":2000}`)["deliveries"].([]any)
			return len(list)
		}
		c.attempt("g", holdGroup+`,"retry_after_ms":10000`)
		advance(time.Second)
		testkit.Equal(t, "packets during the first hold", pull(), 0)
		wantBetween(t, "trials in two minutes", c.workFor(2*time.Minute, always(holdGroup))[fmt.Sprint(nil)], 3, 10)
		testkit.Equal(t, "trials that ask for a long hold", c.workFor(2*time.Minute, always(holdForADay))[fmt.Sprint(nil)], 1)
		testkit.Equal(t, "packets after the other group's trials have failed", pull(), 1)
	})
}

func TestFailingTenantTakesNoMoreThanItsBudget(t *testing.T) {
	for name, x := range map[string]struct {
		reported string
		used     uint64
	}{"no cost": {"", 0}, "a cost": {`,"cost":3`, 12}} {
		t.Run(name, func(t *testing.T) {
			withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
				c := team{fixture: nodes[1]}
				c.do("POST /v1/groups", `{"name":"g","fair_by":"owner","budget":"46/d","tenant_budget":{"*":"12/d"}}`, nil)
				c.sendToTenants("acme")
				c.workFor(10*time.Minute, always(holdTenant+x.reported))
				c.sendToTenants("beta")
				served := c.workFor(time.Minute, func(tenant string) string {
					return map[string]string{"acme": holdTenant + x.reported, "beta": succeed}[tenant]
				})
				testkit.Equal(t, "the other tenant's packets", served["beta"], 12)
				testkit.Equal(t, "the failing tenant's use", c.tenant("acme").GetLimits()[0].GetUsed(), x.used)
			})
		})
	}
}

// Only the worker knows whether the provider has billed a failed request. A burst has 12 packets.
func TestHoldCostsItsEstimateUnlessTheWorkerReportsZero(t *testing.T) {
	for name, x := range map[string]struct {
		limit, failure string
		after          int
	}{
		"no cost":      {`"budget":"22/d"`, holdGroup, 0},
		"group":        {`"budget":"22/d"`, holdGroup + `,"cost":0`, 12},
		"tenant":       {`"budget":"22/d"`, holdTenant + `,"cost":0`, 12},
		"shared limit": {`"limit":"p"`, holdGroup + `,"cost":0`, 12},
		"rate limit":   {`"rate_limit":"22/d"`, holdGroup + `,"cost":0`, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
				c := team{fixture: nodes[1]}
				c.do("POST /v1/limits", `{"name":"p","budget":"22/d"}`, nil)
				c.do("POST /v1/groups", `{"name":"g","fair_by":"owner",`+x.limit+`}`, nil)
				c.sendToTenants("acme")
				wantBetween(t, "trials in the outage", c.workFor(2*time.Minute, always(x.failure))["acme"], 12, 20)
				c.send("acme/beyond-the-limit", 1)
				testkit.Equal(t, "packets after the outage", c.workFor(2*time.Minute, always(succeed))["acme"], x.after)
			})
		})
	}
}
