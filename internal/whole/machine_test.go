package whole

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/server"
	"github.com/waystation/waystation/node/trial"
	"github.com/waystation/waystation/storage/faultfs"
)

// machine is a host with a disk. One node at a time runs on it.
type machine struct {
	t       *testing.T
	net     *network
	host    string
	name    string
	rng     *rand.Rand
	seed    config.Seed
	join    string
	dir     string     // of the few files that are not the stores'
	fs      *vfs.MemFS // what is durable
	logger  *slog.Logger
	running *nodeProcess
}

// nodeProcess is one process of a node.
type nodeProcess struct {
	cancel   context.CancelFunc
	ended    chan error // has one place
	card     *networkCard
	root     any         // of the node's objects
	powerOff atomic.Bool // nothing more gets to the disk
}

// cluster is some machines and the network between them.
type cluster struct {
	t        *testing.T
	net      *network
	machines []*machine
}

// newCluster starts so many nodes, and returns when they serve.
func newCluster(t *testing.T, nodes int, rng *rand.Rand, logger *slog.Logger, seed config.Seed) *cluster {
	t.Helper()
	c := &cluster{t: t, net: newNetwork()}
	for i := range nodes {
		m := &machine{
			t: t, net: c.net, host: fmt.Sprintf("127.0.1.%d", i+1), name: fmt.Sprintf("n%d", i+1), join: "none",
			rng: rand.New(rand.NewPCG(rng.Uint64(), rng.Uint64())), seed: seed, dir: t.TempDir(), fs: vfs.NewMem(),
		}
		m.logger = logger.With("node", m.name)
		if i > 0 {
			m.join = c.machines[0].addr(gossipPort)
		}
		c.machines = append(c.machines, m)
		m.start()
		m.awaitReady()
	}
	return c
}

// addresses of all nodes' gRPC ports, as a client takes them.
func (c *cluster) addresses() (list string) {
	for i, m := range c.machines {
		if i > 0 {
			list += ","
		}
		list += m.addr(grpcPort)
	}
	return list
}

// stop ends all nodes as SIGTERM does. None may fail.
func (c *cluster) stop() {
	c.t.Helper()
	for _, m := range c.machines {
		m.running.cancel()
		if err := <-m.running.ended; err != nil {
			c.t.Errorf("%s ended: %v", m.name, err)
		}
	}
	pass(time.Minute) // memberlist's last probes end by themselves, but not after the bubble's time
}

const grpcPort, httpPort, gossipPort, peerPort = 7400, 7401, 7402, 7403

func (m *machine) addr(port int) string { return fmt.Sprintf("%s:%d", m.host, port) }

func (m *machine) config() config.Config {
	c := config.Default()
	c.Name, c.DataDir, c.Join = m.name, m.dir, m.join
	c.Listen, c.HTTP, c.Gossip, c.Peer = m.addr(grpcPort), m.addr(httpPort), m.addr(gossipPort), m.addr(peerPort)
	c.MemoryLimit, c.Partitions, c.Seed = 256*config.MiB, 3, m.seed
	// The disk's free space is the real one's, and beats are woken by the kernel: neither is in the bubble.
	c.Limits.DiskReserve, c.Limits.Linger = 0, 0
	return c
}

// start runs a node on what the disk holds.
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
		m.t.Fatal(err)
	}
	m.running = l
	network := &server.Network{
		Gossip: netip.MustParseAddrPort(cfg.Gossip), Peer: cfg.Peer, Dial: l.card.dial, Listen: l.card.listen, Packets: l.card.gossip,
		Inspect: func(root any) { l.root = root },
	}
	go func() { l.ended <- trial.Run(ctx, cfg, disk, network, io.Discard, m.logger) }()
}

// open returns the disk for a life. What it does not sync is lost with it, but for a part.
func (m *machine) open(l *nodeProcess) (*trial.Disk, error) {
	gone := errors.New("the power is off")
	durable := errorfs.Wrap(m.fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if l.powerOff.Load() && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			return gone
		}
		return nil
	}))
	disk, err := faultfs.NewLossyFS(faultfs.LossyConfig{FS: durable, Dir: m.dir, Seed: m.rng.Uint64(), Through: m.rng.IntN(101)})
	return trial.DiskOver(disk), err
}

// kill ends the node as a loss of power does: from one moment on it reaches nobody, and nothing gets to its disk.
// It returns once its goroutines have ended, which takes them a moment.
func (m *machine) kill() {
	m.running.card.unplug()
	m.running.powerOff.Store(true)
	m.running.cancel()
	<-m.running.ended // whatever it says
}

// restart has the node end as SIGTERM does, and starts it again.
func (m *machine) restart() {
	m.t.Helper()
	m.stop()
	m.start()
	m.awaitReady()
}

// awaitReady returns once the node is ready.
func (m *machine) awaitReady() {
	m.t.Helper()
	h := http.Client{Transport: &http.Transport{DialContext: m.net.card(clientHost).dial, DisableKeepAlives: true}}
	for end := time.Now().Add(time.Minute); time.Now().Before(end); pass(100 * time.Millisecond) {
		select {
		case err := <-m.running.ended:
			m.t.Fatalf("%s ended: %v", m.name, err)
		default:
		}
		if r, err := h.Get("http://" + m.addr(httpPort) + "/readyz"); err == nil {
			_ = r.Body.Close()
			if r.StatusCode == http.StatusOK {
				return
			}
		}
	}
	m.t.Fatalf("%s is not ready after a minute", m.name)
}

// clientHost is where all clients are.
const clientHost = "127.0.2.1"

// pass lets time pass.
func pass(d time.Duration) { <-time.After(d) }
