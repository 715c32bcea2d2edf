package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/integrations"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/storage"
)

// watchedInstance is a node that has not started yet. It counts the locks of its stores.
type watchedInstance struct {
	*instance
	vfs.FS
	locks    atomic.Int32
	onBanner func() error
}

type closerFunc func() error

func (f closerFunc) Close() error { return f() }

func (w *watchedInstance) Lock(name string) (io.Closer, error) {
	lock, err := w.FS.Lock(name)
	if err != nil {
		return nil, err
	}
	w.locks.Add(1)
	return closerFunc(func() error { w.locks.Add(-1); return lock.Close() }), nil
}

func (w *watchedInstance) Write(b []byte) (int, error) { return len(b), w.onBanner() }

func newWatchedRun(t testing.TB) *watchedInstance {
	cfg := config.Default()
	cfg.Name, cfg.ClusterName, cfg.Join, cfg.Partitions = "self", "fixture", "none", 2
	cfg.Listen, cfg.HTTP, cfg.Gossip, cfg.Peer = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	cfg.DataDir, cfg.MemoryLimit, cfg.Limits.DiskReserve = t.TempDir(), 256*config.MiB, 0
	w := &watchedInstance{FS: vfs.NewMem(), onBanner: func() error { return errInjected }}
	w.instance = &instance{cfg: cfg, stdout: w, logger: noLog(), registry: prometheus.NewRegistry(), fatal: make(chan error, 1), hooks: Hooks{Disk: w, Integrations: integrations.Served()}}
	w.hooks.HeapLimit = math.MaxInt64 // other tests share this process: one node's limit would slow them down and cause findings
	w.bootstrap = &bootstrapper{cfg: &w.cfg}
	return w
}

// fixture is a running node that keeps its stores in memory.
type fixture struct {
	*node
	t    *testing.T
	ctx  context.Context
	run  *instance
	rpc  waystationv1.WaystationClient // set only if the node uses an in-memory network
	log  testkit.Buffer
	free atomic.Int64 // bytes on disk; the reserve is testReserve
	// shutDown stops the node as a signal does, and waits for its end.
	shutDown func()
}

const testReserve = 4000

// startFixture starts the node "self" with two partitions. The given functions modify the instance before it starts.
func startFixture(t *testing.T, changes ...func(*instance)) *fixture {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
	w, banner, over := newWatchedRun(t), make(chan struct{}), make(chan struct{})
	f := &fixture{t: t, ctx: ctx, run: w.instance, shutDown: func() { cancel(); <-over }}
	f.free.Store(1 << 40)
	w.logger, w.hooks.DiskFree, w.cfg.Limits.DiskReserve = textLog(&f.log), f.free.Load, testReserve
	w.onBanner = func() error { close(banner); return nil }
	for _, change := range changes {
		change(w.instance)
	}
	go func() {
		defer close(over)
		if err := w.run(ctx); err != nil {
			t.Error(err)
		}
	}()
	t.Cleanup(f.shutDown)
	select {
	case <-banner:
	case <-over:
		t.Fatal("the node did not start")
	}
	f.node, f.rpc = w.node, waystationv1.NewWaystationClient(dialInMemory(t, w.ports.grpc))
	return f
}

// startAgain restarts a stopped node that uses an in-memory network.
func (f *fixture) startAgain(changes ...func(*instance)) *fixture {
	f.t.Helper()
	return startFixture(f.t, append([]func(*instance){func(in *instance) {
		in.cfg, in.hooks.Disk, in.hooks.Network = f.run.cfg, f.run.hooks.Disk, f.run.hooks.Network
	}}, changes...)...)
}

// inBubble runs a test with nodes on a fake clock.
func inBubble(t *testing.T, test func(*testing.T)) {
	t.Helper()
	testkit.Bubble(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // memberlist's last probes must end before the bubble does
		test(t)
	})
}

// withTimedFixture starts a single node on a fake clock, waits until the node is idle, and runs the test.
func withTimedFixture(t *testing.T, test func(*testing.T, *fixture), changes ...func(*instance)) {
	t.Helper()
	inBubble(t, func(t *testing.T) {
		f := startFixture(t, append([]func(*instance){useMemoryNetwork}, changes...)...)
		advance(100 * time.Millisecond)
		test(t, f)
	})
}

// startTimedCluster starts the nodes n1, n2 and so on in a bubble.
func startTimedCluster(t *testing.T, size int, changes ...func(*instance)) (nodes []*fixture) {
	t.Helper()
	var network memoryNetwork
	for i := 1; i <= size; i++ {
		nodes = append(nodes, startFixture(t, append([]func(*instance){func(in *instance) {
			network.connect(in, fmt.Sprint("127.0.1.", i))
			in.cfg.Name, in.cfg.Partitions = fmt.Sprint("n", i), 3
			if i > 1 {
				in.cfg.Join = "127.0.1.1:3"
			}
		}}, changes...)...))
	}
	return nodes
}

