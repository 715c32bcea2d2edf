package fleet

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/waystation/waystation/loadtest/link"
)

// namespaceNetwork gives each node its own network namespace. The nodes are connected by bridges, which are in this process's private
// namespace (see RunInNamespace). The namespaces have no names, so they disappear when their processes exit.
//
// To cut traffic within a site, it changes the nodes' neighbour tables. Ethernet frames then go to a MAC address that does not exist. The
// traffic is lost silently, and no system call fails. A cut can be limited to one direction. To cut traffic between sites, it blocks
// the direction in the trafficGate instead, which takes effect at once.
type namespaceNetwork struct {
	keyFile    string
	geography  Geography
	gate       *trafficGate
	taps       []*link.Tap // indexed by site
	forwarding sync.WaitGroup

	mu    sync.Mutex
	files map[int]*os.File // namespaces by node
}

const (
	subnet       = "10.77.0."
	blackholeMAC = "02:77:00:00:00:ff"
)

func ipOf(node int) string  { return fmt.Sprintf("%s%d", subnet, node+1) }
func macOf(node int) string { return fmt.Sprintf("02:77:00:00:00:%02x", node+1) }

// NewNetwork returns a network that can cut nodes off, and stores its gossip key in the given folder. RunInNamespace must have
// started this process, which can create one such network.
func NewNetwork(dir string, g Geography) (Network, error) {
	var key [32]byte
	_, _ = rand.Read(key[:]) // never fails
	n := &namespaceNetwork{keyFile: filepath.Join(dir, "gossip.key"), geography: g, gate: &trafficGate{blocked: map[direction]bool{}}, files: map[int]*os.File{}}
	if err := os.WriteFile(n.keyFile, []byte(base64.StdEncoding.EncodeToString(key[:])+"\n"), 0o600); err != nil {
		return nil, fmt.Errorf("write gossip key: %w", err)
	}
	if err := n.makeBridges(); err != nil {
		return nil, err
	}
	if err := n.connectSites(); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

// Allocate implements Network.
func (n *namespaceNetwork) Allocate(node int) (Site, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	file, err := newNamespace()
	if err != nil {
		return Site{}, err
	}
	n.files[node] = file
	if err := n.connectToBridge(node, file); err != nil {
		return Site{}, err
	}
	host := ipOf(node)
	return Site{
		Addresses:     Addresses{GRPC: host + ":7400", HTTP: host + ":7401", Gossip: host + ":7402", Peer: host + ":7403"},
		GossipKeyFile: n.keyFile,
		namespace:     file,
	}, nil
}

// connectToBridge connects a node's namespace to the bridge of its site.
func (n *namespaceNetwork) connectToBridge(node int, file *os.File) error {
	port := fmt.Sprintf("ws%d", node+1)
	err := runIP(nil,
		fmt.Sprintf("link add %s type veth peer name eth0 address %s netns /proc/%d/fd/%d", port, macOf(node), os.Getpid(), file.Fd()),
		fmt.Sprintf("link set %s master %s up", port, bridgeOf(n.geography.Of(node))))
	if err != nil {
		return err
	}
	lines := []string{"link set lo up", "addr add " + ipOf(node) + "/24 dev eth0", "link set eth0 up", n.neighbour(node, senders, macOf(senders))}
	return runIP(file, append(lines, n.allNeighbours(node)...)...)
}

// maxNamespaceNodes is the number of nodes in each neighbour table.
const maxNamespaceNodes = 16

// allNeighbours returns the commands that install permanent neighbour entries, so that a node never
// depends on an ARP reply that a cut could drop.
func (n *namespaceNetwork) allNeighbours(node int) (lines []string) {
	for other := range maxNamespaceNodes {
		if other != node {
			lines = append(lines, n.neighbour(node, other, macOf(other)))
		}
	}
	return lines
}

// neighbour returns the command that sets the MAC address under which one node reaches another node.
func (n *namespaceNetwork) neighbour(node, other int, mac string) string {
	return "neigh replace " + ipOf(other) + " lladdr " + mac + " nud permanent dev " + n.deviceOf(node)
}

func (n *namespaceNetwork) deviceOf(node int) string {
	if node == senders {
		return bridgeOf(sendersSite)
	}
	return "eth0"
}

// Cut implements Network.
func (n *namespaceNetwork) Cut(node int, others []int, way CutDirection) error {
	n.gate.setBlocked(true, node, others, way)
	return n.setNeighbours(node, others, way, func(int) string { return blackholeMAC })
}

// Heal implements Network.
func (n *namespaceNetwork) Heal(node int, others []int) error {
	n.gate.setBlocked(false, node, others, BothWays)
	return n.setNeighbours(node, others, BothWays, macOf)
}

// setNeighbours sets the MAC addresses that a node and the given nodes of its site use for each other. A wrong address cuts the traffic.
func (n *namespaceNetwork) setNeighbours(node int, others []int, way CutDirection, mac func(int) string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	var out []string
	for _, other := range others {
		if n.geography.siteOf(other) != n.geography.siteOf(node) {
			continue
		}
		out = append(out, n.neighbour(node, other, mac(other)))
		if file := n.files[other]; (file != nil || other == senders) && way != Outbound {
			if err := runIP(file, n.neighbour(other, node, mac(node))); err != nil {
				return err
			}
		}
	}
	if way == Inbound || len(out) == 0 {
		return nil
	}
	return runIP(n.files[node], out...)
}

// Close implements Network.
func (n *namespaceNetwork) Close() error {
	for _, tap := range n.taps {
		_ = tap.Close() // may be closed already
	}
	n.forwarding.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	for node, file := range n.files {
		_ = file.Close() // the namespace ends with its last process
		delete(n.files, node)
	}
	return nil
}

// newNamespace returns a network namespace that lives as long as the file is open
// or a process is in it.
func newNamespace() (file *os.File, err error) {
	onDisposableThread(func() {
		if err = unix.Unshare(unix.CLONE_NEWNET); err == nil {
			file, err = os.Open("/proc/thread-self/ns/net")
		}
	})
	if err != nil {
		return nil, fmt.Errorf("make network namespace: %w", err)
	}
	return file, nil
}

// startIn starts a process in the given network namespace. A nil file means the current namespace.
func startIn(file *os.File, cmd *exec.Cmd) (err error) {
	if file == nil {
		return cmd.Start()
	}
	onDisposableThread(func() {
		if err = unix.Setns(int(file.Fd()), unix.CLONE_NEWNET); err == nil {
			err = cmd.Start()
		}
	})
	return err
}

// onDisposableThread runs do on an OS thread that exits afterwards, so do may change the thread's
// namespace.
func onDisposableThread(do func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread()
		do()
	}()
	<-done
}

// runIP runs ip commands in a namespace, or in the current namespace if file is nil.
func runIP(file *os.File, lines ...string) error {
	var stderr bytes.Buffer
	cmd := exec.Command("ip", "-batch", "-")
	cmd.Stdin, cmd.Stderr = strings.NewReader(strings.Join(lines, "\n")+"\n"), &stderr
	err := startIn(file, cmd)
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		return fmt.Errorf("ip: %w: %s", err, strings.TrimSpace(stderr.String()))
	}
	return nil
}
