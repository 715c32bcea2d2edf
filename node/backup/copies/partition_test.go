package copies

import (
	"context"
	"hash/crc32"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/feature"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
)

// withPartitions returns localCopies that also lead two partitions. The second has two payloads of 1 MiB.
func withPartitions(t *testing.T, kv storage.KV) *Copies {
	state := storage.NewState(kv, quiet)
	c := localCopiesIn(t, state)
	cfg := actors.DefaultConfig()
	cfg.Partitions, cfg.Beat, cfg.SoleLeaderBeat, cfg.NoFollowerBeat = 2, 0, 0, 0
	relay, err := actors.NewRelay(cfg, c.cfg.Engine, state, quiet, prometheus.NewRegistry())
	testkit.NoError(t, err)
	t.Cleanup(func() { testkit.NoError(t, relay.Stop(context.Background())) })
	c.cfg.Partition = relay.Partition
	for _, p := range relay.Partitions() {
		testkit.NoError(t, c.cfg.Engine.AddGroup(p.Group(), 1, p))
	}
	time.Sleep(2 * time.Second)

	settings, raw, done := repository.DefaultConfig(), make([]byte, 1<<20), make(chan error)
	settings.Version = 1
	relay.Partition(1).Configure(&settings, func(*repository.Results, error) {})
	time.Sleep(time.Second)
	relay.Partition(1).Command(func(b *repository.EntryBuilder) {
		b.BeginPublish()
		b.BeginRepo([]byte("r"))
		for range 2 {
			b.AddPacket(&repository.PublishPacket{Raw: raw, RawCRC: crc32.Checksum(raw, crc32.MakeTable(crc32.Castagnoli)), Priority: repository.PriorityNormal})
		}
		b.EndRepo()
		b.EndPublish()
	}, func(_ *repository.Results, err error) { go func() { done <- err }() })
	testkit.NoError(t, <-done)
	return c
}

// Replicas spill at different times, and must still have the same checksum.
func TestPartitionsChecksumIgnoresWhereItsPayloadsAre(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		kv := memstore.New()
		c := withPartitions(t, kv)
		sum := func(g storage.RaftGroupID) *peerv1.VerifyResponse {
			return c.requestChecksum(t.Context(), g, c.cfg.Engine.Status(g).Applied, &replicaCheck{armed: make(chan struct{})})
		}
		begin := time.Now()
		inLog := sum(2)
		testkit.Equal(t, "error, payloads, paced for the payloads and the log", []any{inLog.GetError(), inLog.GetPayloads(), time.Since(begin).Round(time.Second)}, []any{"", uint64(2), 4 * time.Second})
		testkit.Equal(t, "payloads of the other partition", sum(1).GetPayloads(), 0)

		var head *waystationv1.GroupHead
		size := 0
		testkit.NoError(t, c.exportFrom(t.Context(), 2, c.cfg.Self, func(r *waystationv1.ExportGroupResponse) error {
			if size += len(r.GetData()); head == nil {
				head = r.GetHead()
			}
			return nil
		}))
		testkit.Equal(t, "group, log time, payloads in the export", []any{head.GetGroup(), head.GetLogTimeMs(), size >> 20}, []any{uint32(2), begin.UnixMilli(), 2})
		spilled := sum(2)
		testkit.Equal(t, "after the spill", []uint64{spilled.GetChecksum(), spilled.GetRecords(), spilled.GetPayloads()}, []uint64{inLog.GetChecksum(), inLog.GetRecords(), 2})

		var key []byte
		lower, upper := repository.SpillRange(1)
		view, err := c.cfg.Engine.SpilledView(t.Context(), 2)
		testkit.NoError(t, err)
		testkit.NoError(t, view.State.Scan(lower, upper, func(k, _ []byte) bool { key = slices.Clone(k); return false }))
		view.Close()
		testkit.Equal(t, "a payload is damaged", kv.Damage(key), true)
		var damaged []storage.RaftGroupID
		c.cfg.OnDamage = func(g storage.RaftGroupID, _ error) bool { damaged = append(damaged, g); return false }
		failed := c.exportLocal(t.Context(), 2, func(*waystationv1.ExportGroupResponse) error { return nil }) != nil
		testkit.Equal(t, "export fails, checksum fails, reported", []any{failed, sum(2).GetDamaged(), damaged}, []any{true, true, []storage.RaftGroupID{2, 2}})
	})
}

func TestBackupAsksAgainWhileAPartitionStaysSealed(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		c := withPartitions(t, memstore.New())
		c.cfg.Self, c.cfg.Calls = identity.NodeID{9}, meta.NewCalls(c.cfg.Meta, c.cfg.Engine, nil)
		testkit.Must(c.cfg.Calls.Init(t.Context(), meta.Init{Cluster: meta.ClusterID{1}, Name: "c", Partitions: 2, Node: meta.Node{ID: c.cfg.Self, Name: "n", Boot: 1}}))
		c.cfg.Nodes = &fakePeer{reports: func() map[identity.NodeID]*peerv1.ReportResponse {
			return map[identity.NodeID]*peerv1.ReportResponse{c.cfg.Self: {Groups: []*peerv1.GroupReport{{Group: 2, Term: 1}}}}
		}}
		settings := repository.DefaultConfig()
		settings.Version, settings.FeatureLevel = 2, feature.Newest
		c.cfg.Partition(1).Command(func(b *repository.EntryBuilder) { b.AddConfigure(&settings); b.AddSeal() }, func(*repository.Results, error) {})
		time.Sleep(time.Second)
		err := c.Export(t.Context(), 2, func(*waystationv1.ExportGroupResponse) error { return nil })
		testkit.Equal(t, "code", status.Code(err), codes.Unavailable)
	})
}
