package server

import (
	"fmt"
	"math"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
)

// findingsOf returns the findings of one kind, once the cached ones have expired. Each line has the subject, the reason and the command.
func (c team) findingsOf(kind string) (lines []string) {
	c.t.Helper()
	advance(3 * time.Second)
	var got findings
	c.do("GET /v1/findings", "", &got)
	for _, x := range got.Findings {
		if x.Kind == kind {
			lines = append(lines, strings.Join(strings.Fields(fmt.Sprintln(x.Node, x.Namespace, x.Group, x.Repo, "|", x.Reason, "|", x.Command)), " "))
		}
	}
	return lines
}

// wantFinding checks that exactly one finding has this kind, and that it contains all parts. Without parts, none may have the kind.
func (c team) wantFinding(kind string, parts ...string) {
	c.t.Helper()
	lines := c.findingsOf(kind)
	if len(lines) != min(len(parts), 1) || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(lines[0], part) }) {
		c.t.Errorf("%s: %q, want %q", kind, lines, parts)
	}
}

func (c team) status(route string) int { return c.serve(request{route: route, key: c.key}).Code }

func TestKeyIsReportedBeforeItExpires(t *testing.T) {
	withTeams(t, func(t *testing.T, root team, keyOf func(ns, grant string) team) {
		keyOf("shop", `"allow":["publish"],"expires":"13d"`)
		keyOf("shop", `"allow":["publish"],"expires":"15d"`)
		keyOf("shop", `"allow":["publish"],"expires":"8h"`)
		bank := keyOf("bank", `"allow":["monitor"]`)
		root.wantFinding("key_expiring", "shop | The key k1 expires at", "| key set k1 --expires 90d --namespace shop")
		bank.wantFinding("key_expiring")
		left := root.series(`waystation_access_key_expiry_timestamp_seconds{key="k1",namespace="shop",secret="current"}`) - float64(time.Now().Unix())
		testkit.Equal(t, "days left, and keys with a series", []float64{math.Round(left / 86400), float64(strings.Count(root.scrape(), "key_expiry_timestamp_seconds{"))}, []float64{13, 2})

		team{root.fixture, root.key, "shop"}.do("POST /v1/keys/k1", `{"expires":"90d"}`, nil)
		root.do("POST /v1/keys?cluster=true", `{"name":"k5","allow":["monitor"],"expires":"7d"}`, nil)
		root.wantFinding("key_expiring", "| The key k5 of the whole cluster expires", "| key set k5 --expires 90d --cluster")
		wantParts(t, root.scrape(), `key_expiry_timestamp_seconds{key="cluster/k5",namespace="",secret="current"}`)
	})
}

func TestExpiredKeyIsReportedWhileItIsRefused(t *testing.T) {
	withTeams(t, func(t *testing.T, root team, keyOf func(ns, grant string) team) {
		sender := keyOf("shop", `"allow":["publish"],"expires":"5s"`)
		sender.send("r", 1)
		advance(5 * time.Second)
		root.wantFinding("key_expired")
		testkit.Equal(t, "status", sender.status("POST /v1/repos/r/packets"), http.StatusUnauthorized)
		root.wantFinding("key_expired", "shop | The key k1 expired at", "| key set k1 --expires 90d --namespace shop")
		root.wantMetrics(`waystation_access_key_refused{key="k1",namespace="shop",secret="current"} 1`)

		admin := team{root.fixture, root.key, "shop"}
		admin.do("POST /v1/keys/k1", `{"expires":"90d"}`, nil)
		root.wantFinding("key_expired")
		admin.do("POST /v1/keys/k1/rotate", `{"overlap":"20s"}`, nil)
		root.wantFinding("key_expiring")
		sender.send("r", 1)
		root.wantFinding("key_expiring", "callers still send the old secret, which expires at")
		advance(20 * time.Second)
		testkit.Equal(t, "status", sender.status("POST /v1/repos/r/packets"), http.StatusUnauthorized)
		root.wantFinding("key_expired", "old secret, which expired at", "| audit --key-name k1 --since 1h --namespace shop")
		root.wantMetrics(`waystation_access_key_refused{key="k1",namespace="shop",secret="previous"} 1`)
		advance(5 * time.Minute)
		root.wantFinding("key_expired")
	})
}

func TestWorkerThatAnExpiryHasEndedIsReported(t *testing.T) {
	withTeams(t, func(t *testing.T, root team, keyOf func(ns, grant string) team) {
		worker := keyOf("shop", `"allow":["work"],"groups":["g"],"expires":"5s"`)
		worker.serve(request{route: "POST /v1/groups/g/pull", body: `{"wait_ms":20000}`, key: worker.key})
		root.wantFinding("key_expired", "The key k1 expired")
	})
}

