package server_test

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// tenant makes calls to one node in one namespace.
type tenant struct {
	*node
	name string
}

func (x tenant) ctx() context.Context {
	return metadata.AppendToOutgoingContext(x.t.Context(), namespace.MetadataKey, x.name)
}

// inside makes an HTTP request in the namespace, and retries it while a partition has no leader.
func (x tenant) inside(method, path, body string, out any) (code int) {
	x.t.Helper()
	return x.resend(method, path, body, out, namespace.Header, x.name)
}

// callIn makes a gRPC call that must succeed, and retries it while a partition has no leader.
func callIn[A any](x tenant, do func(context.Context) (A, error)) (answer A) {
	x.t.Helper()
	var err error
	await(x.t, "an answer in "+x.name, func() bool {
		answer, err = do(x.ctx())
		return status.Code(err) != codes.Unavailable && status.Code(err) != codes.Unknown
	})
	if err != nil {
		x.t.Fatalf("in %s: %v", x.name, err)
	}
	return answer
}

// addNamespace creates a namespace, and waits until the nodes know it.
func addNamespace(name string, nodes ...*node) {
	nodes[0].t.Helper()
	await(nodes[0].t, "the namespace "+name, func() bool {
		_, _ = nodes[0].rpc.CreateNamespace(nodes[0].t.Context(), &waystationv1.CreateNamespaceRequest{Name: name}) // a repetition may be refused
		return !slices.ContainsFunc(nodes, func(n *node) bool {
			return n.http("GET", "/v1/groups", "", nil, namespace.Header, name) != http.StatusOK
		})
	})
}

const tenantRepos = 12

// publishMany sends a packet to each repository. It uses the same ids and positions in every namespace.
func (x tenant) publishMany() {
	x.t.Helper()
	opened := callIn(x, func(ctx context.Context) (*waystationv1.OpenProducerResponse, error) {
		return x.rpc.OpenProducer(ctx, &waystationv1.OpenProducerRequest{Producer: "p"})
	})
	for i := range tenantRepos {
		repo := fmt.Sprint("r", i)
		r := callIn(x, func(ctx context.Context) (*waystationv1.PublishResponse, error) {
			return x.rpc.Publish(ctx, &waystationv1.PublishRequest{Packet: &waystationv1.CodePacket{
				RepoId: repo, PacketId: "id", Content: []byte(x.name), Position: &waystationv1.Position{Producer: "p", Epoch: opened.GetEpoch(), Sequence: 1},
			}})
		}).GetReceipt()
		if r.GetRepoId() != repo || r.GetSequence() != 1 || r.GetContentDiffers() {
			x.t.Errorf("receipt in %s: %v", x.name, r)
		}
	}
}

// workAllRepos processes the packets with the Go client. It rejects those of r0 and r1, and returns the
// namespace's name as the result of the others.
func (x tenant) workAllRepos() {
	ctx, cancel := context.WithTimeout(x.t.Context(), time.Minute)
	defer cancel()
	c, err := client.Dial(ctx, x.Addresses.GRPC, client.WithNamespace(x.name))
	if err != nil {
		x.t.Error(err)
		return
	}
	defer c.Close()
	var work sync.WaitGroup
	defer work.Wait()
	defer cancel()
	work.Go(func() {
		_ = c.Work(ctx, "g", func(_ context.Context, d *client.Delivery) error {
			if string(d.Content) != x.name {
				x.t.Errorf("%s got a packet of %s", x.name, d.Content)
			}
			if d.RepoID == "r0" || d.RepoID == "r1" {
				return client.Dead(fmt.Errorf("rejected in %s", x.name))
			}
			d.SetResult([]byte(x.name))
			return nil
		}, client.WithWorkerName("w"), client.WithRepos("*")) // the results below show whether it has worked
	})
	for i := 0; i < tenantRepos && ctx.Err() == nil; {
		r, _ := x.rpc.GetResult(x.ctx(), &waystationv1.GetResultRequest{RepoId: fmt.Sprint("r", i), Group: "g", PacketId: "id", WaitMs: 1000})
		if got := r.GetResult(); string(got.GetResult()) == x.name || got.GetLastError() == "rejected in "+x.name {
			i++
		}
	}
	if ctx.Err() != nil {
		x.t.Errorf("%s has not got its own results", x.name)
	}
}

