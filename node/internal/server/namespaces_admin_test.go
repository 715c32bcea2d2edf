package server

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// addNamespace creates a namespace, and returns a context for gRPC calls in that namespace.
func (f *fixture) addNamespace(name string) context.Context {
	f.t.Helper()
	f.postOK("/v1/namespaces", `{"name":"`+name+`"}`)
	return metadata.AppendToOutgoingContext(f.ctx, namespace.Header, name)
}

// recordNamespace writes a namespace with a group into meta alone.
func (f *fixture) recordNamespace(name string) meta.Namespace {
	f.t.Helper()
	x, err := f.calls.CreateNamespace(f.ctx, name, (&repository.NamespaceConfig{}).Append(nil))
	testkit.NoError(f.t, err)
	f.record(x.ID.Qualify("g"), 0)
	return x
}

func catalogSize(m *repository.View) string {
	namespaces, groups := -1, 0
	m.EachNamespace(func(namespace.ID, uint64) { namespaces++ })
	m.EachGroupVersion(func(repository.GroupID, namespace.ID, uint64) { groups++ })
	return fmt.Sprint(namespaces, groups)
}

func TestGroupsProducersAndWorkersBelongToANamespace(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		all := []context.Context{f.ctx, f.addNamespace("a"), f.addNamespace("b")}
		for i, ctx := range all {
			testkit.NoError(t, testkit.ErrorOf(f.rpc.CreateGroup(ctx, &waystationv1.CreateGroupRequest{Name: "review", Settings: settingsOf(t, fmt.Sprint(`"max_batch":`, i+1))})))
			opened, err := f.rpc.OpenProducer(ctx, &waystationv1.OpenProducerRequest{Producer: "p"})
			testkit.Equal(t, "epoch", []any{opened.GetEpoch(), err}, []any{uint64(1), nil})
			f.connectWorker(namespace.ID(i).Qualify("review"), fmt.Sprint("w", i), &delivery.WorkerDescription{})
		}
		for i, ctx := range all {
			list := testkit.Must(f.rpc.ListGroups(ctx, &waystationv1.ListGroupsRequest{})).GetGroups()
			testkit.Prints(t, "groups", fmt.Sprint("1 review ", i+1), len(list), list[0].GetName(), list[0].GetSettings().GetMaxBatch())
			for _, group := range []string{"", "review"} {
				page := testkit.Must(f.rpc.ListWorkers(ctx, &waystationv1.ListWorkersRequest{Group: group, Limit: 1}))
				testkit.Equal(t, "workers", []string{page.GetWorkers()[0].GetGroup(), page.GetWorkers()[0].GetId(), page.GetCursor()}, []string{"review", fmt.Sprint("w", i), ""})
			}
		}
		remove := func(ctx context.Context, name string) error {
			return testkit.ErrorOf(f.rpc.DeleteGroup(ctx, &waystationv1.DeleteGroupRequest{Name: name}))
		}
		testkit.Equal(t, "a stored name is refused", remove(f.ctx, namespace.ID(2).Qualify("review")) != nil, true)
		wantStatus(t, remove(all[1], "reviwe"), codes.NotFound, `did you mean "review"?`)
		testkit.NoError(t, remove(all[1], "review"))
		testkit.Equal(t, "suggestion from another namespace", strings.Contains(remove(all[1], "reviwe").Error(), "review"), false)
		wantLines(t, &f.log, `msg="group is deleted" group=review namespace=a`, 1)
		f.eachPartition("namespaces and groups", "2 2", catalogSize)
	})
}

func TestDeletedNamespaceLeavesNothingUnderItsName(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		old := f.addNamespace("a")
		testkit.NoError(t, testkit.ErrorOf(f.rpc.CreateGroup(old, &waystationv1.CreateGroupRequest{Name: "g"})))
		testkit.NoError(t, testkit.ErrorOf(f.rpc.OpenProducer(old, &waystationv1.OpenProducerRequest{Producer: "p"})))
		f.administer("", "DELETE /v1/namespaces/a", "")
		f.eachPartition("namespaces and groups", "0 0", catalogSize)
		advanceUntil(t, "the producer's removal", func() bool { return f.meta.View().Cluster.Producers == 0 })
		list, err := f.rpc.ListGroups(f.addNamespace("a"), &waystationv1.ListGroupsRequest{})
		testkit.Equal(t, "groups under the same name", []any{len(list.GetGroups()), err}, []any{0, nil})
	})
}

