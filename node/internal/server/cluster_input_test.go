package server

import (
	"net/http"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/version"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestClusterListsItsMembers(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		gone := f.join("gone", meta.Supported())
		testkit.NoError(t, testkit.ErrorOf(f.rpc.RemoveNode(f.ctx, &waystationv1.RemoveNodeRequest{Node: gone.String()})))
		f.join("absent", meta.Supported())
		d := f.describe()
		testkit.Equal(t, "name, nodes, state of the silent node", []any{d.GetName(), len(d.GetNodes()), d.GetNodes()[0].GetState()}, []any{"fixture", 2, "down"})
		self := d.GetNodes()[1]
		self.Disk, self.ClockOffsetMs = nil, nil // TestConsoleInACluster checks these fields
		testkit.Equal(t, "node", self, &waystationv1.Node{
			Id: f.stores.id.Node.String(), Name: "self", Zone: "rack", State: "up", Version: version.String(), Replicas: 2, Leaders: 2,
			Addresses: &waystationv1.Addresses{Grpc: "127.0.0.1:1", Http: "127.0.0.1:2", Gossip: "127.0.0.1:3", Peer: "127.0.0.1:4"},
		})
		wantText(t, d.GetOperations()[0].GetText(), "cluster fixture made by node self")
	}, func(in *instance) { in.cfg.Zone = "rack" })
}

func TestInvalidAdministrationIsRefusedWithTheReason(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		const invalid = codes.InvalidArgument
		c, ctx := f.rpc, f.ctx
		for _, name := range []string{"", strings.Repeat("p", 129)} {
			wantStatus(t, testkit.ErrorOf(c.OpenProducer(ctx, &waystationv1.OpenProducerRequest{Producer: name})), invalid, "1 to 128 bytes")
		}
		wantStatus(t, testkit.ErrorOf(c.DrainNode(ctx, &waystationv1.DrainNodeRequest{Node: "nobody"})), codes.NotFound, "see `nodes`")
		wantStatus(t, testkit.ErrorOf(c.DrainNode(ctx, &waystationv1.DrainNodeRequest{Node: "self"})), invalid, "is the only node")
		wantStatus(t, testkit.ErrorOf(c.RemoveNode(ctx, &waystationv1.RemoveNodeRequest{Node: "self"})), invalid, "is the only node")
		wantStatus(t, testkit.ErrorOf(c.ListWorkers(ctx, &waystationv1.ListWorkersRequest{Limit: 1001})), invalid, "at most 1,000")
		for _, cursor := range []string{"AWEA!", "gA"} { // not base64 after a valid start; half a length
			wantStatus(t, testkit.ErrorOf(c.ListWorkers(ctx, &waystationv1.ListWorkersRequest{Cursor: cursor})), invalid, "earlier response")
		}
		wantStatus(t, testkit.ErrorOf(c.DeleteGroup(ctx, &waystationv1.DeleteGroupRequest{})), invalid, "")
		wantStatus(t, testkit.ErrorOf(c.UpdateGroup(ctx, &waystationv1.UpdateGroupRequest{})), invalid, "")
		f.postOK("/v1/groups", `{"name":"a"}`)
		f.postRefused("/v1/groups", `{"name":"a","max_batch":1}`, http.StatusBadRequest, "`group set`")
	})
}