// checkQueries checks that answers have only the namespace's own data, under plain names.
func (x tenant) checkQueries() {
	x.t.Helper()
	seed := callIn(x, func(ctx context.Context) (*waystationv1.DescribeClusterResponse, error) {
		return x.rpc.DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
	}).GetHashSeed()
	for i := range tenantRepos {
		repo := fmt.Sprint("r", i)
		r := callIn(x, func(ctx context.Context) (*waystationv1.GetRepositoryResponse, error) {
			return x.rpc.GetRepository(ctx, &waystationv1.GetRepositoryRequest{RepoId: repo})
		})
		if len(r.GetGroups()) != 1 || r.GetGroups()[0].GetGroup() != "g" || int(r.GetPartition()) != partition.ForHash(partition.HashString(seed, repo), 4) {
			x.t.Fatalf("%s in %s: %v", repo, x.name, r)
		}
		remedy := "dead list --group g --repo " + repo + namespace.Flag(x.name)
		if got := r.GetGroups()[0].GetStatus().GetRemedy(); i < 2 && got != remedy {
			x.t.Errorf("remedy %q, want %q", got, remedy)
		}
		found := callIn(x, func(ctx context.Context) (*waystationv1.LookupPacketResponse, error) {
			return x.rpc.LookupPacket(ctx, &waystationv1.LookupPacketRequest{RepoId: repo, PacketId: "id"})
		})
		if len(found.GetGroups()) != 1 || found.GetGroups()[0].GetGroup() != "g" {
			x.t.Errorf("packet of %s in %s: %v", repo, x.name, found)
		}
	}
	var dead []string
	for cursor, more := "", true; more; more = cursor != "" {
		page := callIn(x, func(ctx context.Context) (*waystationv1.ListDeadLettersResponse, error) {
			return x.rpc.ListDeadLetters(ctx, &waystationv1.ListDeadLettersRequest{Group: "g", Limit: 1, Cursor: cursor, Packets: true})
		})
		for _, d := range page.GetDead() {
			dead = append(dead, d.GetRepoId()+" "+string(d.GetPacket().GetContent()))
		}
		cursor = page.GetCursor()
	}
	if slices.Sort(dead); !slices.Equal(dead, []string{"r0 " + x.name, "r1 " + x.name}) {
		x.t.Errorf("dead letters in %s: %q", x.name, dead)
	}
}

// redriveAndPull redrives the two dead letters, and pulls, renews and settles them over HTTP.
func (x tenant) redriveAndPull() {
	x.t.Helper()
	if code := x.inside("POST", "/v1/groups/g/dead/redrive", `{"reason":"rejected"}`, nil); code != http.StatusOK {
		x.t.Fatalf("redrive in %s: status %d", x.name, code)
	}
	settled := map[string]bool{}
	await(x.t, "the redriven packets of "+x.name, func() bool {
		var pulled struct{ Deliveries []delivery }
		x.inside("POST", "/v1/groups/g/pull", `{"worker":"w","wait_ms":1000}`, &pulled)
		for _, d := range pulled.Deliveries {
			var renewed, out struct{ Results []map[string]any }
			lease := fmt.Sprintf(`"repo_id":%q,"lease_token":%q`, d.RepoID, d.LeaseToken)
			x.inside("POST", "/v1/groups/g/renew", `{"leases":[{`+lease+`}]}`, &renewed)
			x.inside("POST", "/v1/groups/g/settle", fmt.Sprintf(`{"settlements":[{%s,"sequence":%q,"outcome":"done"}]}`, lease, d.Sequence), &out)
			if string(d.Content) != x.name || renewed.Results[0]["repo_id"] != d.RepoID || out.Results[0]["repo_id"] != d.RepoID {
				x.t.Errorf("in %s: %+v, renewed %v, settled %v", x.name, d, renewed, out)
			}
			if out.Results[0]["error"] == nil {
				settled[d.RepoID] = true
			}
		}
		return len(settled) == 2
	})
}

func TestNamespacesWithTheSameNamesStayApart(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	names := []string{"default", "shop", "blog"}
	addNamespace("shop", nodes[:]...)
	addNamespace("blog", nodes[:]...)
	for _, n := range nodes[1:] { // each partition is forwarded to by at least one of two nodes
		for _, name := range names {
			tenant{n, name}.publishMany()
		}
	}
	var work sync.WaitGroup
	for i, name := range names {
		work.Go(tenant{nodes[i], name}.workAllRepos)
	}
	work.Wait()
	for i, name := range names {
		tenant{nodes[1], name}.checkQueries()
		tenant{nodes[2], name}.checkQueries()
		tenant{nodes[2-i], name}.redriveAndPull()
		if got := nodes[0].metric(fmt.Sprintf(`waystation_queue_depth{group="g",namespace=%q,priority="low"}`, name)); got != "0" {
			t.Errorf("depth in %s: %q", name, got)
		}
	}
}

