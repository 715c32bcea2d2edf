package server

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// trialsUntilGood fails every packet with the given hold, until it gets one from a repository with "good" in its name. It returns the
// number of failures, which is at most the given number.
func (c team) trialsUntilGood(hold string, most int) (failures int) {
	c.t.Helper()
	for ; failures < most; advance(50 * time.Millisecond) {
		var pulled struct{ Deliveries []map[string]any }
		c.do("POST /v1/groups/g/pull", `{"max":1,"wait_ms":20000}`, &pulled)
		if len(pulled.Deliveries) != 1 {
			c.t.Fatalf("no trial after %d failures", failures)
		}
		x, settlement := pulled.Deliveries[0], hold
		if strings.Contains(fmt.Sprint(x["repo_id"]), "good") {
			settlement = succeed
		}
		c.do("POST /v1/groups/g/settle", fmt.Sprintf(`{"settlements":[{"repo_id":%q,"sequence":%q,"lease_token":%q,%s}]}`, x["repo_id"], x["sequence"], x["lease_token"], settlement), nil)
		if settlement == succeed {
			break
		}
		failures++
	}
	return failures
}

func TestBadPacketsDoNotGetAllTrials(t *testing.T) {
	send := func(c team, name, priority string, n int) {
		for i := range n {
			c.send(fmt.Sprint("acme/", name, i), 1, "Waystation-Priority", priority)
			advance(2 * time.Millisecond)
		}
	}
	promote := func(c team, name string) { c.do("POST /v1/groups/g/promote", `{"repo_id":"acme/`+name+`"}`, nil) }
	backlogs := map[string]func(c team, hold string){
		"behind many": func(c team, _ string) {
			send(c, "bad", "normal", 60)
			send(c, "good", "normal", 1)
		},
		"arriving in the hold": func(c team, hold string) {
			send(c, "bad", "normal", 60)
			c.trialsUntilGood(hold, 5)
			send(c, "good", "normal", 1)
		},
		"below a few urgent ones": func(c team, hold string) {
			send(c, "bad", "high", 12)
			c.trialsUntilGood(hold, 2)
			send(c, "good", "low", 1)
		},
		"before many urgent ones": func(c team, _ string) {
			send(c, "good", "low", 1)
			send(c, "bad", "high", 60)
		},
		"promoted among many": func(c team, hold string) {
			send(c, "bad", "high", 40)
			send(c, "good", "low", 1)
			send(c, "worse", "high", 40)
			c.trialsUntilGood(hold, 3)
			promote(c, "good0")
		},
		"promoted and unordered": func(c team, hold string) {
			send(c, "bad", "high", 40)
			c.send("acme/good", 1, "Waystation-Priority", "low", "Waystation-Unordered", "true")
			send(c, "worse", "high", 40)
			c.trialsUntilGood(hold, 3)
			promote(c, "good")
		},
		"behind a promoted one": func(c team, hold string) {
			send(c, "bad", "normal", 60)
			promote(c, "bad30")
			c.trialsUntilGood(hold, 5)
			send(c, "good", "normal", 1)
		},
	}
	for name, x := range map[string]struct{ settings, hold string }{
		"tenant":             {`,"fair_by":"owner"`, holdTenant},
		"group":              {"", holdGroup},
		"group with tenants": {`,"fair_by":"owner","budget":1000,"budget_period":"1h"`, holdGroup},
	} {
		for backlog, fill := range backlogs {
			t.Run(name+"/"+backlog, func(t *testing.T) {
				withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
					c := team{fixture: nodes[1]}
					c.do("POST /v1/groups", `{"name":"g"`+x.settings+`}`, nil)
					fill(c, x.hold)
					wantBetween(t, "failures before the good packet", c.trialsUntilGood(x.hold, 10), 0, 3)
				})
			})
		}
	}
}
