package member

import (
	"encoding/binary"
	"log/slog"
	"testing"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/cluster/transport"
	"github.com/waystation/waystation/internal/written"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
)

// With five nodes and the maximum number of partitions, each node's hello has the acknowledgements
// of all its replicas. Replicas that are known to be on that node come first.
func TestHelloOfManyPartitions(t *testing.T) {
	const partitions, nodes, term = 1024, 5, 1_800_000_000 << 20 // as the first leader after a start takes it
	log, err := storage.NewLog(memstore.New(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	view, batch := &meta.View{}, log.NewBatch()
	want := map[identity.NodeID][]replica.Acked{}
	next := storage.ReplicaID(1 << 32)
	for g := range storage.RaftGroupID(partitions + 1) {
		var list []replica.Acked
		for n := range byte(nodes) {
			a := replica.Acked{Replica: next, Term: term, Index: 1 << 40}
			next++
			list = append(list, a)
			if id := (identity.NodeID{n + 1}); g != 3 { // the view does not know the replicas of that group yet
				view.Replicas = append(view.Replicas, meta.Replica{ID: a.Replica, Group: g, Node: id})
				want[id] = append(want[id], a)
			}
		}
		batch.PutNodeRecord(binary.BigEndian.AppendUint32([]byte("acked/"), uint32(g)), cluster.AppendAcked(nil, list))
	}
	if err := batch.Commit(true); err != nil {
		t.Fatal(err)
	}
	var said written.Buffer
	m := &Member{cfg: Config{Log: log, View: func() *meta.View { return view }}, log: slog.New(slog.NewTextHandler(&said, nil))}
	m.membership.Store(&Membership{Partitions: partitions})
	for id, own := range want {
		text := m.ackedForHello(id)
		got, err := cluster.ParseAcked([]byte(text))
		if err != nil || len(text) > transport.MaxAcked {
			t.Fatalf("%d bytes: %v", len(text), err)
		}
		if len(got) != len(own)+nodes {
			t.Errorf("a node is told of %d replicas, want its own %d and %d that may be", len(got), len(own), nodes)
		}
		for i, a := range own {
			if i >= len(got) || got[i] != a {
				t.Fatalf("replica %d is missing or not among the first", a.Replica)
			}
		}
	}
	view = &meta.View{} // nothing is known yet: as much as there is room for, and the log says so
	if text := m.ackedForHello(identity.NodeID{1}); len(text) > transport.MaxAcked || len(text) < transport.MaxAcked*9/10 {
		t.Errorf("%d bytes", len(text))
	}
	if said.String() == "" {
		t.Error("the log does not say that something is missing")
	}
}
