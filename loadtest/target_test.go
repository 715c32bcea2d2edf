package main

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/loadtest/fleet"
	"github.com/waystation/waystation/loadtest/options"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// startTarget starts a node for runs with --target.
func startTarget(t *testing.T) (addr string, api waystationv1.WaystationClient) {
	t.Helper()
	nodes, err := fleet.Start(t.Context(), fleet.Config{Dir: t.TempDir(), Nodes: 1, Spec: fleet.Spec{Cluster: "target", Replication: 1}, Network: fleet.Loopback()})
	testkit.NoError(t, err)
	t.Cleanup(nodes.Stop)
	conn, err := grpc.NewClient(nodes.Targets(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	testkit.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return nodes.Targets(), waystationv1.NewWaystationClient(conn)
}

// groups returns the names of the target's consumer groups.
func groups(t *testing.T, api waystationv1.WaystationClient) (names []string) {
	t.Helper()
	all, err := api.ListGroups(t.Context(), &waystationv1.ListGroupsRequest{})
	testkit.NoError(t, err)
	for _, g := range all.GetGroups() {
		names = append(names, g.GetName())
	}
	return names
}

const modest = " --workload synthetic --repos 20 --rate 100 --target "

// A finished test must leave no consumer group, for which the target would keep later packets.
func TestTargetKeepsNoGroup(t *testing.T) {
	addr, api := startTarget(t)
	for range 2 { // even with the same seed, the second test must not see the first test's packets
		stdout, _ := passes(t, "--seed 1"+modest+addr)
		if r := decode(t, stdout); r.RSSMb != nil || r.CPUSPerMillion != nil || r.DiskBytesPerPacket != nil {
			t.Errorf("figures of somebody else's node: %+v", r)
		}
	}
	if left := groups(t, api); len(left) > 0 {
		t.Errorf("left on the target: %v", left)
	}

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var out, errs strings.Builder
	done := make(chan int)
	go func() { done <- run(ctx, strings.Fields("--duration 1m"+modest+addr), &out, &errs) }()
	for begin := time.Now(); len(groups(t, api)) == 0; {
		if time.Since(begin) > 20*time.Second {
			t.Fatal("the run has made no group")
		}
	}
	interrupt()
	if code := <-done; code != exitFailed {
		t.Errorf("interrupted: exit %d\n%s", code, errs.String())
	}
	if left := groups(t, api); len(left) > 0 {
		t.Errorf("left on the target by a run that was interrupted: %v\n%s", left, errs.String())
	}
}

// A packet is deleted when all groups have finished it, so the test's group must exist before its first packet.
func TestTargetWithAnotherGroupAtWork(t *testing.T) {
	installDriver(t, options.Python) // its workers start later than Go's
	addr, api := startTarget(t)
	_, err := api.CreateGroup(t.Context(), &waystationv1.CreateGroupRequest{Name: "other"})
	testkit.NoError(t, err)
	other, err := client.Dial(t.Context(), addr)
	testkit.NoError(t, err)
	defer other.Close()
	ctx, stop := context.WithCancel(t.Context())
	var worker sync.WaitGroup
	worker.Go(func() { _ = other.Work(ctx, "other", func(context.Context, *client.Delivery) error { return nil }) })
	defer worker.Wait()
	defer stop()

	passes(t, "--client python --drain 20s"+modest+addr)
}
