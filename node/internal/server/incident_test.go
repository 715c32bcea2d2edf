package server

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// reinstalled configures a node like f, with an empty disk.
func (f *fixture) reinstalled(replace bool) func(*instance) {
	return func(in *instance) {
		dir := in.cfg.DataDir
		in.cfg, in.hooks.Network = f.run.cfg, f.run.hooks.Network
		in.cfg.DataDir, in.cfg.Replace, in.cfg.Join = dir, replace, "127.0.1.1:3,127.0.1.2:3,127.0.1.3:3"
	}
}

// startRefused runs a node that must end by itself, and returns the error's text.
func startRefused(t *testing.T, change func(*instance)) string {
	t.Helper()
	w := newWatchedRun(t)
	change(w.instance)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := w.run(ctx)
	if err == nil || errors.Is(err, errInjected) {
		t.Fatalf("the node was not refused: %v", err)
	}
	return err.Error()
}

func TestReinstalledNodeReplacesItsMemberWithoutFewerVoters(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		lost, other := nodes[0], nodes[1]
		other.postOK("/v1/groups", `{"name":"g"}`)
		other.sendToEachPartition()
		lost.shutDown()
		fewest := make(chan int, 1)
		fewest <- 3
		other.meta.Watch(func(v *meta.View) {
			voters := slices.DeleteFunc(slices.Clone(v.RaftGroupReplicas(1)), func(r meta.Replica) bool { return r.Role != meta.Voter || r.State != meta.ReplicaWanted })
			fewest <- min(<-fewest, len(voters))
		})
		nodes[0] = startFixture(t, lost.reinstalled(true))
		awaitCopies(t, nodes)

		d := other.describe()
		testkit.Prints(t, "nodes", "3 [up up up] false", len(d.GetNodes()), other.statesOf(nodes), nodes[0].stores.id.Node == lost.stores.id.Node)
		n := <-fewest
		fewest <- n
		testkit.Equal(t, "the fewest voters in a map", n, 3)
		nodes[2].shutDown()
		testkit.Equal(t, "packets", nodes[0].workOff("g"), 3)

		nodes[0].shutDown()
		id := nodes[0].stores.id.Node
		nodes[2] = nodes[2].startAgain()
		testkit.Equal(t, "a restart with --replace keeps the member", nodes[0].startAgain().stores.id.Node, id)
	})
}

func TestReplaceIsRefusedWhereItIsNotSafe(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		twin := startRefused(t, func(in *instance) {
			network := *nodes[0].run.hooks.Network
			nodes[0].reinstalled(true)(in)
			new(memoryNetwork).connect(in, "127.0.1.9")
			in.hooks.Network.Dial, in.hooks.Network.Listen, in.hooks.Network.ListenGossip = network.Dial, network.Listen, network.ListenGossip
		})
		wantParts(t, twin, "is running at", "another --name")

		nodes[0].shutDown()
		nodes[1].shutDown()
		wantParts(t, startRefused(t, nodes[0].reinstalled(true)), "may lack packets", "has no leader", "recovery.md")

		var starts sync.WaitGroup
		for i := range 2 {
			starts.Go(func() { nodes[i] = nodes[i].startAgain() })
		}
		starts.Wait()
		awaitCopies(t, nodes)
	})
}

func TestNodeWithoutAMajorityExplainsItsStart(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		for _, f := range nodes {
			f.shutDown()
		}
		var starts sync.WaitGroup
		first, before := make(chan *instance, 1), nodes[0]
		starts.Go(func() { nodes[0] = before.startAgain(func(in *instance) { first <- in }) })
		in := <-first
		advance(time.Second)
		rpc := waystationv1.NewWaystationClient(dialInMemory(t, in.ports.grpc))

		var states []string
		for _, n := range testkit.Must(rpc.DescribeCluster(t.Context(), &waystationv1.DescribeClusterRequest{})).GetNodes() {
			states = append(states, n.GetState())
		}
		testkit.Prints(t, "states", "[down down starting]", slices.Sorted(slices.Values(states)))
		worst := testkit.Must(rpc.ListFindings(t.Context(), &waystationv1.ListFindingsRequest{})).GetFindings()[0]
		wantParts(t, worst.GetKind()+worst.GetRemedy(), "no_leader", "Start the missing nodes", "recover")
		overHTTP := &fixture{t: t, ctx: t.Context(), run: in}
		testkit.Equal(t, "HTTP", []int{overHTTP.get("/v1/cluster").Code, overHTTP.get("/v1/groups").Code}, []int{http.StatusOK, http.StatusServiceUnavailable})
		send := func() error {
			return testkit.ErrorOf(rpc.Publish(t.Context(), &waystationv1.PublishRequest{Packet: &waystationv1.CodePacket{RepoId: "r"}}))
		}
		wantParts(t, send().Error(), "the node is starting", "waits for a majority")

		starts.Go(func() { nodes[1] = nodes[1].startAgain() })
		testkit.NoError(t, send()) // the call waits for the start
		starts.Wait()
	})
}

func TestRequestsOverHTTPWaitForTheStart(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		for _, f := range nodes {
			f.shutDown()
		}
		var running sync.WaitGroup
		first, before := make(chan *instance, 1), nodes[0]
		running.Go(func() { nodes[0] = before.startAgain(func(in *instance) { first <- in }) })
		f := &fixture{t: t, ctx: t.Context(), run: <-first}
		advance(time.Second)
		began := time.Now()
		testkit.Prints(t, "probes, time", "200 503 0s", f.get("/healthz").Code, f.get("/readyz").Code, time.Since(began))
		testkit.Prints(t, "a start that does not end, time", "503 4s", f.get("/v1/groups").Code, time.Since(began))

		running.Go(func() { nodes[1] = nodes[1].startAgain() })
		running.Go(func() { nodes[2] = nodes[2].startAgain() })
		var sent, listed int
		running.Go(func() { sent = f.post("/v1/repos/r/packets", `{"text":"a"}`).Code })
		running.Go(func() {
			listed = f.serve(request{route: "POST /", body: "{}", header: http.Header{"X-Amz-Target": {"AmazonSQS.ListQueues"}}}).Code
		})
		running.Wait()
		testkit.Prints(t, "a send, and a call of SQS", "200 200", sent, listed)
	})
}

func TestHealthChecksFailWhileALoopStandsStill(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		advance(5 * time.Minute)
		testkit.Equal(t, "idle", f.get("/healthz").Code, http.StatusOK)
		thaw := make(chan struct{})
		term, _ := f.meta.Leading()
		f.engine.Propose(meta.MetaGroup, term, meta.EncodeEntry(&meta.RaiseFeature{Level: 1}), func(any, error) { <-thaw })
		advance(30 * time.Second)
		early := f.get("/healthz").Code
		advance(time.Minute)
		live, ready := f.get("/healthz"), f.get("/readyz")
		close(thaw)
		testkit.Prints(t, "health", "200 503 503", early, live.Code, ready.Code)
		wantParts(t, live.Body.String(), "applies entries")
		advance(10 * time.Second)
		testkit.Equal(t, "afterwards", f.get("/healthz").Code, http.StatusOK)
	})
}

func TestStopThatHangsIsGivenUp(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w, thaw := newWatchedRun(t), make(chan struct{})
		defer close(thaw)
		useMemoryNetwork(w.instance)
		ctx, signal := context.WithCancel(t.Context())
		defer signal()
		w.hooks.OwnsProcess, w.onBanner = true, func() error { signal(); <-thaw; return nil }
		wantParts(t, w.run(ctx).Error(), "did not stop in time")
	})
}
