package server

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/backup"
)

// randomBase64 encodes bytes that no compression shrinks.
func randomBase64(size int) string {
	data := make([]byte, size)
	rand.Read(data)
	return base64.StdEncoding.EncodeToString(data)
}

func TestTimersOfARepositoryAreLimitedAndShown(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		c := team{fixture: f}
		c.do("POST /v1/namespaces/default", `{"backlog_packets":4,"accept_loss":true}`, nil)
		c.do("POST /v1/groups", `{"name":"g"}`, nil)
		c.send("r", 2)
		for _, name := range []string{"a", "b", "c", "d", "d"} {
			c.setTimer("r", name)
		}
		const timer = `{"repo_id":"r","timer_in":"3600s"}`
		c.want("POST /v1/packets", `{"packets":[`+timer+`]}`, http.StatusOK, "RESOURCE_EXHAUSTED", "timer cancel REPO --all")
		c.want("GET /v1/repos/r", "", http.StatusOK, `"timers":"4"`)
		c.attempt("g", `"outcome":"done","next":[`+strings.Repeat(timer+",", 3)+timer+`]`)
		advance(10 * time.Second)
		c.want("GET /v1/findings", "", http.StatusOK, `"limit_near"`, "8 of the 4 timers")
		f.wantMetrics(`waystation_waiting_timers{namespace="default"} 8`, `waystation_capacity_used_ratio{limit="timer_packets",namespace="default"} 2`)

		var pulled struct{ Deliveries []map[string]any }
		c.do("POST /v1/groups/g/pull", `{"wait_ms":20000}`, &pulled)
		settle := fmt.Sprintf(`{"settlements":[{"repo_id":"r","sequence":"2","lease_token":%q,"outcome":"done","next":[%s]}]}`, pulled.Deliveries[0]["lease_token"], timer)
		c.want("POST /v1/groups/g/settle", settle, http.StatusTooManyRequests, "cancel timers")
		c.do("DELETE /v1/timers?repo=r&name=a", "", nil)
		c.want("POST /v1/groups/g/settle", settle, http.StatusOK)
	})
}

func TestStateNearItsLimitIsAFinding(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		c := team{fixture: f}
		c.do("POST /v1/groups", `{"name":"g","stateful":true}`, nil)
		c.do("POST /v1/groups/g/state", fmt.Sprintf(`{"repo_id":"r","state":%q}`, randomBase64(220<<10)), nil)
		c.awaitFindings("limit_near default g r")
		c.setState("g", "r")
		c.awaitFindings()
	})
}

func TestSendsThatWaitForAFullTargetWriteNoPayloads(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		c, source, target := team{fixture: f}, f.repoIn(0), f.repoIn(1)
		c.do("POST /v1/namespaces/default", `{"backlog_packets":2,"accept_loss":true}`, nil)
		c.do("POST /v1/groups", fmt.Sprintf(`{"name":"source","repos":[%q]}`, source), nil)
		c.do("POST /v1/groups", fmt.Sprintf(`{"name":"target","repos":[%q]}`, target), nil)
		c.send(source, 1)
		c.attempt("source", doneWithSends(target, 5))
		applied := func() uint64 { return repository.Read(f.relay.Partitions()[1], (*repository.View).Applied) }
		advance(2 * time.Second)
		before, tries := applied(), f.series("waystation_due_refusals_total")
		advance(20 * time.Second)
		if tries = f.series("waystation_due_refusals_total") - tries; tries < 3 || float64(applied()-before) >= tries {
			t.Errorf("%v tries have written %d entries to the target's log", tries, applied()-before)
		}
		for range 5 {
			c.attempt("target", `"outcome":"done"`)
		}
	})
}

func TestJSONSettlementMayHaveAllItsLimitsAllow(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		c := team{fixture: f}
		c.do("POST /v1/groups", `{"name":"g","stateful":true}`, nil)
		c.send("r", 1)
		c.attempt("g", fmt.Sprintf(`"outcome":"done","state":%q,"result":%q,"next":[{"content":%q}]`, randomBase64(256<<10), randomBase64(1<<20), randomBase64(4<<20-100)))
	})
}

func TestRebuildChangesOnlyStates(t *testing.T) {
	for repeats, sends := range map[bool]int{false: 2, true: 3} {
		withTimedFixture(t, func(t *testing.T, f *fixture) {
			c := team{fixture: f}
			c.do("POST /v1/namespaces/default", `{"keep":"3600s"}`, nil)
			c.do("POST /v1/groups", `{"name":"g","stateful":true,"repos":["r"]}`, nil)
			c.do("POST /v1/groups", `{"name":"mail","repos":["mail"]}`, nil)
			done := func(state string) { c.attempt("g", fmt.Sprintf(`%s,"state":%q`, doneWithSends("mail", 1), state)) }
			c.send("r", 2)
			done("YQ==")
			c.do("POST /v1/groups/g/seek", fmt.Sprintf(`{"to":"earliest","state":"reset","repeat_effects":%t}`, repeats), nil)
			done("Yg==")
			testkit.Equal(t, "the rebuilt state", c.stateText("g", "r"), "b")
			done("Yw==") // this packet was never done before
			advance(time.Second)
			testkit.Equal(t, "sends", f.workOff("mail"), sends)
		})
	}
}

