package server_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/server"
)

// localMachine is a set of node processes that discover each other, isolated from other tests.
type localMachine struct {
	t     *testing.T
	home  string
	dir   string // of the first; the others take dir-2 and dir-3
	ports string
	runs  []*exec.Cmd
	said  testkit.Buffer // the combined standard error of all processes
}

// newMachine starts three nodes.
func newMachine(t *testing.T) *localMachine {
	root := t.TempDir()
	m := &localMachine{t: t, home: filepath.Join(root, "home"), dir: filepath.Join(root, "waystation-data")}
	m.ports = strings.Join([]string{freePort(t), freePort(t), freePort(t), freePort(t)}, ",")
	t.Cleanup(func() {
		if m.kill(); strings.Contains(m.said.String(), "DATA RACE") { // check the output, because a killed process cannot report a race by its exit code
			t.Error("the race detector has found something in a node")
		}
	})
	for range 3 {
		m.run()
	}
	return m
}

// run starts a node without flags.
func (m *localMachine) run() {
	m.t.Helper()
	c := exec.Command(os.Args[0])
	c.Env = append(os.Environ(), childNode+"="+m.dir, childNode+"_AUTO="+m.ports, "HOME="+m.home, "XDG_CACHE_HOME="+m.home, "GORACE=")
	c.Stderr = io.MultiWriter(testWriter{m.t}, &m.said)
	testkit.NoError(m.t, c.Start())
	m.runs = append(m.runs, c)
}

// kill ends all of them as a failing machine would.
func (m *localMachine) kill() {
	for _, c := range m.runs {
		_ = c.Process.Kill()
		_ = c.Wait() // says that it was killed
	}
	m.runs = nil
}

// nodes are those that run now and serve.
func (m *localMachine) nodes() (out []*node) {
	for _, suffix := range []string{"", "-2", "-3"} {
		e, err := local.ReadEndpoints(m.dir + suffix)
		if err != nil {
			continue
		}
		for _, c := range m.runs {
			if c.Process.Pid == e.PID {
				out = append(out, &node{t: m.t, dir: m.dir + suffix, Endpoints: *e})
			}
		}
	}
	return out
}

// together waits until three nodes are one cluster with three copies of all, and
// returns them by data folder.
func (m *localMachine) together() []*node {
	m.t.Helper()
	var all []*node
	await(m.t, "three nodes that serve", func() bool { all = m.nodes(); return len(all) == 3 })
	for _, n := range all {
		n.connect()
		m.t.Cleanup(func() { n.conn.Close(); n.web.CloseIdleConnections() })
	}
	await(m.t, "one cluster with three copies", func() bool {
		d := all[0].describe()
		return len(d.GetNodes()) == 3 && replicated(d, 3)
	})
	return all
}

// Three nodes that start at the same moment without flags form one cluster, and form the same
// cluster after being killed and restarted.
func TestNodesOfOneMachine(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	before := m.together()
	cluster := clusterID(before[0])
	before[1].publish("acme/api", "x")
	for range 2 {
		m.kill()
		for range 3 {
			m.run()
		}
		after := m.together()
		for i, n := range after {
			if n.NodeID != before[i].NodeID || clusterID(n) != cluster {
				t.Errorf("node %s of cluster %s came from %s of %s", n.NodeID, clusterID(n), before[i].NodeID, cluster)
			}
		}
		if got := after[2].read("/v1/repos/acme/api/packets/1", nil); got != 200 {
			t.Errorf("the packet: %d", got)
		}
	}
}

// Nodes that were given --join form their cluster again after all were stopped, even on new ports,
// as long as one of them keeps its address.
func TestAllStopped(t *testing.T) {
	t.Parallel()
	gossip := freePort(t)
	dirs := []string{dataDir(t), dataDir(t), dataDir(t)}
	up := func(i int) *node {
		return launch(t, dirs[i], server.Hooks{}, func(c *config.Config) {
			if c.Name = []string{"one", "two", "three"}[i]; i == 0 {
				c.Gossip = gossip
			} else {
				c.Join = gossip
			}
		})
	}
	nodes := []*node{up(0).ready(), up(1).ready(), up(2).ready()}
	nodes[0].awaitCopies(3)
	nodes[0].publish("acme/api", "x")
	for _, n := range nodes {
		n.cancel()
	}
	for _, n := range nodes {
		n.stop()
	}
	// A single node has no majority and waits, so start them all at once.
	nodes = []*node{up(0), up(1), up(2)}
	for _, n := range nodes {
		if got := n.ready().publish("acme/api", "y"); got.Sequence == "1" {
			t.Errorf("receipt %+v", got)
		}
	}
}

