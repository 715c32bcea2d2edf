package server_test

import (
	"context"
	"log/slog"
	"net/http"
	"path/filepath"
	"testing"

	"google.golang.org/grpc/metadata"

	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/backup"
)

// A process keeps its epoch while the cluster loses the record of its name. The next process must get a higher one.
func TestProducerOutlivesTheRecordOfItsName(t *testing.T) {
	t.Parallel()
	ctx := metadata.AppendToOutgoingContext(t.Context(), namespace.Header, "u")
	var n *node
	create := func() {
		testkit.Equal(t, "create", n.http(http.MethodPost, "/v1/namespaces", `{"name":"u"}`, nil), http.StatusOK)
	}
	open := func() *waystationv1.OpenProducerResponse {
		request := &waystationv1.OpenProducerRequest{Producer: "p"}
		if first := testkit.Must(n.rpc.OpenProducer(ctx, request)); first.GetLastEpoch() != 1 {
			return first
		}
		return testkit.Must(n.rpc.OpenProducer(ctx, request))
	}
	across := func(what string, lose func()) {
		var old uint64
		for range 20 { // as fast as the node answers
			old = open().GetEpoch()
		}
		lose()
		testkit.NoError(t, testkit.ErrorOf(n.publishFirst(ctx, what, old)))
		next := open().GetEpoch()
		receipt, err := n.publishFirst(ctx, what, next)
		testkit.Prints(t, what+": duplicate, error, exact in JavaScript", "false <nil> true", receipt.GetDuplicate(), err, next < 1<<53)
	}
	n = start(t, dataDir(t))
	create()
	across("empty-cluster", func() {
		n.stop()
		n = start(t, dataDir(t))
		create()
	})
	across("new-namespace", func() {
		testkit.Equal(t, "delete", n.http(http.MethodDelete, "/v1/namespaces/u", "", nil), http.StatusOK)
		create()
	})
	saved := filepath.Join(t.TempDir(), "backup")
	n.backup(saved)
	restore := func() {
		n.stop()
		dir := dataDir(t)
		testkit.NoError(t, testkit.ErrorOf(backup.Restore(ctx, saved, backup.RestoreOptions{DataDir: dir, Node: "test", Logger: slog.New(slog.DiscardHandler)})))
		n = start(t, dir)
	}
	restore()
	across("second-restore", restore)
}

// publishFirst publishes the first packet of an epoch of the producer p.
func (n *node) publishFirst(ctx context.Context, repo string, epoch uint64) (*waystationv1.Receipt, error) {
	r, err := n.rpc.Publish(ctx, &waystationv1.PublishRequest{Packet: &waystationv1.CodePacket{
		RepoId: repo, Position: &waystationv1.Position{Producer: "p", Epoch: epoch, Sequence: 1},
	}})
	return r.GetReceipt(), err
}
