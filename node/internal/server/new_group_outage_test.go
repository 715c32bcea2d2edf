package server_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/server"
)

// Meta accepts the new group, but one partition cannot apply it. At least one of the nodes forwards the pull to other leaders.
func TestPullOfANewGroupReportsAPartitionsOutage(t *testing.T) {
	t.Parallel()
	var engines [2]atomic.Pointer[cluster.Engine]
	first := startWith(t, dataDir(t), server.Hooks{OnEngineStart: engines[0].Store})
	second := startWith(t, dataDir(t), server.Hooks{OnEngineStart: engines[1].Store}, joining(first, "second"))
	start(t, dataDir(t), joining(first, "third"))
	first.awaitCopies(3)
	for i := range engines {
		testkit.NoError(t, engines[i].Load().RemoveGroup(1)) // the raft group of partition 0
	}
	first.recordGroup("new")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, n := range []*node{first, second} {
		_, err := n.rpc.Pull(ctx, &waystationv1.PullRequest{Group: "new"})
		testkit.Equal(t, fmt.Sprint("code of ", err), status.Code(err), codes.Unavailable)
	}
}

// recordGroup returns once meta has a new group. It does not wait for the partitions, which may be unable to apply the group.
func (n *node) recordGroup(name string) {
	n.t.Helper()
	await(n.t, "meta to have the group", func() bool {
		ctx, cancel := context.WithTimeout(n.t.Context(), time.Second)
		defer cancel()
		_, _ = n.rpc.CreateGroup(ctx, &waystationv1.CreateGroupRequest{Name: name}) // it fails while it waits for the partitions
		_, err := n.rpc.ResolveGroup(n.t.Context(), &waystationv1.ResolveGroupRequest{Name: name})
		return err == nil
	})
}
