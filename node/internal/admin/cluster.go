package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/backup"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/api"
	"github.com/waystation/waystation/storage"
)

const maxProducerBytes = 128

// OpenProducer implements api.Cluster. Meta assigns the epoch, and every partition fences the older
// epochs before the call succeeds.
func (a *Admin) OpenProducer(ctx context.Context, q *waystationv1.OpenProducerRequest) (*waystationv1.OpenProducerResponse, error) {
	producer := q.GetProducer()
	if producer == "" || len(producer) > maxProducerBytes || !utf8.ValidString(producer) {
		return nil, &refuse.Refusal{Code: refuse.CodeInvalidArgument, Field: "producer", Message: "must be 1 to 128 bytes of UTF-8"}
	}
	producer = namespace.FromContext(ctx).ID.Qualify(producer)
	epoch, err := a.Calls.OpenProducer(ctx, producer)
	if errors.Is(err, meta.ErrNoNamespace) {
		return nil, refuse.NamespaceDeleted
	}
	if errors.Is(err, meta.ErrTooMany) {
		return nil, &refuse.Refusal{Code: refuse.CodeResourceExhausted, Field: "producer", Message: err.Error() + "; producer names are never freed: use fewer names, or random names without an epoch"}
	}
	if err != nil {
		return nil, err
	}
	fence := &peerv1.SpreadRequest{What: &peerv1.SpreadRequest_Fence{Fence: &peerv1.Fence{Producer: []byte(producer), Epoch: epoch}}}
	out := &waystationv1.OpenProducerResponse{Producer: q.GetProducer(), Epoch: epoch, LastEpoch: meta.LastReserved(epoch)}
	// Epochs count microseconds. If they ran ahead of the clock, a cluster that has lost the name's record would assign them again.
	cadence.Sleep(ctx, time.Duration(out.GetLastEpoch()-epoch+1)*time.Microsecond)
	return out, a.broadcaster.broadcast(ctx, fence)
}

// Verify implements api.Cluster.
func (a *Admin) Verify(ctx context.Context, limit time.Duration) (*waystationv1.VerifyClusterResponse, error) {
	names := a.Names
	out, err := a.Copies.Verify(ctx, limit)
	for _, g := range out.GetGroups() {
		g.Error = names.Text(g.GetError())
		for _, r := range g.GetReplicas() {
			r.Error = names.Text(r.GetError())
		}
	}
	return out, names.Wrap(err)
}

var refusedWithoutCut = refuse.Invalid("group", "uses sends, so all partitions must be exported at one cut: update the program that runs `backup`")

// Export implements api.Cluster. A single partition that uses sends gets only its head, which tells the caller to ask for a cut.
func (a *Admin) Export(ctx context.Context, group uint32, send func(*waystationv1.ExportGroupResponse) error) error {
	ctx = api.Forwarding(ctx, namespace.Default, access.FromContext(ctx).KeyID())
	return a.Names.Wrap(a.Copies.Export(ctx, storage.RaftGroupID(group), func(r *waystationv1.ExportGroupResponse) error {
		needsCut := r.GetHead().GetUsesSends() && group != backup.AllPartitions
		if err := send(r); err != nil || !needsCut {
			return err
		}
		return refusedWithoutCut
	}))
}

// DrainNode implements api.Cluster.
func (a *Admin) DrainNode(ctx context.Context, q *waystationv1.DrainNodeRequest) (*waystationv1.DrainNodeResponse, error) {
	state := meta.NodeDraining
	if q.GetUndo() {
		state = meta.NodeActive
	}
	warning, err := a.setNodeState(ctx, q.GetNode(), state)
	return &waystationv1.DrainNodeResponse{Warning: warning}, a.Names.Wrap(err)
}

