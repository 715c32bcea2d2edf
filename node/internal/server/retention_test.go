package server

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
)

func withShortRetentions(in *instance) {
	in.cfg.Seed.Retention, in.cfg.Seed.DeadRetention = time.Minute, 2*time.Minute
}

func (c team) sendTexts(repo string, texts ...string) {
	c.t.Helper()
	for _, text := range texts {
		c.do("POST /v1/repos/"+repo+"/packets", text, nil)
	}
}

// handleAll finishes all packets that a group delivers, and returns their contents. If there is a state, each packet appends its content.
func (c team) handleAll(group string, stateful bool) (contents []string) {
	c.t.Helper()
	for {
		var pulled struct {
			Deliveries []struct {
				Repo           string `json:"repo_id"`
				Token          string `json:"lease_token"`
				Sequence       string
				Content, State []byte
			}
		}
		c.do("POST /v1/groups/"+group+"/pull", `{"max":1,"wait_ms":1000}`, &pulled)
		if len(pulled.Deliveries) == 0 {
			return contents
		}
		d, state := pulled.Deliveries[0], ""
		if stateful {
			state = fmt.Sprintf(`,"state":%q`, base64.StdEncoding.EncodeToString(fmt.Appendf(d.State, "%s;", d.Content)))
		}
		c.do("POST /v1/groups/"+group+"/settle",
			fmt.Sprintf(`{"settlements":[{"repo_id":%q,"sequence":%q,"lease_token":%q,"outcome":"done"%s}]}`, d.Repo, d.Sequence, d.Token, state), nil)
		contents = append(contents, string(d.Content))
	}
}

func (c team) stateText(group, repo string) string {
	c.t.Helper()
	var got struct{ State []byte }
	c.do("GET /v1/groups/"+group+"/state?repo="+repo, "", &got)
	return string(got.State)
}

func TestPausedStatefulGroupOutlastsTheRetention(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		c := team{fixture: f}
		c.do("POST /v1/groups", `{"name":"g","stateful":true}`, nil)
		c.do("POST /v1/groups/g", `{"paused":true}`, nil)
		c.sendTexts("order", "placed")
		advance(90 * time.Second)
		c.wantFinding("limit_near")
		c.sendTexts("order", "paid")
		c.do("POST /v1/groups/g", `{"paused":false}`, nil)
		c.handleAll("g", true)
		testkit.Equal(t, "state", c.stateText("g", "order"), "placed;paid;")
	}, withShortRetentions)
}

func TestBlockerOfAStatefulGroupOutlastsTheDeadRetention(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		c := team{fixture: f}
		c.do("POST /v1/groups", `{"name":"g","stateful":true}`, nil)
		c.sendTexts("r", "1")
		c.handleAll("g", true)
		c.sendTexts("r", "2")
		c.attempt("g", `"outcome":"dead","error":"bad"`)
		advance(150 * time.Second) // also beyond --unused-groups
		c.sendTexts("r", "3")
		c.wantFinding("limit_near")
		c.wantFinding("repository_blocked", "default g r")
		c.handleAll("g", true)
		testkit.Equal(t, "state", c.stateText("g", "r"), "1;")
		c.do("POST /v1/groups/g/dead/redrive", `{"repo_id":"r"}`, nil)
		c.handleAll("g", true)
		testkit.Equal(t, "state after the redrive", c.stateText("g", "r"), "1;2;3;")
	}, withShortRetentions, func(in *instance) { in.cfg.UnusedGroups = time.Minute })
}

