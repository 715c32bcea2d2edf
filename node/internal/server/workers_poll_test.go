package server

import (
	"slices"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// connectWorker opens a worker's session that lasts until the test ends.
func (f *fixture) connectWorker(group, id string, self *delivery.WorkerDescription) *delivery.Connection {
	f.t.Helper()
	s, err := f.delivery.Open(f.ctx, delivery.SessionConfig{Group: group, Worker: id, Credit: 10, Description: self})
	testkit.NoError(f.t, err)
	f.t.Cleanup(s.Close)
	return s
}

func TestWorkersOfAllNodesAreListedInPages(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		self := &delivery.WorkerDescription{Name: "shown", Version: "v1", Weight: 3, Metadata: map[string]string{"a": "b"}, HeartbeatMs: 600_000}
		ids := []string{"a1", "b1", "b2"}
		for i, id := range ids {
			nodes[i].ensureGroup(id[:1])
			nodes[i].connectWorker(id[:1], id, self)
		}
		f := nodes[0]
		for group, first := range map[string]int{"": 0, "b": 1} {
			q := &waystationv1.ListWorkersRequest{Group: group, Limit: 1}
			for i := first; i < len(ids); i++ {
				page, err := f.rpc.ListWorkers(f.ctx, q)
				testkit.NoError(t, err)
				testkit.Equal(t, "workers, last page", []any{len(page.Workers), page.Cursor == ""}, []any{1, i == 2})
				w := page.Workers[0]
				testkit.Equal(t, "worker", w, &waystationv1.Worker{
					Group: ids[i][:1], Id: ids[i], Name: "shown", Version: "v1", Weight: 3, Metadata: self.Metadata, Node: nodes[i].cfg.Name, State: "healthy",
					Healthy: true, Since: w.Since, LastHeard: w.LastHeard,
				})
				q.Cursor = page.Cursor
			}
		}
	})
}

func TestSilentNodeDelaysCallsByASecondAndIsNamed(t *testing.T) {
	var link stall
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f := nodes[slices.IndexFunc(nodes, func(f *fixture) bool { return f.cfg.Name == "n1" })]
		defer link.begin()()
		begin := time.Now()
		page, err := f.rpc.ListWorkers(f.ctx, &waystationv1.ListWorkersRequest{})
		testkit.Equal(t, "unanswered, error", []any{page.GetUnanswered(), err}, []any{[]string{"n3"}, nil})
		f.describe()
		testkit.Equal(t, "time of both calls", time.Since(begin).Round(time.Second), 2*time.Second)
	}, func(in *instance) {
		if in.cfg.Name == "n3" {
			link.install(in.hooks.Network)
		}
	})
}

func TestNodeReportsWhatItsWorkerHasDone(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		f.postOK("/v1/groups", `{"name":"g","backoff_base":"60s","worker_rate":500,"worker_rate_min":500}`)
		for _, repo := range []string{"a", "b", "c", "d", "e", "f"} {
			f.postOK("/v1/repos/"+repo+"/packets", "x")
		}
		s := f.connectWorker("g", "w", &delivery.WorkerDescription{})
		advance(time.Second)
		taken := s.Take(10, nil)
		for i, outcome := range []delivery.Outcome{delivery.OutcomeDone, delivery.OutcomeDone, delivery.OutcomeRetry} {
			s.Settle([]delivery.Settlement{{Repo: taken[i].Repo, Seq: taken[i].Seq, Token: taken[i].Token, Outcome: outcome}}, func([]delivery.SettleReply) {})
		}
		advance(2 * time.Second)
		page, err := f.rpc.ListWorkers(f.ctx, &waystationv1.ListWorkersRequest{})
		testkit.NoError(t, err)
		w := page.GetWorkers()[0]
		testkit.Prints(t, "since, heard, held, done, failed, has a rate", "3s 2s 3 2 1 true",
			time.Since(w.GetSince().AsTime()), time.Since(w.GetLastHeard().AsTime()), w.GetHeld(), w.GetDone(), w.GetFailed(), w.GetRate() > 0)
	})
}
