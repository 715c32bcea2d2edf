package server

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

// slow returns one row per slow packet, with its stage times in whole seconds. The nodes that did not answer are listed last.
func (f *fixture) slow(query string) (rows []string) {
	f.t.Helper()
	var answer struct {
		Packets    []map[string]any
		Unanswered []string
	}
	w := f.get("/v1/slow" + query)
	testkit.Equal(f.t, w.Body.String(), w.Code, http.StatusOK)
	testkit.NoError(f.t, json.Unmarshal(w.Body.Bytes(), &answer))
	for _, p := range answer.Packets {
		row := fmt.Sprint(p["group"], " ", p["repo_id"], "#", p["sequence"], " ", p["outcome"], " ", p["attempt"])
		for _, stage := range []string{"commit", "wait", "process", "settle", "total"} {
			if ms, known := p[stage+"_ms"].(float64); known {
				row += fmt.Sprintf(" %s=%.0f", stage, ms/1000)
			}
		}
		rows = append(rows, row)
	}
	return append(rows, answer.Unanswered...)
}

// attempt pulls packets of a group and settles them in order. Each duration is the simulated processing time of one packet.
func (f *fixture) attempt(group, outcome string, work ...time.Duration) {
	f.t.Helper()
	list, _ := f.postOK("/v1/groups/"+group+"/pull", fmt.Sprintf(`{"wait_ms":20000,"max":%d,"lease_ms":20000}`, len(work)))["deliveries"].([]any)
	testkit.Equal(f.t, "deliveries", len(list), len(work))
	for i, x := range list {
		d, _ := x.(map[string]any)
		if advance(work[i]); outcome != "" {
			f.postOK("/v1/groups/"+group+"/settle", fmt.Sprintf(`{"settlements":[{"repo_id":%q,"sequence":%q,"lease_token":%q,"outcome":%q}]}`, d["repo_id"], d["sequence"], d["lease_token"], outcome))
		}
	}
}

func TestSlowPacketsShowWhichStageTookHowLong(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		f.administer("", "POST /v1/groups", `{"name":"g"}`)
		f.postOK("/v1/repos/quick/packets", "x")
		f.attempt("g", "done", 0)
		testkit.Equal(t, "a quick packet", f.slow(""), nil)

		f.postOK("/v1/repos/r/packets", "x")
		advance(2 * time.Second)
		f.attempt("g", "retry", 3*time.Second)
		testkit.Equal(t, "a failure", f.slow(""), []string{"g r#1 retry 1 commit=0 wait=2 process=3 settle=0 total=5"})
		advance(5 * time.Second)
		f.attempt("g", "", 30*time.Second)
		testkit.Equal(t, "an expiry", f.slow(""), []string{"g r#1 expired 2 commit=0 wait=10 process=20 settle=0 total=30"})
		f.attempt("g", "dead", time.Second)

		f.postOK("/v1/repos/two/packets", "x")
		f.postOK("/v1/repos/two/packets", "x")
		f.attempt("g", "done", time.Second, 4*time.Second)
		want := []string{"g r#1 dead 3 commit=0 wait=40 process=1 settle=0 total=41", "g two#2 done 1 commit=0 wait=1 process=4 settle=0 total=5"}
		testkit.Equal(t, "a packet waits for the earlier one of its lease", f.slow("?group=g"), want)
		testkit.Equal(t, "with a limit", f.slow("?limit=1"), want[:1])
		f.administer("", "POST /v1/groups", `{"name":"other"}`)
		testkit.Equal(t, "another group", f.slow("?group=other"), nil)
		for query, status := range map[string]int{"group=typo": http.StatusNotFound, "limit=201": http.StatusBadRequest, "group=g&all=true": http.StatusBadRequest} {
			testkit.Equal(t, query, f.get("/v1/slow?"+query).Code, status)
		}
	})
}

func TestSlowPacketsAreMergedFromAllNodes(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f, want := nodes[0], []string(nil)
		f.administer("", "POST /v1/groups", `{"name":"g"}`)
		for p := range 3 {
			repo := f.repoIn(repository.PartitionID(p))
			f.postOK("/v1/repos/"+repo+"/packets", "x")
			f.attempt("g", "done", time.Duration(9-p)*time.Second)
			want = append(want, fmt.Sprintf("g %s#1 done 1 commit=0 wait=0 process=%d settle=0 total=%[2]d", repo, 9-p))
		}
		for _, n := range nodes {
			testkit.Equal(t, "at "+n.cfg.Name, n.slow(""), want)
		}
		for _, p := range slices.Backward(f.led()) { // the partitions are not always spread evenly
			want = slices.Delete(want, int(p.ID()), int(p.ID())+1)
		}
		f.shutDown()
		testkit.Equal(t, "without a node", nodes[1].slow(""), append(want, f.cfg.Name))
	}, withOneCopy)
}
