package whole

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"time"
)

// holdOneTenant lets the bad packets of one tenant ask for a hold, again and again. The tenant is named by its own packets, by earlier
// packets of a kind that the group does not get, or not at all. A good packet that arrives last must be one of the next three trials.
func holdOneTenant(e *script) {
	rng, team := e.w.rng, pick(e.w.rng, "acme", "acme", "")
	tenant := cmp.Or(team, "(none)")
	e.post("/v1/groups", map[string]any{"name": e.group, "fair_by": "meta:team", "kinds": []string{"work"}, "backoff_base": "1ms", "backoff_max": "1s"})
	send := func(repo string) {
		path, headers := "/v1/repos/"+repo+"/packets", http.Header{"Waystation-Priority": {pick(rng, priorityNames...)}}
		if team != "" {
			headers.Set("Waystation-Meta-Team", team)
		}
		if chance(rng, 2) {
			headers.Set("Waystation-Kind", "earlier")
			e.doRaw("POST", path, []byte(repo), headers, &struct{}{})
			headers.Del("Waystation-Meta-Team")
		}
		headers.Set("Waystation-Kind", "work")
		e.doRaw("POST", path, []byte(repo), headers, &struct{}{})
		sleep(2 * time.Millisecond) // each packet has its own time of arrival
	}
	// try reports whether the next packet was the good one.
	try := func() bool {
		list := e.pullFrom(e.group, 1, longestPoll)
		if e.require(len(list) == 1, "the held tenant gets no trial"); e.ended {
			return false
		}
		d := &list[0]
		e.note("try %s", d.RepoID)
		e.require(d.Tenant == tenant, "%s names the tenant %q instead of %q, so a worker would hold others", d.RepoID, d.Tenant, tenant)
		if strings.HasPrefix(d.RepoID, "bad") {
			e.settleAs(e.group, d, jsonSettlement{Outcome: "retry", HoldTenant: true, Uncharged: true, RetryAfterMs: 1000})
			sleep(50 * time.Millisecond) // the hold reaches the other partitions
			return false
		}
		return true
	}
	for i := range pick(rng, 3, 20, 60) {
		send(fmt.Sprint("bad", i))
	}
	for range 1 + rng.IntN(6) {
		try()
	}
	send("good")
	for range 3 {
		if try() {
			return
		}
	}
	e.require(false, "bad packets get all trials")
}
