package server

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/admin/scheduler"
)

// setSchedule creates the schedule "tick", which publishes every minute, or else changes it.
func (f *fixture) setSchedule(create bool, repo, text string) {
	f.t.Helper()
	path, body := "/v1/schedules/tick", fmt.Sprintf(`"cron":"* * * * *","packet":{"repo_id":%q,"text":%q}}`, repo, text)
	if create {
		path, body = "/v1/schedules", `"name":"tick",`+body
	}
	w := f.post(path, "{"+body)
	testkit.Equal(f.t, w.Body.String(), w.Code, http.StatusOK)
}

// ticks returns a repository's packets as "content minute", followed by "+n" for missed times.
func (f *fixture) ticks(repo string) (list []string) {
	f.t.Helper()
	var answer struct {
		Packets []struct {
			ID       string `json:"packet_id"`
			Content  []byte
			Metadata map[string]string
		}
	}
	advanceUntil(f.t, "an answer", func() bool {
		w := f.get("/v1/repos/" + repo + "/packets")
		return w.Code != http.StatusServiceUnavailable && json.Unmarshal(w.Body.Bytes(), &answer) == nil
	})
	for _, p := range answer.Packets {
		at, err := time.Parse(time.RFC3339, p.Metadata["schedule-time"])
		testkit.NoError(f.t, err)
		testkit.Equal(f.t, "id", p.ID, p.Metadata["schedule"]+"@"+p.Metadata["schedule-time"])
		list = append(list, strings.TrimSuffix(fmt.Sprintf("%s %d+%s", p.Content, at.Minute(), p.Metadata["schedule-missed"]), "+"))
	}
	return list
}

// advanceTo lets time pass until a time after the start of the bubble's clock.
func advanceTo(d time.Duration) {
	advance(time.Until(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC).Add(d)))
}

// withoutDedup makes packet ids expire at once, so that they cannot hide a time that is published twice.
func withoutDedup(in *instance) { in.cfg.Seed.DedupWindow = time.Second }

func TestScheduleGoesOnWhenItsLeaderStops(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f := nodes[1]
		repo := f.repoIn(0)
		f.setSchedule(true, repo, "a")
		advanceTo(time.Minute + 5*time.Second)
		body := f.get("/v1/schedules/tick").Body.String()
		testkit.Equal(t, body, strings.Contains(body, `"last_at":"2000-01-01T00:01:00Z","next_at":"2000-01-01T00:02:00Z"`), true)
		nodes[0].wantMetrics("waystation_scheduler_packets_total 1")
		nodes[0].shutDown()
		advanceTo(2*time.Minute + 5*time.Second)
		testkit.Equal(t, "packets", f.ticks(repo), []string{"a 1", "a 2"})
	}, withoutDedup)
}

func TestScheduleMovesToAnotherPartition(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		first, second := f.repoIn(0), f.repoIn(1)
		f.setSchedule(true, first, "a")
		advanceTo(time.Minute + 30*time.Second)
		f.setSchedule(false, second, "b")
		advanceTo(2*time.Minute + 30*time.Second)
		f.setSchedule(false, first, "c")
		advanceTo(3*time.Minute + 30*time.Second)
		testkit.Equal(t, "packets", [][]string{f.ticks(first), f.ticks(second)}, [][]string{{"a 1", "c 3"}, {"b 2"}})
		testkit.NoError(t, testkit.ErrorOf(f.rpc.DeleteSchedule(f.ctx, &waystationv1.DeleteScheduleRequest{Name: "tick"})))
		advance(time.Minute)
		testkit.Equal(t, "after the deletion", f.ticks(first), []string{"a 1", "c 3"})
		f.eachPartition("last times", "[] <nil>", func(m *repository.View) string { return fmt.Sprint(m.ScheduleIDs()) })
	}, withoutDedup)
}

func TestSchedulePublishesInItsNamespaceUntilThatIsDeleted(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		stored := func() uint64 {
			resp, err := f.rpc.GetNamespace(f.ctx, &waystationv1.GetNamespaceRequest{Name: "team"})
			testkit.NoError(t, err)
			return resp.GetPackets()
		}
		testkit.NoError(t, testkit.ErrorOf(f.rpc.CreateSchedule(f.addNamespace("team"), &waystationv1.CreateScheduleRequest{
			Name: "tick", Definition: &waystationv1.ScheduleDefinition{Cron: "* * * * *", Packet: &waystationv1.CodePacket{RepoId: "r"}},
		})))
		advanceTo(time.Minute + time.Second)
		testkit.Equal(t, "packets in the namespace and in default", []int{int(stored()), len(f.ticks("r"))}, []int{1, 0})
		testkit.NoError(t, testkit.ErrorOf(f.rpc.DeleteNamespace(f.ctx, &waystationv1.DeleteNamespaceRequest{Name: "team"})))
		f.addNamespace("team")
		advanceTo(2*time.Minute + time.Second)
		testkit.Equal(t, "packets and schedules", []int{int(stored()), len(f.meta.View().Schedules.List)}, []int{0, 0})
		f.eachPartition("last times", "[] <nil>", func(m *repository.View) string { return fmt.Sprint(m.ScheduleIDs()) })
	})
}

