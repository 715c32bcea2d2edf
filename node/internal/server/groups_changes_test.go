package server

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func servedGroups(m *repository.View) (text string) {
	for _, c := range m.Groups() {
		text += fmt.Sprintf("%s/%d/%d ", c.Name, c.Version, c.MaxAttempts)
	}
	return strings.TrimSpace(text)
}

// The test changes groups only in meta, as if a node had failed before notifying the partitions. The partitions must still apply the changes.
func TestPartitionsFollowTheGroupsInMeta(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		served := func(want string) {
			t.Helper()
			advance(50 * time.Millisecond)
			f.eachPartition("groups", want, servedGroups)
		}
		first := f.record("a", 0)
		served("a/1/10")
		f.record("a", 1)
		served("a/2/11")
		testkit.NoError(t, f.calls.DropGroup(f.ctx, first.ID))
		served("")
		f.postRefused("/v1/groups/a/pull", `{"existing_group":true}`, http.StatusNotFound, "no such group")
		f.record("a", 0)
		served("a/1/10")

		testkit.NoError(t, testkit.ErrorOf(f.calls.SetGroup(f.ctx, "unreadable", 0, []byte{0xff})))
		f.record("z", 0)
		served("a/1/10 z/1/10")
		wantText(t, f.log.String(), `msg="partitions are not set up yet" error="group unreadable: `)
		for _, w := range []*httptest.ResponseRecorder{f.get("/v1/groups"), f.post("/v1/groups/unreadable", `{"max_batch":2}`), f.post("/v1/groups/unreadable/pull", "")} {
			testkit.Equal(t, w.Body.String(), w.Code >= http.StatusInternalServerError, true)
		}
	})
}

func TestConcurrentGroupChangesAreAllKept(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		f.postOK("/v1/groups", `{"name":"g"}`)
		var all sync.WaitGroup
		for _, change := range []string{`{"max_attempts":7}`, `{"max_batch":8}`, `{"lease":"9s"}`, `{"rate_limit":10}`} {
			all.Go(func() {
				testkit.Equal(t, change, f.post("/v1/groups/g", change).Code, http.StatusOK)
			})
		}
		all.Wait()
		wantText(t, f.get("/v1/groups/g").Body.String(), `"version":5`, `"max_attempts":7`, `"max_batch":8`, `"lease":"9s"`, `"rate_limit":10`)
	})
}

func TestConcurrentDeletionsOfGroupsGetSeparateEntries(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		f.postOK("/v1/groups", `{"name":"a"}`)
		f.postOK("/v1/groups", `{"name":"b"}`)
		f.stopLoops()
		p, release := f.relay.Partitions()[0], make(chan struct{})
		before := f.engine.Status(p.Group()).Applied
		p.Command(func(e *repository.EntryBuilder) { <-release; e.AddExpire(1) }, func(*repository.Results, error) {})
		var all sync.WaitGroup
		for _, name := range []string{"b", "a"} { // the partition is busy, so both deletions queue up
			advance(100 * time.Millisecond)
			all.Go(func() {
				testkit.Equal(t, "deletion", f.serve(request{route: "DELETE /v1/groups/" + name}).Code, http.StatusOK)
			})
		}
		advance(100 * time.Millisecond)
		close(release)
		all.Wait()
		synctest.Wait()
		f.eachPartition("groups", "", servedGroups)
		testkit.Equal(t, "an entry for each, and the first command's", f.engine.Status(p.Group()).Applied-before >= 3, true)
	})
}

func TestTooManyGroupsAreRefused(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		f.stopLoops()
		for i, err := 0, error(nil); err == nil; i++ {
			c := repository.DefaultGroupConfig(fmt.Sprint("g", i))
			_, err = f.calls.SetGroup(f.ctx, c.Name, 0, c.Append(nil))
		}
		f.postRefused("/v1/groups", `{"name":"more"}`, http.StatusTooManyRequests, `"field":"group"`)
	})
}

func TestFailingVariantIsStopped(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		testkit.NoError(t, testkit.ErrorOf(f.rpc.CreateGroup(f.ctx, &waystationv1.CreateGroupRequest{
			Name: "g", Settings: settingsOf(t, `"variant":"canary","variant_share":10000,"variant_max_failures":1`),
		})))
		s, err := f.delivery.Open(f.ctx, delivery.SessionConfig{Group: "g", Worker: "w", Variant: "canary", Credit: 1000})
		testkit.NoError(t, err)
		defer s.Close()
		for i := range 100 {
			f.postOK(fmt.Sprint("/v1/repos/r", i, "/packets"), "x")
		}
		advanceUntil(t, "the variant's stop", func() bool {
			for _, d := range s.Take(100, nil) {
				s.Settle([]delivery.Settlement{{Repo: d.Repo, Seq: d.Seq, Token: d.Token, Outcome: delivery.OutcomeRetry}}, func([]delivery.SettleReply) {})
			}
			return strings.Contains(f.get("/v1/groups/g").Body.String(), `"variant_stopped":"`)
		})
		advance(time.Second) // the findings change only after the partitions have applied meta's record
		wantText(t, f.get("/v1/findings").Body.String(), `"kind":"variant_stopped"`)
	})
}

func TestStalledNamespaceDoesNotHoldUpTheGroups(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		testkit.NoError(t, testkit.ErrorOf(f.calls.CreateNamespace(f.ctx, "unreadable", []byte{0xff})))
		f.record("a", 0)
		advance(45 * time.Second)
		wantText(t, f.log.String(), `error="set up namespaces: `)
		f.eachPartition("groups", "a/1/10", servedGroups)
	})
}
