package admin

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/apikey"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/member/peers"
)

// Access connects key management and access control to the rest of the cluster. It implements keys.Cluster and part of access.Cluster.
type Access struct{ admin *Admin }

// View implements keys.Cluster.
func (x *Access) View() *meta.View { return x.admin.Meta.View() }

// Confirm implements access.Cluster. Every change of an access record is one of meta's operations.
func (x *Access) Confirm(ctx context.Context) error {
	_, err := x.admin.views.current(ctx)
	return err
}

// PutAccess implements access.Cluster.
func (x *Access) PutAccess(ctx context.Context, p meta.PutAccess) (revision uint64, err error) {
	return x.admin.Calls.PutAccess(ctx, p)
}

// SecretTaken implements keys.Cluster.
func (x *Access) SecretTaken(hash apikey.Hash, signer *peerv1.StoredSigner, own access.KeyID) bool {
	return x.admin.Gate.SecretTaken(hash, signer, own)
}

// NoteAccessUse implements access.Cluster.
func (x *Access) NoteAccessUse(ctx context.Context, uses []meta.AccessUse) error {
	return x.admin.Calls.NoteAccessUse(ctx, uses)
}

// Share reports this node's use of each limit to the other nodes. If a node misses a report, it admits slightly more than the limit.
func (x *Access) Share(ctx context.Context, usage []*peerv1.AccountUsage) {
	q := &peerv1.ShareUsageRequest{Node: x.admin.Self.String(), Accounts: usage}
	peers.Ask(ctx, x.admin.Member.OthersRunning(), peerv1.PeerClient.ShareUsage, nil, q)
}

// ShareUsage implements peerv1.PeerServer.
func (s *PeerService) ShareUsage(_ context.Context, q *peerv1.ShareUsageRequest) (*peerv1.ShareUsageResponse, error) {
	s.admin.Gate.Ledger().Receive(q.GetNode(), q.GetAccounts())
	return &peerv1.ShareUsageResponse{}, nil
}

// accessConfirmTimeout is how long the nodes have to confirm a change of keys.
const accessConfirmTimeout = 2 * time.Second

// AskNodes implements keys.Cluster.
func (x *Access) AskNodes(ctx context.Context, q *peerv1.AwaitAccessRequest) map[string]*peerv1.AwaitAccessResponse {
	ctx, cancel := context.WithTimeout(ctx, accessConfirmTimeout)
	defer cancel()
	answers, _ := peers.Ask(ctx, x.admin.Member.All(), peerv1.PeerClient.AwaitAccess, x.admin.Peer.AwaitAccess, q)
	byName := map[string]*peerv1.AwaitAccessResponse{}
	for _, n := range x.View().Members() {
		byName[n.Name] = answers[n.ID]
	}
	return byName
}

// AwaitAccess implements peerv1.PeerServer.
func (s *PeerService) AwaitAccess(ctx context.Context, q *peerv1.AwaitAccessRequest) (*peerv1.AwaitAccessResponse, error) {
	a := s.admin
	a.Meta.Await(ctx, func(v *meta.View) bool { return v.Access.Revision >= q.GetRevision() })
	if a.Gate.Revision() < q.GetRevision() { // otherwise this call has ended the revoked keys' lifetimes
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	out := &peerv1.AwaitAccessResponse{RequiresKeys: a.Settings.Security.RequireKeys, IssuerOutages: map[string]*waystationv1.IssuerOutage{}}
	for _, o := range a.Gate.IssuerOutages() {
		out.IssuerOutages[o.Name] = &waystationv1.IssuerOutage{Since: timestamppb.New(o.Since), Error: strings.ToValidUTF8(o.Cause.Error(), "?")}
	}
	for _, id := range q.GetKeys() {
		out.UsedMs = append(out.UsedMs, a.Gate.LastUseMs(id))
	}
	return out, nil
}
