package server

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
)

// withEmails starts a node whose only group takes the kind email. The retention is one minute, and that of dead letters ten.
func withEmails(t *testing.T, limits string, test func(c team)) {
	t.Helper()
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		team{fixture: f}.do("POST /v1/namespaces", `{"name":"shop","retention":"1m"`+limits+`}`, nil)
		c := team{fixture: f, ns: "shop"}
		c.do("POST /v1/groups", `{"name":"emails","kinds":["email"],"repos":["ada*"]}`, nil)
		test(c)
	}, withOnePartition, func(in *instance) { in.cfg.Seed.DeadRetention = 10 * time.Minute })
}

func TestForgottenKindIsReportedUntilAGroupTakesThePacket(t *testing.T) {
	withEmails(t, "", func(c team) {
		c.send("ada", 1)
		c.send("ada", 1, "Waystation-Kind", "email")
		c.attempt("emails", `"outcome":"done"`)
		advance(20 * time.Second)
		c.send("bob", 1, "Waystation-Kind", "email")
		c.wantFinding("packets_untaken")
		advance(2 * time.Minute)
		got := c.awaitFindings("packets_untaken shop ada").Findings[0]
		wantParts(t, got.Reason+got.Remedy, "No group takes packet 1, which has no kind. It will be deleted at 20", "at least 2 such", "`namespace set shop --allow-untaken`")
		c.wantMetrics(`waystation_untaken_packets{namespace="shop"} 2`)

		c.do("POST /v1/groups", `{"name":"rest","kinds":["!email"]}`, nil)
		c.attempt("rest", `"outcome":"done"`)
		advance(20 * time.Second)
		c.wantFinding("packets_untaken", "shop bob |", `whose kind is "email"`)
		c.do("DELETE /v1/repos/bob/packets/1", "", nil)
		advance(20 * time.Second)
		c.awaitFindings()
		testkit.Equal(t, "gauge", strings.Contains(c.scrape(), "waystation_untaken_packets{"), false)
	})
}

func TestUntakenPacketsOfWorkersAndTimersAreReported(t *testing.T) {
	withEmails(t, "", func(c team) {
		c.send("ada", 1, "Waystation-Kind", "email")
		c.attempt("emails", `"outcome":"done","next":[{"kind":"next"},{"repo_id":"bob","kind":"sent"}]`)
		c.send("ada", 1, "Waystation-Timer", "t", "Waystation-Timer-In", "1s")
		c.send("ada", 1, "Waystation-Unordered", "true")
		advance(2 * time.Minute)
		c.wantMetrics(`waystation_untaken_packets{namespace="shop"} 4`)
	})
}

func TestUntakenPacketIsDeletedAtTheAnnouncedTime(t *testing.T) {
	withEmails(t, "", func(c team) {
		c.send("ada", 1)
		advance(10 * time.Minute)
		announced := testkit.Must(time.Parse(time.RFC3339, captured(`deleted at (\S+Z)`, strings.Join(c.findingsOf("packets_untaken"), ""))[0]))
		advance(time.Until(announced) - time.Second)
		c.want("GET /v1/repos/ada", "", http.StatusOK, `"backlog":"1"`)
		advance(20 * time.Second)
		c.want("GET /v1/repos/ada", "", http.StatusOK, `"backlog":"0"`)
		c.wantMetrics(`waystation_deleted_by_time_total{group="",namespace="shop",what="untaken_packets"} 1`)
		c.awaitFindings()
	})
}

func TestSendersAreRefusedUntilUntakenPacketsAreAllowed(t *testing.T) {
	content := strings.Repeat("x", 600)
	for _, limit := range []string{`,"backlog_packets":1`, `,"disk_bytes":"1KiB"`} {
		withEmails(t, limit, func(c team) {
			c.do("POST /v1/repos/ada/packets", content, nil)
			advance(2 * time.Minute)
			c.want("POST /v1/repos/ada/packets", content, http.StatusTooManyRequests, "that no group takes fill it", "Create a group", "--allow-untaken")
			c.want("POST /v1/namespaces/shop", `{"allow_untaken":true}`, http.StatusBadRequest, "accept_loss")
			c.do("POST /v1/namespaces/shop", `{"allow_untaken":true,"accept_loss":true}`, nil)
			c.want("GET /v1/namespaces/shop", "", http.StatusOK, `"allow_untaken":true`)
			c.do("POST /v1/repos/ada/packets", content, nil)
			advance(2 * time.Minute)
			c.want("GET /v1/repos/ada", "", http.StatusOK, `"backlog":"0"`)
			c.awaitFindings()
		})
	}
}

func TestPacketsWithoutAnyGroupAreReportedBeforeTheirRetentionEnds(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		c := team{fixture: f}
		c.do("POST /v1/namespaces/default", `{"retention":"10m"}`, nil)
		c.send("ada", 1)
		advance(4 * time.Minute)
		c.awaitFindings()
		advance(2 * time.Minute)
		c.awaitFindings("packets_untaken default ada")
		advance(5 * time.Minute)
		c.want("GET /v1/repos/ada", "", http.StatusOK, `"backlog":"0"`)
	}, withOnePartition)
}

func TestUntakenPacketsLeaveRoomInTheRetentionBytes(t *testing.T) {
	const refusal = "packets that no group takes would fill the cluster's --retention-bytes"
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		c := team{fixture: f}
		f.postOK("/v1/groups", `{"name":"g","repos":["taken"]}`)
		f.sendKiB("lost", 26, 60) // three quarters of 2 MiB
		f.postRefused("/v1/repos/lost/packets", "x", http.StatusTooManyRequests, refusal)
		f.sendKiB("taken", 1, 60)
		c.attempt("g", `"outcome":"done"`)

		c.do("POST /v1/namespaces/default", `{"allow_untaken":true,"accept_loss":true}`, nil)
		f.sendKiB("lost", 7, 60)
		c.do("POST /v1/namespaces/default", `{"allow_untaken":false}`, nil)
		advance(20 * time.Second)
		f.postRefused("/v1/repos/taken/packets", "x", http.StatusTooManyRequests, refusal)
	}, withRetentionBytes, withOnePartition)
}
