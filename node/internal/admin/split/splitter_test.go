package split

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

func TestStartFinishesAnInterruptedDeletion(t *testing.T) {
	const live, deleted storage.RaftGroupID = 2, 3
	r, config := openBuilderRig(t, vfs.NewCrashableMem()), raftlog.DefaultLogConfig("log")
	config.FS, config.Logger, config.SegmentBytes = vfs.NewMem(), r.cfg.Logger, 1<<20
	log := testkit.Must(raftlog.OpenLog(config))
	defer func() { testkit.NoError(t, log.Close()) }()
	keyOf := func(g storage.RaftGroupID) []byte {
		applied, _ := repository.RaftStateKeys(meta.PartitionOf(g))
		return applied
	}
	for g, state := range map[storage.RaftGroupID]storage.ReplicaState{live: storage.ReplicaLive, deleted: storage.ReplicaTombstone} {
		entries, records := log.NewBatch(), r.cfg.State.NewBatch()
		entries.PutReplica(storage.ReplicaRecord{Group: g, Replica: 9, State: state})
		entries.Append(g, []storage.Entry{{Index: 1, Term: 1}})
		records.Set(keyOf(g), []byte("x"))
		testkit.NoError(t, errors.Join(entries.Commit(true), records.Commit()))
	}

	testkit.Must(New(Config{Relay: r.relay, Log: log, State: r.cfg.State}))

	for _, g := range []storage.RaftGroupID{live, deleted} {
		_, last := log.Bounds(g)
		_, err := r.cfg.State.Get(keyOf(g))
		testkit.Equal(t, "has entries", last != 0, g == live)
		testkit.Equal(t, "has records", err == nil, g == live)
	}
	testkit.Equal(t, "the tombstone stays", hasRecord(testkit.Must(log.Replicas()), deleted), true)
}
