package whole

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/program/trial"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/faultfs"
)

// diskReserve is small, because the node writes a part of the reserve to the real disk.
const diskReserve = config.MiB

// machine is a host with a disk. One node at a time runs on it.
type machine struct {
	drainTimeout time.Duration // 0 selects the default timeout
	logBytes     int64         // the limit on the raft logs from the next start on; 0 selects the default limit
	unusedGroups time.Duration // --unused-groups from the next start on
	partitions   int           // 0 selects 3
	heapLimit    int64         // 0 selects processMemory
	featureLevel uint32        // of a cluster that the next start creates; 0 selects the newest

	shunned timeline              // from shortly before each fault that may break the node's connections, until its end
	free    atomic.Pointer[int64] // the free bytes that the disk reports; nil if it has plenty

	t       *testing.T
	net     *network
	secrets *secrets
	host    string
	name    string
	rng     *rand.Rand
	seed    config.Seed
	join    string
	dir     string     // for the few files outside the log and the state
	fs      *vfs.MemFS // the durable contents of the disk
	logger  *slog.Logger
	running *nodeProcess
}

// nodeProcess is one run of a node, from its start to its exit.
type nodeProcess struct {
	cancel   context.CancelFunc
	ended    chan error // buffered, with capacity 1
	card     *networkCard
	powerOff atomic.Bool // all further disk writes fail
}

// cluster is a set of machines and the network between them.
type cluster struct {
	t        *testing.T
	net      *network
	secrets  *secrets
	machines []*machine
}

// newCluster starts the given number of nodes, and returns when all are ready.
func newCluster(t *testing.T, nodes int, rng *rand.Rand, logger *slog.Logger, seed config.Seed) *cluster {
	t.Helper()
	return newSecuredCluster(t, nodes, rng, logger, seed, &secrets{}, 0)
}

// newSecuredCluster starts a cluster that uses the given keys and TLS certificates, and waits until its nodes are ready.
// The cluster is created at the given feature level, or at the newest for 0. A node that has restarted can raise it to the newest.
func newSecuredCluster(t *testing.T, nodes int, rng *rand.Rand, logger *slog.Logger, seed config.Seed, s *secrets, level uint32) *cluster {
	t.Helper()
	c := &cluster{t: t, net: newNetwork(), secrets: s}
	for range nodes {
		m := c.addMachine(rng, logger)
		m.seed, m.featureLevel = seed, level
		m.start()
		m.featureLevel = 0
		m.awaitReady()
	}
	return c
}

// addMachine adds a machine, and does not start its node.
func (c *cluster) addMachine(rng *rand.Rand, logger *slog.Logger) *machine {
	i := len(c.machines)
	m := &machine{
		t: c.t, net: c.net, secrets: c.secrets, host: hostOf(i), name: fmt.Sprintf("n%d", i+1), join: "none",
		rng: rand.New(rand.NewPCG(rng.Uint64(), rng.Uint64())), seed: config.Default().Seed, dir: c.t.TempDir(), fs: vfs.NewMem(),
	}
	m.logger = logger.With("node", m.name)
	if i > 0 {
		m.join = c.machines[0].addr(gossipPort)
	}
	c.machines = append(c.machines, m)
	return m
}

// addresses returns the gRPC addresses of all nodes, separated by commas.
func (c *cluster) addresses() (list string) {
	for i, m := range c.machines {
		if i > 0 {
			list += ","
		}
		list += m.addr(grpcPort)
	}
	return list
}

// stop stops all nodes as SIGTERM does. An exit with an error fails the test.
func (c *cluster) stop() {
	c.t.Helper()
	for _, m := range c.machines {
		m.stop()
	}
	sleep(time.Minute) // memberlist's last probes must end before the bubble does
}

// cutPower kills all nodes, and starts them again.
func (c *cluster) cutPower() {
	for _, step := range []func(*machine){(*machine).kill, (*machine).start, (*machine).awaitReady} {
		for _, m := range c.machines {
			step(m)
		}
	}
}

const grpcPort, httpPort, gossipPort, peerPort = 7400, 7401, 7402, 7403

func hostOf(node int) string { return fmt.Sprintf("127.0.1.%d", node+1) }

func (m *machine) addr(port int) string { return fmt.Sprintf("%s:%d", m.host, port) }

func (m *machine) config() config.Config {
	c := config.Default()
	c.Name, c.DataDir, c.Join = m.name, m.dir, m.join
	c.Listen, c.HTTP, c.Gossip, c.Peer = m.addr(grpcPort), m.addr(httpPort), m.addr(gossipPort), m.addr(peerPort)
	c.MemoryLimit, c.Partitions, c.Seed = 256*config.MiB, cmp.Or(m.partitions, 3), m.seed
	c.Limits.Linger = 0 // it uses the kernel's timers, which are not part of the bubble
	c.Limits.DiskReserve = diskReserve
	c.DrainTimeout, c.UnusedGroups = cmp.Or(m.drainTimeout, c.DrainTimeout), m.unusedGroups
	m.secrets.configure(&c)
	return c
}

