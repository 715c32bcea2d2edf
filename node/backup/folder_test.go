package backup_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/version"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/backup"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/member"
	"github.com/waystation/waystation/node/internal/server"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// serve runs a node of its own cluster on a data folder.
func serve(t *testing.T, dir string) (c *client.Client, addr string, stop func()) {
	t.Helper()
	cfg := config.Default()
	cfg.MemoryLimit = 512 * config.MiB // a large node clears up to 1 GiB of the shared heap at each start
	cfg.Name, cfg.ClusterName, cfg.Partitions, cfg.DataDir, cfg.Limits.DiskReserve = "one", "backup-test", 2, dir, 0
	cfg.Listen, cfg.HTTP, cfg.Gossip, cfg.Peer, cfg.Join = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", "none"
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- server.Run(ctx, cfg, io.Discard, quiet, server.Hooks{HeapLimit: 2 << 30}) }()
	stop = sync.OnceFunc(func() {
		if c != nil {
			_ = c.Close()
		}
		cancel()
		testkit.NoError(t, <-ended)
	})
	t.Cleanup(stop)
	testkit.Until(t, time.Minute, 5*time.Millisecond, "the node", func() bool {
		e, err := local.ReadEndpoints(dir)
		if err == nil {
			addr = e.Addresses.GRPC
		}
		return err == nil
	})
	c, err := client.Dial(ctx, addr, client.WithLogger(quiet))
	testkit.NoError(t, err)
	return c, addr, stop
}

// folderContents is the content of a data folder.
type folderContents struct {
	id       identity.Identity
	of       member.Membership
	view     *meta.View
	replicas []storage.ReplicaRecord
	hard     []storage.HardState
	applied  []uint64
	last     []uint64
	spilled  []uint64 // by partition
}

func withLog(t *testing.T, dir string, use func(*raftlog.Log)) {
	t.Helper()
	cfg := raftlog.DefaultLogConfig(filepath.Join(dir, "log"))
	cfg.Logger = quiet
	log, err := raftlog.OpenLog(cfg)
	testkit.NoError(t, err)
	defer log.Close()
	use(log)
}

func inspect(t *testing.T, dir string) (f folderContents) {
	t.Helper()
	state, err := storage.OpenState(storage.DefaultStateConfig(filepath.Join(dir, "state")))
	testkit.NoError(t, err)
	defer state.Close()
	store, err := meta.Open(state)
	testkit.NoError(t, err)
	f.view = store.View()
	for p := range repository.PartitionID(2) {
		m, err := repository.New(p, applied.Reader(state), repository.Options{})
		testkit.NoError(t, err)
		f.spilled = append(f.spilled, m.Spilled())
	}
	withLog(t, dir, func(log *raftlog.Log) {
		f.id, err = identity.Load(log)
		testkit.NoError(t, err)
		f.of, _, err = member.LoadMembership(log)
		testkit.NoError(t, err)
		f.replicas, err = log.Replicas()
		testkit.NoError(t, err)
		for g := range storage.RaftGroupID(3) {
			hard, err := log.HardState(g)
			testkit.NoError(t, err)
			index, _, err := store.Applied()
			if g > 0 {
				index, _, err = applied.IndexIn(state, repository.PartitionID(g-1))
			}
			testkit.NoError(t, err)
			_, last := log.Bounds(g)
			f.hard, f.applied, f.last = append(f.hard, hard), append(f.applied, index), append(f.last, last)
		}
	})
	return f
}

// continues checks that log, state and map agree, a jump and a term behind the given positions.
func (f folderContents) continues(t *testing.T, old folderContents, name string, from []storage.LogPosition) {
	t.Helper()
	for g, at := range from {
		at.Index, at.Term = at.Index+1<<40, at.Term+1
		testkit.Equal(t, "replica", f.replicas[g], storage.ReplicaRecord{Group: storage.RaftGroupID(g), Replica: f.view.Replicas[g].ID, State: storage.ReplicaLive, Truncated: at})
		testkit.Equal(t, "hard state", f.hard[g], storage.HardState{Term: at.Term, Commit: at.Index})
		testkit.Equal(t, "applied", f.applied[g], at.Index)
	}
	testkit.Equal(t, "spilled", f.spilled, f.applied[1:]) // else the next spill would visit every skipped index
	testkit.Equal(t, "membership", f.of, member.Membership{
		Cluster: f.view.Cluster.ID, Name: "backup-test", Partitions: 2, HashSeed: old.of.HashSeed, Replica: f.replicas[0].Replica, Node: name, Founder: true,
	})
	n, _ := f.view.Node(f.id.Node)
	testkit.Equal(t, "node", []any{n.Name, n.Boot, n.Life, n.Features, n.Version, n.ChangedMs > 0}, []any{name, f.id.Boot, f.id.Life, meta.Supported(), version.String(), true})
}

