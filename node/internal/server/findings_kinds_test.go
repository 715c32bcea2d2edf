package server

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/event"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestEachProblemHasItsFinding(t *testing.T) {
	for _, x := range []struct {
		finding, reason string
		cause           func(c team)
		// endsAfter is the time after which the finding disappears without any action. 0 means that the finding stays.
		endsAfter time.Duration
	}{
		{"packets_lost self", "lost 3 acknowledged packets", func(c team) {
			dir := filepath.Join(c.cfg.DataDir, lostDir)
			testkit.NoError(c.t, os.Mkdir(dir, 0o700))
			testkit.NoError(c.t, os.WriteFile(filepath.Join(dir, "p0.packets-3.jsonl"), nil, 0o600))
		}, 0},
		{"namespace_full small", "In the last minute, new packets were refused: waiting packets", func(c team) {
			c.do("POST /v1/namespaces", `{"name":"small","disk_bytes":"64KiB"}`, nil)
			team{fixture: c.fixture, ns: "small"}.do("POST /v1/groups", `{"name":"g","time_to_live":"0s"}`, nil)
			q := request{route: "POST /v1/repos/r/packets", body: strings.Repeat("x", 15<<10), header: http.Header{"Waystation-Namespace": {"small"}, "Waystation-Deliver-After": {"1h"}}}
			advanceUntil(c.t, "a refusal", func() bool { return c.serve(q).Code == http.StatusTooManyRequests })
			c.do("POST /v1/namespaces/small", `{"disk_bytes":"1GiB"}`, nil) // otherwise limit_near would follow
		}, time.Minute},
		{"replica_damaged self", "Within the last hour: bad block", func(c team) {
			c.logger.Warn("test", event.ReplicaStopped.Because("bad block"))
		}, time.Hour},
		{"refusals self", "http_memory", func(c team) { c.relay.CountOverload(refuse.ReasonHTTPMemory, "full", 3) }, time.Minute},
		{"disk_slow self", "A write took 2 s", func(c team) {
			for range 3 {
				c.logger.Warn("test", event.DiskSlow.Because("a write took 2 s"))
			}
		}, 10 * time.Minute},
		{"backup_old", "30 hours ago", func(c team) {
			testkit.Must(c.rpc.RecordBackup(c.ctx, &waystationv1.RecordBackupRequest{StartedAt: timestamppb.New(time.Now().Add(-30 * time.Hour))}))
		}, 0},
		{"breakers_open default g", "1 worker takes no packets", func(c team) {
			c.ensureGroup("g")
			stream := testkit.Must(c.rpc.Work(c.ctx))
			testkit.NoError(c.t, stream.Send(&waystationv1.WorkRequest{Open: &waystationv1.WorkOpen{Group: "g", Worker: "w", Credit: 1}}))
			testkit.NoError(c.t, stream.Send(&waystationv1.WorkRequest{Drain: true, BreakerOpenMs: 30_000}))
		}, 5 * time.Minute},
	} {
		t.Run(strings.Fields(x.finding)[0], func(t *testing.T) {
			withTimedFixture(t, func(t *testing.T, f *fixture) {
				c := team{fixture: f}
				x.cause(c)
				wantParts(t, c.awaitFindings(x.finding).Findings[0].Reason, x.reason)
				if x.endsAfter != 0 {
					advance(x.endsAfter)
					c.awaitFindings()
				}
			})
		})
	}
}

func TestASecondAttemptThatIsInWorkIsNotFailing(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		c := team{fixture: f}
		c.do("POST /v1/groups", `{"name":"g","lease":"1h"}`, nil)
		c.send("r", 1)
		c.attempt("g", `"outcome":"retry"`)
		c.attempt("g", "")
		advance(30 * time.Second)
		c.awaitFindings()
	})
}

func TestPlannedPacketsDoNotHideThatAGroupNeverHadAWorker(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		c := team{fixture: f}
		for i := range 60 {
			c.send(fmt.Sprint("planned", i), 1, "Waystation-Deliver-After", "1h")
		}
		c.do("POST /v1/groups", `{"name":"g"}`, nil)
		advance(time.Minute)
		c.awaitFindings()
		c.send("due", 1)
		advance(time.Minute)
		c.awaitFindings("no_worker default g due")
	})
}

func TestTheOldestPacketIsFoundBehindHigherPriorities(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		c := team{fixture: f}
		c.send("first", 1)
		c.attempt("g", `"outcome":"done"`)
		c.send("old", 1, "Waystation-Priority", "low")
		advance(time.Minute)
		for i := range 60 {
			c.send(fmt.Sprint("urgent", i), 1, "Waystation-Priority", "high")
		}
		advance(15 * time.Second)
		if p := c.figures("").last(); p.Oldest < 60 {
			t.Errorf("the oldest packet is %v s old", p.Oldest)
		}
		c.awaitFindings("no_worker default g old")
	})
}