func TestLimitsWarnAtFourFifths(t *testing.T) {
	large := func(c team, n int) {
		for range n {
			c.do("POST /v1/repos/r/packets", strings.Repeat("x", 10<<10), nil)
		}
	}
	for _, x := range []struct {
		limit, settings, finding string
		step                     func(c team, i int) // the fourth step passes 80%, and the third does not
	}{
		{"backlog_packets", `"backlog_packets":5`, "small g r | 4 of the 5 packets", func(c team, _ int) { c.send("r", 1) }},
		{"backlog_bytes", `"backlog_bytes":"48KiB"`, "small g r |", func(c team, _ int) { large(c, 1) }},
		{"disk_bytes", `"disk_bytes":"96KiB"`, "small |", func(c team, _ int) { large(c, 2) }},
		{"retention", `"retention":"2m"`, "small g r | A packet has waited for 8", func(c team, _ int) { c.send("r", 1); advance(24 * time.Second) }},
		{"groups", `"limits":{"groups":6}`, "small | 5 of the 6 groups", func(c team, i int) { c.do("POST /v1/groups", fmt.Sprintf(`{"name":"g%d"}`, i), nil) }},
	} {
		t.Run(x.limit, func(t *testing.T) {
			withTimedFixture(t, func(t *testing.T, f *fixture) {
				team{fixture: f}.do("POST /v1/namespaces", `{"name":"small",`+x.settings+`}`, nil)
				c := team{fixture: f, ns: "small"}
				c.do("POST /v1/groups", `{"name":"g"}`, nil)
				for i := range 3 {
					x.step(c, i)
				}
				c.wantFinding("limit_near")
				x.step(c, 3)
				c.wantFinding("limit_near", x.finding, "--namespace small")
				if used := f.series(`waystation_capacity_used_ratio{limit="` + x.limit + `",namespace="small"}`); !(used >= 0.8 && used < 1) {
					t.Errorf("the metric is %v", used)
				}
			})
		})
	}
}

func TestTimeToLiveAndOldDeadLettersWarn(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		c := team{fixture: f}
		c.do("POST /v1/groups", `{"name":"g","time_to_live":"10m","on_expiry":"delete"}`, nil)
		c.send("r", 2)
		c.attempt("g", `"outcome":"dead","error":"bad"`)
		advance(7 * time.Minute)
		c.wantFinding("limit_near")
		advance(70 * time.Second)
		wantParts(t, fmt.Sprint(c.findingsOf("limit_near")), "default g r | A packet has waited for 8", "of its time to live", "default g | A dead letter has been kept for 8")
		c.attempt("g", `"outcome":"done"`)
		c.do("POST /v1/groups/g/dead/discard", `{"repo_id":"r"}`, nil)
		c.wantFinding("limit_near")
	}, func(in *instance) { in.cfg.Seed.DeadRetention = 10 * time.Minute })
}

func TestBlockedRepositoryGetsNoWarningOfExpiry(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		c := team{fixture: f}
		c.do("POST /v1/groups", `{"name":"g","time_to_live":"10m","order_policy":"block"}`, nil)
		c.send("r", 2)
		c.attempt("g", `"outcome":"dead","error":"bad"`)
		advance(20 * time.Minute)
		c.wantFinding("limit_near")
	}, func(in *instance) { in.cfg.Seed.Retention = 15 * time.Minute })
}

func TestOnlyWaitingPacketsFillALimit(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		team{fixture: f}.do("POST /v1/namespaces", `{"name":"small","keep":"1h","backlog_packets":10}`, nil)
		c := team{fixture: f, ns: "small"}
		c.do("POST /v1/groups", `{"name":"g","order_policy":"skip"}`, nil) // by default, senders are refused earlier
		for range 9 {
			c.do("POST /v1/repos/r/packets", strings.Repeat("x", 3<<20), nil)
		}
		lines := c.findingsOf("limit_near")
		testkit.Equal(t, "findings", len(lines), 2)
		wantParts(t, fmt.Sprint(lines), "share of --retention-bytes", "9 of the 10 packets")
		for range 9 {
			c.attempt("g", `"outcome":"done"`)
		}
		c.wantFinding("limit_near")
	}, func(in *instance) { in.cfg.Seed.RetentionBytes = 64 << 20 })
}

func TestCrowdedPortIsReported(t *testing.T) {
	t.Parallel()
	f := startFixture(t)
	port, _ := f.run.ports.http.(*limitListener)
	port.open.Add(port.limit * 5 / 6) // instead of a thousand connections
	defer port.open.Add(-port.limit * 5 / 6)
	wantParts(t, f.get("/v1/findings").Body.String(), "limit_near", "connections of the HTTP port")
	wantParts(t, f.scrape(), `waystation_capacity_used_ratio{limit="http_connections",namespace=""} 0.8`)
}

func TestClusterReportsEachWarningOnce(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		team{fixture: nodes[0]}.do("POST /v1/namespaces", `{"name":"small","limits":{"groups":1}}`, nil)
		c := team{fixture: nodes[0], ns: "small"}
		c.do("POST /v1/groups", `{"name":"g"}`, nil)
		c.wantFinding("limit_near", "small | 1 of the 1 groups")
	})
}

func TestTargetsAreListedWithoutAMajority(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f := nodes[0]
		var want []string
		for _, n := range f.meta.View().Members() {
			want = append(want, n.Name+" "+n.Addresses.HTTP)
		}
		nodes[1].shutDown()
		nodes[2].shutDown()
		advance(time.Minute)
		var groups []struct {
			Targets []string
			Labels  map[string]string
		}
		team{fixture: f}.do("GET /metrics/targets", "", &groups)
		var got []string
		for _, g := range groups {
			got = append(got, g.Labels["instance"]+" "+strings.Join(g.Targets, ","))
		}
		testkit.Equal(t, "targets", got, want)
		testkit.Equal(t, "members", len(got), 3)
	})
}

func TestPanelForLimitsShowsAGroupAtFiveAMinute(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		f.postOK("/v1/groups", `{"name":"g","rate_limit":"5/m"}`)
		f.sendCosts(1, 20, "r")
		var p provider
		p.serve(f, takes(time.Second))
		advance(30 * time.Second)
		panel := captured(`(?s)"title": "Does a limit hold packets back\?".*?\b(waystation_\w+)`, string(testkit.Must(os.ReadFile("../../../deploy/grafana/backlog.json"))))
		f.wantMetrics(strings.Join(panel, "") + `{group="g",limit="rate_limit",namespace="default"} 1`)
	})
}