// withTimedCluster runs test on the nodes n1, n2 and n3, once their three partitions have all copies.
// The first of nodes leads partition 0.
func withTimedCluster(t *testing.T, test func(t *testing.T, nodes []*fixture), changes ...func(*instance)) {
	t.Helper()
	inBubble(t, func(t *testing.T) {
		nodes := startTimedCluster(t, 3, changes...)
		awaitCopies(t, nodes)
		i := slices.IndexFunc(nodes, func(f *fixture) bool { return slices.Contains(f.led(), f.relay.Partitions()[0]) })
		nodes[0], nodes[i] = nodes[i], nodes[0]
		test(t, nodes)
	})
}

// awaitCopies waits until the cluster has looked complete and at rest for two seconds.
func awaitCopies(t *testing.T, nodes []*fixture) {
	t.Helper()
	f, since := nodes[0], time.Now()
	advanceUntil(t, "all copies", func() bool {
		d := f.describe()
		if d.GetMoving() != "" || slices.ContainsFunc(d.GetPartitions(), func(p *waystationv1.Partition) bool {
			return int(p.GetDurableCopies()) != f.cfg.Replication || p.GetMoving() != ""
		}) || slices.ContainsFunc(nodes, func(f *fixture) bool { return f.notReady() != nil || len(f.votersOf(meta.MetaGroup)) != 3 }) {
			since = time.Now()
		}
		return time.Since(since) >= 2*time.Second
	})
}

// withOneCopy turns replication off, so that each node of a timed cluster hosts exactly one partition.
func withOneCopy(in *instance) { in.cfg.Replication = 1 }

// stopLoops ends the node's maintenance loops.
func (f *fixture) stopLoops() {
	f.stopTasks()
	f.tasks.Wait()
}

// describe returns the node's view of the cluster. It works even while the node refuses clients.
func (f *fixture) describe() *waystationv1.DescribeClusterResponse { return f.admin.Describe(f.ctx) }

// join records a node that never runs and has no address.
func (f *fixture) join(name string, features meta.Features) identity.NodeID {
	f.t.Helper()
	id := identity.NodeID{name[0]}
	testkit.NoError(f.t, testkit.ErrorOf(f.calls.JoinNode(f.ctx, meta.Node{ID: id, Name: name, Boot: 1, Features: features})))
	return id
}

// record writes a group into meta alone, as a node does that fails before it reaches the partitions.
func (f *fixture) record(name string, version uint32) meta.ConsumerGroup {
	f.t.Helper()
	c := repository.DefaultGroupConfig(name)
	c.MaxAttempts = uint64(10 + version)
	g, err := f.calls.SetGroup(f.ctx, name, version, c.Append(nil))
	testkit.NoError(f.t, err)
	return g
}

// eachPartition checks what read returns in every partition.
func (f *fixture) eachPartition(what, want string, read func(*repository.View) string) {
	f.t.Helper()
	for _, p := range f.relay.Partitions() {
		testkit.NoError(f.t, p.View(func(m *repository.View) error {
			testkit.Equal(f.t, fmt.Sprint(what, " in partition ", p.ID()), read(m), want)
			return nil
		}))
	}
}

func (f *fixture) quarantine(g storage.RaftGroupID) {
	f.t.Helper()
	f.reportDamage(storage.Damage{Group: g, Err: storage.ErrCorrupt})
	eventually(f.t, "quarantine", func() bool { return errors.Is(f.engine.Status(g).Err, cluster.ErrQuarantined) })
}

func (f *fixture) led() []*actors.Partition {
	return slices.DeleteFunc(slices.Clone(f.relay.Partitions()), func(p *actors.Partition) bool { _, leads := p.Leading(); return !leads })
}

// repoIn returns a repository of a partition.
func (f *fixture) repoIn(p repository.PartitionID) string {
	for i := 0; ; i++ {
		if repo := fmt.Sprint("r", i); f.relay.PartitionOf([]byte(repo)) == p {
			return repo
		}
	}
}

// statesOf returns the states in which f sees nodes.
func (f *fixture) statesOf(nodes []*fixture) (states []string) {
	all := f.describe().GetNodes()
	for _, x := range nodes {
		states = append(states, all[slices.IndexFunc(all, func(n *waystationv1.Node) bool { return n.GetName() == x.cfg.Name })].GetState())
	}
	return states
}