func TestFullStatefulGroupIsNamedInTheRefusal(t *testing.T) {
	for limit, set := range map[string]func(*instance){
		"--backlog-packets": func(in *instance) { in.cfg.Seed.BacklogPackets = 8 },
		"--retention-bytes": func(in *instance) { in.cfg.Seed.RetentionBytes = 64 << 20 },
	} {
		t.Run(limit, func(t *testing.T) {
			withTimedFixture(t, func(t *testing.T, f *fixture) {
				c, large := team{fixture: f}, strings.Repeat("x", 3<<20)
				c.do("POST /v1/groups", `{"name":"orders","stateful":true}`, nil)
				for range 8 {
					c.sendTexts("r", large)
				}
				advance(90 * time.Second)
				c.want("POST /v1/repos/r/packets", large, http.StatusTooManyRequests, limit, `group \"orders\"`)
				c.attempt("orders", `"outcome":"done"`)
				c.sendTexts("r", "fits again")
			}, withShortRetentions, set)
		})
	}
}

func TestRetentionKeepsTheOrderOfARepository(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		c := team{fixture: f}
		c.do("POST /v1/groups", `{"name":"g","order_policy":"block-unless-rejected"}`, nil)
		c.handleAll("g", false) // the group has had a worker
		c.do("POST /v1/groups/g", `{"paused":true}`, nil)
		c.sendTexts("customer", "old-street", "new-street")
		advance(48 * time.Second)
		c.wantFinding("limit_near", "default g customer", "blocks its repository")
		advance(40 * time.Second)
		c.sendTexts("customer", "last-street")
		c.do("POST /v1/groups/g", `{"paused":false}`, nil)
		testkit.Equal(t, "handled while it is blocked", len(c.handleAll("g", false)), 0)
		c.do("POST /v1/groups/g/dead/redrive", `{"repo_id":"customer"}`, nil)
		c.wantFinding("limit_near")
		testkit.Equal(t, "handled", c.handleAll("g", false), []string{"old-street", "new-street", "last-street"})
	}, withShortRetentions)
}

func TestForgottenGroupsAreAnnouncedFreedLoggedAndCounted(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		c := team{fixture: f}
		c.do("POST /v1/groups", `{"name":"blocks","order_policy":"block-unless-rejected"}`, nil)
		c.do("POST /v1/groups", `{"name":"skips","order_policy":"skip"}`, nil)
		c.do("POST /v1/groups", `{"name":"deletes","on_expiry":"delete"}`, nil)
		c.send("r", 3)
		advance(30 * time.Second)
		c.wantFinding("limit_near", "default deletes r", "It is then deleted")
		advance(130 * time.Second)
		wantParts(t, fmt.Sprint(c.findingsOf("limit_near")), "default blocks r | A dead letter has been kept for 8", "behind it is deleted too", "default skips | A dead letter")
		advance(30 * time.Second)
		c.wantFinding("limit_near")
		c.want("GET /v1/repos/r", "", http.StatusOK, `"backlog":"0"`)
		f.wantMetrics(
			`waystation_deleted_by_time_total{group="blocks",namespace="default",what="dead_letters"} 1`,
			`waystation_deleted_by_time_total{group="blocks",namespace="default",what="expired_packets"} 2`,
			`waystation_deleted_by_time_total{group="skips",namespace="default",what="dead_letters"} 3`,
			`waystation_deleted_by_time_total{group="deletes",namespace="default",what="expired_packets"} 3`,
		)
		wantParts(t, f.log.String(), `event=deleted_by_time cause="dead_letters of group \"skips\": 3 deleted"`, `expired_packets of group \"deletes\": 3 deleted`)
	}, withShortRetentions)
}

func TestUnusedGroupIsAnnouncedLoggedAndCounted(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		c := team{fixture: f}
		c.do("POST /v1/groups", `{"name":"g"}`, nil)
		c.do("POST /v1/groups", `{"name":"empty","repos":["other"]}`, nil)
		c.send("r", 2)
		advance(54 * time.Second)
		c.wantFinding("limit_near", "default g |", "--unused-groups", "Its 2 waiting packets and 0 dead letters")
		advance(25 * time.Second)
		c.wantFinding("limit_near")
		f.wantMetrics(`waystation_deleted_by_time_total{group="",namespace="default",what="unused_group"} 2`)
		wantParts(t, f.log.String(), `cause="unused_group: 2 deleted"`)
	}, func(in *instance) { in.cfg.UnusedGroups = time.Minute })
}