func clone(t *testing.T, dir string) string {
	t.Helper()
	to := t.TempDir()
	testkit.NoError(t, os.CopyFS(to, os.DirFS(dir)))
	return to
}

// groupExports holds the messages of each group's export.
type groupExports [3][]*waystationv1.ExportGroupResponse

func (e groupExports) source(_ context.Context, g uint32, each func(*waystationv1.ExportGroupResponse) error) error {
	for _, part := range e[g] {
		if err := each(part); err != nil {
			return err
		}
	}
	return nil
}

// write returns the folder and the manifest of a backup of the exports.
func (e groupExports) write(t *testing.T) (string, *backup.Manifest) {
	t.Helper()
	dir := t.TempDir()
	m, err := backup.Write(t.Context(), dir, e.source, func(backup.File) {})
	testkit.NoError(t, err)
	return dir, m
}

// stoppedNode returns the folder and the exports of a node with 16 packets.
func stoppedNode(t *testing.T) (dir string, e groupExports) {
	dir = t.TempDir()
	c, addr, stop := serve(t, dir)
	defer stop()
	for i := range 16 {
		_, err := c.Publish(t.Context(), &client.Packet{RepoID: fmt.Sprint("acme/r", i), Content: []byte("x")})
		testkit.NoError(t, err)
	}
	conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	testkit.NoError(t, err)
	defer conn.Close()
	for g := range e {
		stream, err := waystationv1.NewWaystationClient(conn).ExportGroup(t.Context(), &waystationv1.ExportGroupRequest{Group: uint32(g)})
		for err == nil {
			var part *waystationv1.ExportGroupResponse
			if part, err = stream.Recv(); err == nil {
				e[g] = append(e[g], part)
			}
		}
		testkit.IsError(t, "export", err, io.EOF)
	}
	return dir, e
}

// TestFolders inspects what Restore and Recover make of one node. The subtests work on copies.
func TestFolders(t *testing.T) {
	dir, e := stoppedNode(t)
	old := inspect(t, dir)
	t.Run("restore", func(t *testing.T) { testRestore(t, old, e) })
	t.Run("restore in place", func(t *testing.T) { testRestoreInPlace(t, e) })
	t.Run("restore through a link", func(t *testing.T) { testRestoreThroughALink(t, e) })
	t.Run("unfinished restore", func(t *testing.T) { testUnfinishedRestoreStopsANode(t, e) })
	t.Run("bad exports", func(t *testing.T) { testBadExports(t, e) })
	t.Run("recover", func(t *testing.T) { testRecover(t, old, clone(t, dir)) })
	t.Run("empty partition", func(t *testing.T) { testEmptyPartition(t, old, dir) })
	t.Run("unapplied joins", func(t *testing.T) { testUnappliedJoins(t, old, clone(t, dir)) })
	t.Run("foreign folder", func(t *testing.T) { testForeignFolder(t, old, dir) })
	t.Run("refused recovery", func(t *testing.T) { testRefusedRecovery(t, old, dir) })
	t.Run("unknown node", func(t *testing.T) { testUnknownNode(t, old, clone(t, dir)) })
	t.Run("recovered records", func(t *testing.T) { testRecoveredRecords(t, clone(t, dir), e) })
	t.Run("failing stores", func(t *testing.T) { testFailingStores(t, old, clone(t, dir), e) })
	t.Run("refused restore", func(t *testing.T) { testRefusedRestore(t, e) })
	t.Run("restored records", func(t *testing.T) { testRestoredRecords(t, e) })
}