// The payment that cancels one timeout is newer than the copy, and is sent again.
func TestRestoredAndRecoveredTimersWaitForTheirRelease(t *testing.T) {
	for _, recovers := range []bool{false, true} {
		withTimedFixture(t, func(t *testing.T, f *fixture) {
			c, dir, data := team{fixture: f}, t.TempDir(), f.run.cfg.DataDir
			c.do("POST /v1/groups", `{"name":"g","stateful":true}`, nil)
			for _, repo := range []string{"paid", "unpaid"} {
				c.do("POST /v1/repos/"+repo+"/packets", "timeout of "+repo, nil, "Waystation-Timer", "timeout", "Waystation-Timer-In", "60s")
			}
			testkit.Must(backup.Write(f.ctx, dir, f.admin.Export, func(backup.File) {}))
			f.shutDown()
			advance(time.Hour)
			if recovers {
				testkit.Equal(t, "timers", testkit.Must(backup.Recover([]string{data}, nil, 0, noLog())).Timers, 2)
			} else {
				folder, restored, err := restoreWith(t, dir, 0)
				testkit.Equal(t, "timers, error", []any{restored.Timers, err}, []any{2, nil})
				data = folder
			}
			c = team{fixture: startFixture(t, useMemoryNetwork, onRealDisk, func(in *instance) { in.cfg.DataDir = data })}
			c.awaitFindings("timers_held")
			c.send("paid", 1)
			c.attempt("g", `"outcome":"done","cancel_timers":["timeout"]`)
			testkit.Equal(t, "before the release", len(c.handleAll("g", true)), 0)
			testkit.Equal(t, "released", testkit.Must(c.admin.ReleaseTimers(c.ctx, nil)).GetReleased(), true)
			testkit.Equal(t, "after the release", c.handleAll("g", true), []string{"timeout of unpaid"})
			c.awaitFindings()
		}, onRealDisk)
	}
}

func TestIDsDoNotAgeBeforeARestore(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		dir := t.TempDir()
		team{fixture: f}.do("POST /v1/namespaces", `{"name":"other"}`, nil)
		duplicates := func(f *fixture) (n int) {
			for _, space := range []string{"default", "other"} {
				for _, unordered := range []string{"false", "true"} {
					var got struct{ Duplicate bool }
					team{fixture: f}.do("POST /v1/repos/r/packets", "x", &got, "Waystation-Namespace", space, "Waystation-Packet-Id", "id-"+unordered, "Waystation-Unordered", unordered)
					if got.Duplicate {
						n++
					}
				}
			}
			return n
		}
		for _, space := range []string{"default", "other"} {
			team{fixture: f}.do("POST /v1/groups", `{"name":"g","start":"latest","kinds":["none"]}`, nil, "Waystation-Namespace", space)
		}
		testkit.Equal(t, "at first", duplicates(f), 0)
		testkit.Must(backup.Write(f.ctx, dir, f.admin.Export, func(backup.File) {}))
		f.shutDown()
		advance(24 * time.Hour)
		data, _, err := restoreWith(t, dir, 0)
		testkit.NoError(t, err)
		f = startFixture(t, useMemoryNetwork, onRealDisk, func(in *instance) { in.cfg.DataDir = data })
		advance(time.Minute)
		testkit.Equal(t, "after the restore", duplicates(f), 4)
	})
}

// book handles all waiting packets of the group "bank". Each adds its amount to a balance. A sender's packet names an account in its
// kind, and the opposite amount is sent there.
func (c team) book() {
	c.t.Helper()
	for {
		var pulled struct{ Deliveries []map[string]any }
		if c.do("POST /v1/groups/bank/pull", `{"max":1,"wait_ms":2000}`, &pulled); len(pulled.Deliveries) == 0 {
			return
		}
		d, next := pulled.Deliveries[0], ""
		number := func(field string) (n int) {
			text, _ := d[field].(string)
			_, _ = fmt.Sscan(string(testkit.Must(base64.StdEncoding.DecodeString(text))), &n) // no state is 0
			return n
		}
		if kind, _ := d["kind"].(string); kind != "" {
			next = fmt.Sprintf(`{"repo_id":%q,"text":"%d"}`, kind, -number("content"))
		}
		state := base64.StdEncoding.EncodeToString(fmt.Append(nil, number("state")+number("content")))
		c.do("POST /v1/groups/bank/settle", fmt.Sprintf(`{"settlements":[{"repo_id":%q,"sequence":%q,"lease_token":%q,"outcome":"done","state":%q,"next":[%s]}]}`,
			d["repo_id"], d["sequence"], d["lease_token"], state, next), nil)
	}
}

// This is the takeover of a stateful application in docs/operate/two-clusters.md. A planned move is the case without later transfers.
func TestTakeoverFromABackupKeepsTheSum(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		c, dir, a, b, transfers := team{fixture: f}, t.TempDir(), f.repoIn(0), f.repoIn(1), 0
		transfer := func(c team, id int) {
			c.do("POST /v1/repos/"+a+"/packets", "-10", nil, "Waystation-Kind", b, "Waystation-Packet-Id", fmt.Sprint(id))
			c.book()
		}
		another := func() { transfers++; transfer(c, transfers) }
		c.do("POST /v1/groups", `{"name":"bank","stateful":true}`, nil)
		another()
		testkit.Must(backup.Write(f.ctx, dir, f.admin.Export, func(backup.File) { another() }))
		another()
		f.shutDown()
		advance(24 * time.Hour)

		data, _, err := restoreWith(t, dir, 0)
		testkit.NoError(t, err)
		c = team{fixture: startFixture(t, useMemoryNetwork, onRealDisk, func(in *instance) { in.cfg.DataDir = data })}
		for id := range transfers {
			transfer(c, id+1)
		}
		testkit.Equal(t, "balances", []string{c.stateText("bank", a), c.stateText("bank", b)}, []string{fmt.Sprint(-10 * transfers), fmt.Sprint(10 * transfers)})
	})
}