// processMemory is the memory limit for all nodes and their in-memory disks. If the process used the limit of a single
// node, the garbage collector would run constantly.
const processMemory = 1536 << 20

// start starts a node on the machine's disk.
func (m *machine) start() {
	m.t.Helper()
	cfg := m.config()
	if err := cfg.Validate(); err != nil {
		m.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	l := &nodeProcess{cancel: cancel, ended: make(chan error, 1), card: m.net.card(m.host)}
	disk, err := m.open(l)
	if err != nil {
		m.abort(err)
	}
	m.running = l
	network := &trial.Network{
		Gossip: netip.MustParseAddrPort(cfg.Gossip), Peer: cfg.Peer, Dial: l.card.dial, Listen: l.card.listen, ListenGossip: l.card.gossip,
	}
	go func() {
		l.ended <- trial.Run(ctx, cfg, disk, network, cmp.Or(m.heapLimit, processMemory), io.Discard, m.logger)
	}()
}

// open returns the disk for a process. A random part of the unsynced writes is lost when the
// process ends.
func (m *machine) open(l *nodeProcess) (*trial.Disk, error) {
	gone := errors.New("the power is off")
	durable := errorfs.Wrap(m.fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if l.powerOff.Load() && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			return gone
		}
		return nil
	}))
	disk, err := faultfs.NewLossyFS(faultfs.LossyConfig{FS: durable, Dir: m.dir, Seed: m.rng.Uint64(), WriteThroughPercent: m.rng.IntN(101)})
	d := trial.NewDiskOnFS(disk)
	d.LogBytes, d.FeatureLevel = m.logBytes, m.featureLevel
	d.Free = func() int64 {
		if free := m.free.Load(); free != nil {
			return *free
		}
		return 1 << 40
	}
	return d, err
}

// hasDetached reports whether the node has ever detached an entry from its log.
func (m *machine) hasDetached() bool {
	raised, err := storage.IsLogFormatRaised(m.fs, filepath.Join(m.dir, "log"))
	return raised && err == nil
}

// kill simulates a power loss: the node is cut off from the network and its disk at the same
// moment. kill returns once the node's goroutines have ended.
func (m *machine) kill() {
	m.running.card.unplug()
	m.running.powerOff.Store(true)
	_ = m.end() // any error is expected
}

// end tells the node to stop, and returns its error. Simulated time goes on during a deadlock, so only a limit shows one.
func (m *machine) end() error {
	m.running.cancel()
	select {
	case err := <-m.running.ended:
		return err
	case <-time.After(10 * time.Minute):
		m.abort(errors.New("not stopped after ten minutes"))
		return nil
	}
}

// restart stops the node as SIGTERM does, and starts it again.
func (m *machine) restart() {
	m.t.Helper()
	m.stop()
	m.start()
	m.awaitReady()
}

// awaitReady blocks until the node is ready, for at most a minute.
func (m *machine) awaitReady() {
	m.t.Helper()
	h := m.secrets.httpClient(m.net)
	for end := time.Now().Add(time.Minute); time.Now().Before(end); sleep(100 * time.Millisecond) {
		select {
		case err := <-m.running.ended:
			m.abort(fmt.Errorf("ended: %w", err))
		default:
		}
		if r, err := h.Get(m.url("/readyz")); err == nil {
			_ = r.Body.Close()
			if r.StatusCode == http.StatusOK {
				return
			}
		}
	}
	m.abort(errors.New("not ready after a minute"))
}

// abort panics to end the process. t.Fatal would end only the goroutine that injects a fault, and the test would then wait for the node forever.
func (m *machine) abort(err error) { panic(fmt.Sprintf("%s: %s: %v", m.t.Name(), m.name, err)) }

// clientHost is the address of all clients.
const clientHost = "127.0.2.1"

// sleep sleeps for d, in the bubble's time.
func sleep(d time.Duration) { <-time.After(d) }

// startUntilAccepted restarts the node until it is no longer refused for its old disk.
func (m *machine) startUntilAccepted() {
	m.t.Helper()
	for {
		m.start()
		select {
		case err := <-m.running.ended:
			if !errors.Is(err, meta.ErrCopy) {
				m.t.Fatalf("%s ended: %v", m.name, err)
			}
		case <-time.After(10 * time.Second):
			return
		}
	}
}

// stop stops the node as SIGTERM does.
func (m *machine) stop() {
	m.t.Helper()
	if err := m.end(); err != nil {
		m.t.Errorf("%s ended: %v", m.name, err)
	}
}

// copyDisk returns a copy of the disk. The node must be stopped.
func (m *machine) copyDisk() *vfs.MemFS {
	m.t.Helper()
	out := vfs.NewMem()
	err := out.MkdirAll(filepath.Dir(m.dir), 0o700)
	if err == nil {
		_, err = vfs.Clone(m.fs, out, m.dir, m.dir, vfs.CloneSync)
	}
	if err != nil {
		m.t.Fatal(err)
	}
	return out
}