func TestNamingANamespaceOverHTTP(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t))
	addNamespace("shop", n)
	shop := tenant{n, "shop"}
	n.publish("r", "x", namespace.Header, "shop")
	shop.inside("POST", "/v1/groups", `{"name":"g"}`, nil)
	type refusal struct {
		name, method, path string
		code               int
		text               string
	}
	cases := []refusal{
		{"", "GET", "/v1/repos/r", 404, "nothing was ever accepted"},
		{"shop", "GET", "/v1/repos/r", 200, ""},
		{"shpo", "GET", "/v1/repos/r", 404, `did you mean "shop"`},
		{"nowhere", "POST", "/v1/repos/r/packets", 404, "`namespace create nowhere`"},
		{"Shop", "GET", "/v1/repos/r", 400, "is not valid"},
		{"nowhere", "GET", "/v1/cluster", 200, ""},
		{"nowhere", "GET", "/v1/namespaces", 200, ""},
		{"No Where", "GET", "/healthz", 200, ""},
		{"shop", "POST", "/v1/repos/a%00b/packets", 400, "control"},
		{"", "POST", "/v1/repos/hook/webhook?namespace=shop", 200, ""},
		{"shop", "POST", "/v1/repos/hook/webhook?namespace=shop", 200, ""},
		{"shop", "GET", "/v1/repos/hook", 200, ""},
		{"", "GET", "/v1/repos/hook", 404, ""},
		{"default", "POST", "/v1/repos/hook/webhook?namespace=shop", 400, "more than once"},
		{"", "POST", "/v1/repos/hook/webhook?namespace=nowhere", 404, "there is no namespace"},
		{"", "POST", "/v1/repos/hook/packets?namespace=shop", 400, "is not a parameter"},
	}
	for id := range namespace.ID(4) { // one of these is the number of shop
		prefix := url.PathEscape((id + 1).Qualify(""))
		cases = append(cases,
			refusal{"", "GET", "/v1/repos/" + prefix + "r", 400, "UTF-8"},
			refusal{"", "POST", "/v1/repos/" + prefix + "r/packets", 400, "UTF-8"},
			refusal{"", "GET", "/v1/groups/" + prefix + "g/dead", 400, "UTF-8"},
		)
	}
	for _, x := range cases {
		var got errorResponse
		if code := (tenant{n, x.name}).inside(x.method, x.path, "", &got); code != x.code || !strings.Contains(got.Error.Message, x.text) {
			t.Errorf("%s %s in %q: %d %+v, want %d with %q", x.method, x.path, x.name, code, got.Error, x.code, x.text)
		}
	}
	var r struct {
		RepoID string `json:"repo_id"`
	}
	if shop.inside("POST", "/v1/repos/e%CC%81/packets", "x", &r); r.RepoID != "\u00e9" {
		t.Errorf("a decomposed name is stored as %+q", r.RepoID)
	}
}

func TestDeletingANamespaceEndsItsStreamsAndSeries(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t))
	addNamespace("shop", n)
	ctx, cancel := context.WithTimeout(tenant{n, "shop"}.ctx(), time.Minute)
	defer cancel()
	publishing, err := n.rpc.PublishStream(ctx)
	testkit.NoError(t, err)
	described, _ := n.rpc.DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
	if first, err := publishing.Recv(); err != nil || first.GetRoutes().GetHashSeed() != described.GetHashSeed() || described.GetHashSeed() == n.describe().GetHashSeed() {
		t.Errorf("routes %v, %v, want the namespace's own seed %d", first, err, described.GetHashSeed())
	}
	testkit.Must(n.rpc.CreateGroup(ctx, &waystationv1.CreateGroupRequest{Name: "g"}))
	working, err := n.rpc.Work(ctx)
	testkit.NoError(t, err)
	_ = working.Send(&waystationv1.WorkRequest{Open: &waystationv1.WorkOpen{Group: "g"}}) // Recv reports a failure
	const series = `waystation_process_duration_seconds_count{group="g",namespace="shop"}`
	if _, err := working.Recv(); err != nil || n.metric(series) != "0" {
		t.Fatalf("a worker's first response: %v; its series has %q", err, n.metric(series))
	}
	tenant{n, ""}.inside("DELETE", "/v1/namespaces/shop", "", nil)
	for _, receive := range []func() error{
		func() error { _, err := publishing.Recv(); return err },
		func() error { _, err := working.Recv(); return err },
	} {
		for err = nil; err == nil; {
			err = receive()
		}
		if status.Code(err) != codes.NotFound {
			t.Errorf("a stream ended with %v", err)
		}
	}
	addNamespace("shop", n)
	if got := n.metric(series); got != "" {
		t.Errorf("the new namespace has the old one's series: %s", got)
	}
}
