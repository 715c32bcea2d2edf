package cluster

import (
	"context"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/storage"
)

func TestOpenReportsMetricsThatAreTaken(t *testing.T) {
	withRig(t, func(r *engineRig) {
		c, registry := r.cfg, prometheus.NewRegistry()
		registry.MustRegister(prometheus.NewGauge(prometheus.GaugeOpts{Name: "waystation_cluster_apply_seconds", Help: "another"}))
		c.Registerer = registry
		e, err := Open(c)
		families, _ := registry.Gather()
		r.equal("engine, refused, its metrics are left", all(e, err != nil, len(families) > 1), all(nil, true, false))
	})
}

func TestFailedWritesAtStopAreLogged(t *testing.T) {
	withRig(t, func(r *engineRig) {
		log := r.logAt(slog.LevelError)
		r.leader()
		r.failAt("sync", errInjected)
		r.failAt("flush", errInjected)
		r.must(r.Stop(context.Background()))
		r.expect("resign 6", "sync", "flush")
		lines := log()
		for _, want := range []string{"acknowledged indexes of other nodes not saved at stop", "state not flushed at stop"} {
			r.equal(want, strings.Count(lines, want), 1)
		}
	})
}

func TestFatalErrorIsLoggedAndStopsAllGroupsFirst(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.add(0)
		r.add(1)
		log := r.logAt(slog.LevelError)
		r.cfg.Fatal = func(err error) { r.note(err, r.Status(0).Err, r.Status(1).Err) }
		r.fatal(io.EOF)
		r.expect("EOF EOF EOF")
		first, _, _ := strings.Cut(log(), "\n")
		r.equal("log", first, `level=ERROR msg="raft engine failed, the node must stop" err=EOF`)
	})
}

func TestFullDiskDropsOnlyAppends(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.add(0)
		for full, want := range map[bool]string{false: "[MsgApp MsgHeartbeat MsgAppResp MsgVote]", true: "[MsgHeartbeat MsgAppResp MsgVote]"} {
			r.cfg.Room = FullWhile(func() bool { return full })
			r.Receive(0, []*pb.Message{{Type: pb.MsgApp.Enum()}, {Type: pb.MsgHeartbeat.Enum()}, {Type: pb.MsgAppResp.Enum()}, {Type: pb.MsgVote.Enum()}})
			var types []pb.MessageType
			for _, m := range g.inbox.take().messages {
				types = append(types, m.GetType())
			}
			r.equal("queued", types, want)
		}
	})
}

func TestRangeOfAnEntryIsReadFromTheCacheOrTheLog(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.addWithEntries(3, 2, 100)
		g.cache.Put([]*pb.Entry{{Index: new(uint64(7)), Data: []byte{1, 2, 3, 4}}})
		r.equal("from the log", all(r.ReadAt(3, 6, 10, 3, []byte{9})), "[[9 10 11 12] <nil>]")
		r.equal("from the cache", all(r.ReadAt(3, 7, 1, 2, []byte{9})), "[[9 2 3] <nil>]")
		for _, c := range []struct {
			g     storage.RaftGroupID
			index uint64
			want  error
		}{{0, 6, ErrNoGroup}, {3, 5, storage.ErrCompacted}, {3, 6, storage.ErrRange}, {3, 7, storage.ErrRange}, {3, 8, storage.ErrUnavailable}} {
			dst, err := r.ReadAt(c.g, c.index, 99, 2, []byte{9})
			r.is(err, c.want)
			r.equal("earlier bytes after an error", dst, "[9]")
		}
	})
}
