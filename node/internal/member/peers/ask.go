package peers

import (
	"context"
	"errors"
	"slices"
	"sync"

	"google.golang.org/grpc"

	"github.com/waystation/waystation/cluster/identity"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// ErrNoAddress means that a node cannot be called, because neither gossip nor meta has its address.
var ErrNoAddress = errors.New("the node's address is not known")

// Nodes is a selection of a cluster's nodes.
type Nodes struct {
	IDs []identity.NodeID
	// Self is the node that asks. It need not be in IDs.
	Self identity.NodeID
	// Client returns the client for another node, without waiting for a connection.
	Client func(identity.NodeID) (peerv1.PeerClient, error)
	// If OnFailure is set, it is called for every remote node that does not answer.
	OnFailure func(identity.NodeID, error)
}

// Method is a unary method of the service, such as peerv1.PeerClient.Report.
type Method[Q, A any] func(peerv1.PeerClient, context.Context, Q, ...grpc.CallOption) (A, error)

// Ask sends q to all nodes concurrently, and blocks until each node has answered or failed. It has no timeout except ctx.
// A node whose version lacks the method fails with codes.Unimplemented.
//
// For this node, Ask makes no remote call, but runs the function `local` on the caller's goroutine. If that function is nil, this
// node is skipped.
func Ask[Q, A any](ctx context.Context, nodes Nodes, remote Method[Q, A], local func(context.Context, Q) (A, error), q Q, options ...grpc.CallOption) (answers map[identity.NodeID]A, failures map[identity.NodeID]error) {
	answers, failures = map[identity.NodeID]A{}, map[identity.NodeID]error{}
	var mu sync.Mutex
	record := func(n identity.NodeID, answer A, err error) {
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			failures[n] = err
		} else {
			answers[n] = answer
		}
	}
	var calls sync.WaitGroup
	for _, n := range nodes.IDs {
		if n == nodes.Self {
			continue
		}
		calls.Go(func() {
			var answer A
			client, err := nodes.Client(n)
			if err == nil {
				answer, err = remote(client, ctx, q, options...)
			}
			if record(n, answer, err); err != nil && nodes.OnFailure != nil {
				nodes.OnFailure(n, err)
			}
		})
	}
	if local != nil && slices.Contains(nodes.IDs, nodes.Self) {
		answer, err := local(ctx, q)
		record(nodes.Self, answer, err)
	}
	calls.Wait()
	return answers, failures
}