// killNode kills one node's process without warning.
func (m *localMachine) killNode(n *node) {
	m.t.Helper()
	for i, c := range m.runs {
		if c.Process.Pid == n.PID {
			_ = c.Process.Kill()
			_ = c.Wait() // says that it was killed
			m.runs = append(m.runs[:i:i], m.runs[i+1:]...)
			return
		}
	}
	m.t.Fatalf("no process %d", n.PID)
}

// expecting configures one of three nodes that create a cluster together.
func expecting(gossip []string, i int) func(*config.Config) {
	return func(c *config.Config) {
		c.Name, c.Gossip, c.BootstrapExpect = []string{"one", "two", "three"}[i], gossip[i], 3
		c.Join = gossip[0] + "," + gossip[1] + "," + gossip[2]
	}
}

// Three nodes that know each other create one cluster. A node that is killed before that rejoins
// it.
func TestBootstrapExpect(t *testing.T) {
	t.Parallel()
	gossip := []string{freePort(t), freePort(t), freePort(t)}
	dirs := []string{dataDir(t), dataDir(t), dataDir(t)}
	// The first node is killed while it waits for the others.
	child := exec.Command(os.Args[0])
	child.Env = append(os.Environ(), childNode+"="+dirs[0], childNode+"_EXPECT="+gossip[0]+","+gossip[1]+","+gossip[2])
	testkit.NoError(t, child.Start())
	second := launch(t, dirs[1], server.Hooks{}, expecting(gossip, 1))
	await(t, "the first life's data folder", func() bool {
		_, err := os.Stat(dirs[0])
		return err == nil
	})
	testkit.NoError(t, child.Process.Kill())
	_ = child.Wait() // says that it was killed
	third := launch(t, dirs[2], server.Hooks{}, expecting(gossip, 2))
	first := launch(t, dirs[0], server.Hooks{}, expecting(gossip, 0))
	all := []*node{first.ready(), second.ready(), third.ready()}
	first.awaitCopies(3)
	for _, n := range all {
		if d := n.describe(); len(d.GetNodes()) != 3 || d.GetClusterId() != clusterID(first) {
			t.Errorf("node %s: cluster %s with %d nodes", n.Name, d.GetClusterId(), len(d.GetNodes()))
		}
	}
	// A later start with the same flags rejoins as a member.
	second.stop()
	second = start(t, dirs[1], expecting(gossip, 1))
	second.publish("acme/api", "x")
}

// Three nodes are restarted in turn, and a client that knows all of them sees no error. Each node
// hands its leaderships over before it stops, stops counting as a durable copy from then on, and
// rejoins afterwards.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	gossip := freePort(t)
	var dirs, ports []string
	for range 3 {
		dirs, ports = append(dirs, dataDir(t)), append(ports, freePort(t))
	}
	up := func(i int) *node {
		return launch(t, dirs[i], server.Hooks{}, func(c *config.Config) {
			c.Name, c.Listen, c.DrainTimeout = fmt.Sprintf("n%d", i), ports[i], time.Minute
			if c.Join = gossip; i == 0 {
				c.Gossip, c.Join = gossip, "none"
			}
		}).ready()
	}
	nodes := []*node{up(0), up(1), up(2)}
	nodes[0].awaitCopies(3)
	c := dial(t, strings.Join(ports, ","))
	ctx, stop := context.WithCancel(t.Context())
	var acked, failed atomic.Int64
	over := make(chan struct{})
	go func() {
		defer close(over)
		tick := time.NewTicker(2 * time.Millisecond)
		defer tick.Stop()
		for i := 0; ctx.Err() == nil; i++ {
			<-tick.C
			p := &client.Packet{RepoID: fmt.Sprintf("rolling/%d", i%32), Content: []byte("x")}
			_ = c.PublishAsync(ctx, p, func(_ client.Receipt, err error) {
				if acked.Add(1); err != nil && failed.Add(1) == 1 {
					t.Errorf("publish: %v", err)
				}
			})
		}
	}()
	for i, n := range nodes {
		n.stop()
		if said := n.said.String(); strings.Contains(said, "handed over") {
			t.Errorf("node %d: %s", i, said)
		}
		if replicated(nodes[(i+1)%len(nodes)].describe(), 3) {
			t.Errorf("node %d has ended, and still counts as a copy", i)
		}
		nodes[i] = up(i)
		nodes[i].awaitCopies(3)
	}
	stop()
	<-over
	if err := c.Flush(t.Context()); err != nil || acked.Load() == 0 {
		t.Errorf("%d packets: %v", acked.Load(), err)
	}
}