func TestScheduleWaitsForDiskSpace(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		f.setSchedule(true, "r", "a")
		f.free.Store(testReserve - 1)
		advanceTo(3*time.Minute + 10*time.Second)
		testkit.Equal(t, "while the disk is full", f.ticks("r"), nil)
		testkit.Equal(t, "overdue", strings.Contains(f.get("/v1/schedules").Body.String(), `"next_at":"2000-01-01T00:03:00Z"`), true)
		f.free.Store(1 << 40)
		advanceTo(4*time.Minute + time.Second)
		testkit.Equal(t, "afterwards", f.ticks("r"), []string{"a 3+2", "a 4"})
		f.wantMetrics("waystation_scheduler_missed_times_total 2")
		wantLines(t, &f.log, "a schedule cannot publish", 1)
	})
}

// A second runner stands for a leader whose view of meta is stuck.
func TestOutdatedLeaderPublishesNoOldDefinition(t *testing.T) {
	for _, deleted := range []bool{false, true} {
		withTimedFixture(t, func(t *testing.T, f *fixture) {
			f.setSchedule(true, "r", "old")
			f.stopLoops()
			old := f.meta.View()
			runner, err := scheduler.NewRunner(scheduler.RunnerConfig{
				Layout: f.relay.Layout, Partition: func(id repository.PartitionID) scheduler.Partition { return f.relay.Partition(id) },
				View: func() *meta.View { return old }, NowMs: f.clock.NowMs, Logger: noLog(),
			}, prometheus.NewRegistry())
			testkit.NoError(t, err)
			ctx, cancel := context.WithCancel(f.ctx)
			defer cancel()
			f.tasks.Go(func() { runner.Run(ctx) })
			advanceTo(time.Minute + time.Second)
			if deleted {
				testkit.NoError(t, testkit.ErrorOf(f.rpc.DeleteSchedule(f.ctx, &waystationv1.DeleteScheduleRequest{Name: "tick"})))
			} else {
				f.setSchedule(false, "r", "new")
			}
			advanceTo(2*time.Minute + time.Second)
			testkit.Equal(t, "packets", f.ticks("r"), []string{"old 1"})
		})
	}
}

func TestSchedulesAreListedInPages(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		s := f.rpc
		var want, got []string
		for i := range 20 {
			want = append(want, fmt.Sprintf("s%02d", i))
			testkit.NoError(t, testkit.ErrorOf(s.CreateSchedule(f.ctx, &waystationv1.CreateScheduleRequest{Name: want[i], Definition: &waystationv1.ScheduleDefinition{
				Cron: "* * * * *", Packet: &waystationv1.CodePacket{RepoId: "r", Content: make([]byte, scheduler.MaxContent)},
			}})))
		}
		advanceTo(time.Minute + time.Second)
		pages := 0
		for cursor := ""; pages == 0 || cursor != ""; pages++ {
			resp, err := s.ListSchedules(f.ctx, &waystationv1.ListSchedulesRequest{Cursor: cursor})
			testkit.NoError(t, err)
			for _, x := range resp.GetSchedules() {
				got = append(got, x.GetName())
				testkit.Equal(t, "has published", x.GetLastAt() != nil, true)
			}
			cursor = resp.GetCursor()
		}
		testkit.Equal(t, "pages, names", []any{pages, slices.Equal(got, want)}, []any{2, true})
	})
}

func TestBadSchedulesAreRefused(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		f.setSchedule(true, "r", "a")
		const valid = `"name":"n","cron":"@daily","packet":{"repo_id":"r"`
		for body, field := range map[string]string{
			``: "name", `"name":"a b"`: "name", `"name":"tick","cron":"@daily","packet":{"repo_id":"r"}`: "name", `"name":"n"`: "cron",
			`"name":"n","cron":"0 0 31 4 *"`: "cron", `"name":"n","cron":"@daily"`: "repo_id", `"name":"n","crons":""`: "crons",
			valid + `},"time_zone":"Berlin"`: "time_zone", valid + `,"packet_id":"x"}`: "packet_id", valid + `,"deliver_after":"1s"}`: "deliver_after",
			valid + `,"metadata":{"schedule":"x"}}`: "metadata", valid + `,"content_crc32c":1}`: "content_crc32c",
			valid + `,"kind":"` + strings.Repeat("k", 65) + `"}`: "kind", valid + `,"text":"` + strings.Repeat("x", scheduler.MaxContent+1) + `"}`: "content",
		} {
			w := f.post("/v1/schedules", "{"+body+"}")
			testkit.Equal(t, w.Body.String(), []any{w.Code, strings.Contains(w.Body.String(), `"field":"`+field+`"`)}, []any{http.StatusBadRequest, true})
		}
		w := f.get("/v1/schedules/tikc")
		testkit.Equal(t, w.Body.String(), []any{w.Code, strings.Contains(w.Body.String(), `did you mean \"tick\"`)}, []any{http.StatusNotFound, true})
	})
}

func TestScheduledPacketsAreCountedLikeOthers(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		w := f.post("/v1/schedules", `{"name":"tick","cron":"* * * * *","packet":{"repo_id":"r","kind":"report","text":"x"}}`)
		testkit.Equal(t, w.Body.String(), w.Code, http.StatusOK)
		advanceTo(time.Minute + 5*time.Second)
		f.wantMetrics(`waystation_actors_packets_total{kind="report"} 1`)
		testkit.Equal(t, "last minute", f.relay.Partitions()[f.relay.PartitionOf([]byte("r"))].RecentPackets(), map[string]uint64{"r": 1})
	})
}