func TestPartitionsFollowTheNamespacesInMeta(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, first *fixture) {
		first.stopLoops()
		const count = 300 // more namespaces than fit into one broadcast
		var last meta.Namespace
		for i := range count {
			last = first.recordNamespace(fmt.Sprint("n", i))
		}
		before := first.engine.Status(1).Applied
		first.shutDown()
		f := first.startAgain()
		f.eachPartition("namespaces and groups", fmt.Sprint(count, count), catalogSize)
		testkit.Equal(t, "few entries", f.engine.Status(1).Applied-before < 30, true)

		testkit.NoError(t, f.calls.DropNamespace(f.ctx, last.ID))
		advance(5 * time.Second) // wait until the partitions have removed the namespace
		f.eachPartition("after a deletion", fmt.Sprint(count-1, count-1), catalogSize)
		f.relay.Partitions()[0].Command(func(b *repository.EntryBuilder) {
			b.AddSetNamespace(&repository.NamespaceConfig{ID: last.ID, Version: 1})
		}, func(_ *repository.Results, err error) { testkit.Equal(t, "a late command", err, nil) })
		advance(3 * time.Second)
		f.eachPartition("after a late command", fmt.Sprint(count-1, count-1), catalogSize)
	})
}

func TestNamespacesOverHTTP(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		for _, x := range []struct {
			path, body string
			status     int
			want       string
		}{
			{"", `{"name":"shop","retention":"2d","disk_bytes":"1MiB"}`, 200, `{"name":"shop","version":1,"retention":"48h0m0s","disk_bytes":"1048576"}`},
			{"", `{"name":"shop"}`, 400, "there is one of this name"},
			{"", `{"name":"Shop"}`, 400, "lower-case"},
			{"", `{"name":"x","retenion":"1h"}`, 400, "retenion"},
			{"", `{"name":"x","disk_bytes":"lots"}`, 400, "want a number of bytes"},
			{"/shop", `{"retention":"0s","backlog_packets":5,"keep":null}`, 200, `{"name":"shop","version":2,"backlog_packets":"5","disk_bytes":"1048576"}`},
			{"/shop", "", 200, `"effective":{"retention":"168h0m0s","dedup_window":"1h0m0s","max_packet_bytes":"8388608","backlog_packets":"5"`},
			{"/shpo", "", 404, `did you mean \"shop\"`},
			{"/shop/groups", "", 404, "no such route"},
			{"/", "", 400, "name a namespace, as in /v1/namespaces/shop"},
			{"?limit=1", "", 200, `{"namespaces":[{"name":"default","version":1}],"cursor":"default"}`},
			{"?limit=1&cursor=default", "", 200, `"disk_bytes":"1048576"}],"cursor":""}`},
			{"?limit=1001", "", 400, "limit"},
		} {
			w := f.get("/v1/namespaces" + x.path)
			if x.body != "" {
				w = f.post("/v1/namespaces"+x.path, x.body)
			}
			if w.Code != x.status || !strings.Contains(w.Body.String(), x.want) {
				t.Errorf("%s %s: %d %s", x.path, x.body, w.Code, w.Body)
			}
		}
	})
}

func TestEveryNodeKnowsANamespaceAtOnce(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		wantEverywhere := func(path, name string, status int, text ...string) {
			t.Helper()
			for _, f := range nodes {
				w := f.serve(request{route: "GET " + path, header: http.Header{namespace.Header: {name}}})
				testkit.Equal(t, w.Body.String(), w.Code, status)
				wantText(t, w.Body.String(), text...)
			}
		}
		for _, f := range nodes {
			x := f.recordNamespace("in-meta-" + f.cfg.Name)
			wantEverywhere("/v1/groups", x.Name, http.StatusOK)
		}
		testkit.NoError(t, testkit.ErrorOf(nodes[1].rpc.CreateGroup(nodes[0].addNamespace("shop"), &waystationv1.CreateGroupRequest{Name: "g"})))
		for i := range 12 {
			nodes[2].postOK(fmt.Sprintf("/v1/repos/r%d/webhook?namespace=shop", i), "x")
		}
		wantEverywhere("/v1/namespaces/shop", "shop", http.StatusOK, `"packets":"12"`, `"groups":1`)
		nodes[1].administer("", "DELETE /v1/namespaces/shop", "")
		wantEverywhere("/v1/groups", "shop", http.StatusNotFound)
	}, withOneCopy)
}
