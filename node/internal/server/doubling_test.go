package server

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
)

const doublePath = "/v1/partitions/double"

type shownDoubling struct {
	State              string
	Partitions, Target int
	AutoMax            int `json:"auto_max"`
	Splitting          int
	WaitingFor         string `json:"waiting_for"`
	Nodes              []struct{ Node, State, Problem string }
}

func (f *fixture) doubling() shownDoubling {
	var cluster struct{ Doubling shownDoubling }
	team{fixture: f}.do("GET /v1/cluster", "", &cluster)
	return cluster.Doubling
}

// wantDoubling requests a doubling, and checks the response's partitions, target and started.
func (f *fixture) wantDoubling(body, want string) {
	f.t.Helper()
	r := f.postOK(doublePath, body)
	testkit.Equal(f.t, body, fmt.Sprint(r["partitions"], r["target"], r["started"]), want)
}

func TestOperatorDoublesStopsAndCompletes(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f, scarce := nodes[0], nodes[1]
		c := team{fixture: f}
		setFree := func(bytes int64) { scarce.free.Store(bytes); advance(2 * time.Second) }
		const little, plenty = 100 * testReserve, 1 << 40

		setFree(little)
		f.postRefused(doublePath, `{}`, http.StatusBadRequest, "node "+scarce.cfg.Name+" needs 2 MiB and has 0 MiB: enlarge the disk")
		setFree(plenty)
		f.postRefused(doublePath, `{"target":12}`, http.StatusBadRequest, "leads to 6, not 12")
		f.wantDoubling(`{"dry_run":true}`, "3 6 true")
		testkit.Equal(t, "state after refusals and a dry run", f.doubling().State, "")

		// The disk fills up after the check, so the second split cannot go on.
		f.postOK("/v1/partitions/auto", `{"max":6}`)
		f.wantDoubling(`{}`, "3 6 true")
		for deadline := time.Now().Add(time.Minute); f.meta.View().Cluster.Splits == 0 && time.Now().Before(deadline); {
			advance(time.Millisecond)
		}
		setFree(little)
		d := f.doubling()
		testkit.Equal(t, "progress", []any{d.State, d.Partitions, d.Target, d.AutoMax, d.Splitting, len(d.Nodes)}, []any{"running", 4, 6, 6, 2, 3})
		wantParts(t, d.WaitingFor, "problem on "+scarce.cfg.Name)
		wantParts(t, c.awaitFindings("split_blocked " + scarce.cfg.Name).Findings[0].Reason, "partition 2", "free disk space")
		nodes[2].wantDoubling(`{}`, "4 6 false")

		r := f.postOK("/v1/partitions/stop", `{}`)
		testkit.Equal(t, "stopped, auto_turned_off", []any{r["stopped"], r["auto_turned_off"]}, []any{true, true})
		setFree(plenty)
		advance(20 * time.Second)
		testkit.Equal(t, "after the stop", f.doubling(), shownDoubling{State: "stopped", Partitions: 4, Target: 6})

		f.wantDoubling(`{}`, "4 6 true")
		advanceUntil(t, "the end of the doubling", func() bool { return f.doubling().State == "" })
		f.wantDoubling(`{"target":6}`, "6 6 false")
		testkit.Equal(t, "partitions", len(f.describe().GetPartitions()), 6)
	})
}

func TestDoublingIsRefusedForSettingsAndNodes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		f := startTimedCluster(t, 1, func(in *instance) {
			in.cfg.Seed.RetentionBytes, in.cfg.Limits.ContentBytes = 72*config.MiB, 8*config.MiB
		})[0]
		f.wantDoubling(`{"dry_run":true}`, "3 6 true")
		f.postRefused("/v1/partitions/auto", `{"max":12}`, http.StatusBadRequest, "each of 12 partitions would retain 6MiB")
		f.postRefused("/v1/partitions/auto", `{"max":1025}`, http.StatusBadRequest, "at most 1024")
		wantParts(t, fmt.Sprint(f.postOK("/v1/partitions/auto", `{"max":5}`)), "no further doubling")
		f.join("silent", meta.Supported())
		f.postRefused(doublePath, `{}`, http.StatusServiceUnavailable, "start or remove node silent")
	})
}