// RemoveNode implements api.Cluster.
func (a *Admin) RemoveNode(ctx context.Context, q *waystationv1.RemoveNodeRequest) (*waystationv1.RemoveNodeResponse, error) {
	warning, err := a.setNodeState(ctx, q.GetNode(), meta.NodeRemoved)
	return &waystationv1.RemoveNodeResponse{Warning: warning}, a.Names.Wrap(err)
}

func (a *Admin) setNodeState(ctx context.Context, node string, state meta.NodeState) (warning string, err error) {
	v, err := a.views.newestToFind(ctx, func(v *meta.View) bool { _, ok := findNode(v, node); return ok })
	if err != nil {
		return "", err
	}
	n, ok := findNode(v, node)
	if !ok {
		return "", &refuse.Refusal{Code: refuse.CodeNotFound, Field: "node", Message: "no node of the cluster has this name or id: see `nodes`"}
	}
	if why := lastNodeReason(v, n.ID, state); why != "" {
		return "", &refuse.Refusal{Code: refuse.CodeInvalidArgument, Field: "node", Message: why}
	}
	if state == meta.NodeDraining && n.State != meta.NodeDraining {
		if err := a.checkCopiesAfterDrain(ctx, v, n.ID); err != nil {
			return "", err
		}
	}
	warning = a.zoneWarning(ctx, n.ID, state)
	if state == meta.NodeRemoved {
		return warning, a.newRemoval(n.ID).run(ctx)
	}
	if state == meta.NodeDraining {
		awaitJoined(ctx, a.Meta.Await, n.ID)
	}
	return warning, a.Calls.SetNodeState(ctx, n.ID, state)
}

// checkCopiesAfterDrain refuses a drain that leaves too few nodes for --replication while another node is down. The partitions
// would shrink to the nodes that are left, and the drain could not be undone until that node returns.
func (a *Admin) checkCopiesAfterDrain(ctx context.Context, v *meta.View, drained identity.NodeID) error {
	reports, up := a.Member.Reports(ctx), 0
	var down []string
	for _, n := range v.NodesIn(meta.NodeJoining, meta.NodeActive) {
		switch {
		case n.ID == drained:
		case reports[n.ID] == nil && n.ID != a.Self:
			down = append(down, n.Name)
		default:
			up++
		}
	}
	if up >= a.Settings.Replication || len(down) == 0 {
		return nil
	}
	return refuse.Invalid("node", fmt.Sprintf("cannot be drained while these nodes are down: %s. Only %d of the %d nodes that --replication needs would be left. "+
		"Start or remove them, or add a node", strings.Join(down, ", "), up, a.Settings.Replication))
}

func findNode(v *meta.View, node string) (meta.Node, bool) {
	n, ok := v.NodeByName(node)
	if id, err := identity.ParseNodeID(node); !ok && err == nil {
		return v.Node(id)
	}
	return n, ok
}

// joinWait is how long a drain waits for a node that is still joining.
const joinWait = 8 * time.Second

// awaitJoined waits until a joining node is active. A node marks itself active once it is ready,
// which would cancel a drain that began earlier. await is meta.Store.Await.
func awaitJoined(ctx context.Context, await func(context.Context, func(*meta.View) bool), id identity.NodeID) {
	limited, cancel := context.WithTimeout(ctx, joinWait)
	defer cancel()
	await(limited, func(v *meta.View) bool {
		n, ok := v.Node(id)
		return !ok || n.State != meta.NodeJoining
	})
}

// lastNodeReason explains why a node cannot be drained or removed if no other node would remain.
// Otherwise it returns "".
func lastNodeReason(v *meta.View, n identity.NodeID, state meta.NodeState) string {
	if state == meta.NodeActive {
		return ""
	}
	if len(v.Members()) == 1 {
		return "is the only node: its data would be gone; stop it instead"
	}
	if slices.ContainsFunc(v.NodesIn(meta.NodeJoining, meta.NodeActive), func(other meta.Node) bool { return other.ID != n }) {
		return ""
	}
	return "all other nodes are draining: none could take its replicas; undo another node's drain first, or start a new node"
}
