package fleet

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/waystation/waystation/internal/credential"
	"github.com/waystation/waystation/internal/parallel"
	"github.com/waystation/waystation/loadtest/report"
)

// Config configures a Fleet.
type Config struct {
	// Dir holds the nodes' folders and logs.
	Dir string
	// Nodes is the initial number of nodes.
	Nodes int
	// Spec has the settings that all nodes share. Its Seed also decides which node a fault hits.
	Spec Spec
	// Network connects the nodes. Stop closes it.
	Network Network
	// Geography determines the nodes' zones. It must be the value that was passed to NewNetwork.
	Geography Geography
	// Admin holds the credentials for calling nodes that are secured as Spec.Security says.
	Admin credential.Config
	// RemoveNodes removes the going nodes from the cluster; stay is the number of remaining nodes.
	// It returns when they are no longer members. It does not stop their processes.
	RemoveNodes func(ctx context.Context, going []*Node, stay int) error
}

// Fleet is a cluster that the load test started. It is safe for concurrent use.
type Fleet struct {
	cfg  Config
	died chan error

	mu    sync.Mutex
	nodes []*Node
	// busy holds the nodes that are reserved for a fault or a change. released is closed and
	// replaced whenever a node is released.
	busy     map[*Node]bool
	released chan struct{}
	random   *rand.Rand
	// generations counts the nodes started at each index. A removed node never returns, so its
	// successor needs a new name.
	generations map[int]int
	// removedUsage is the resource use of the removed nodes.
	removedUsage report.Usage
}

var errCannotCut = errors.New("this network cannot be cut")

// Start starts the first node, then the others, and waits until every partition is fully
// replicated.
func Start(ctx context.Context, cfg Config) (*Fleet, error) {
	f := &Fleet{
		cfg: cfg, died: make(chan error, 1), busy: map[*Node]bool{}, generations: map[int]int{}, released: make(chan struct{}),
		random: rand.New(rand.NewPCG(cfg.Spec.Seed, 21)),
	}
	if err := f.grow(ctx, cfg.Nodes); err != nil {
		f.Stop()
		return nil, err
	}
	return f, nil
}

// grow adds nodes until there are n, and waits for full replication.
func (f *Fleet) grow(ctx context.Context, n int) error {
	begin := f.len()
	if begin == 0 {
		if err := f.add(ctx, 0); err != nil {
			return err
		}
		begin = 1
	}
	// Reserve the elements first, so that node i is at index i.
	f.mu.Lock()
	f.nodes = append(f.nodes, make([]*Node, max(0, n-begin))...)
	f.mu.Unlock()
	errs := parallel.Times(max(0, n-begin), func(i int) error { return f.add(ctx, begin+i) })
	if err := errors.Join(errs...); err != nil {
		f.mu.Lock()
		f.nodes = withoutNil(f.nodes)
		f.mu.Unlock()
		return err
	}
	return f.waitDurable(ctx)
}

func withoutNil(nodes []*Node) []*Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { return n == nil })
}

// add starts node i.
func (f *Fleet) add(ctx context.Context, i int) error {
	at, err := f.cfg.Network.Allocate(i)
	if err != nil {
		return fmt.Errorf("place node %d: %w", i+1, err)
	}
	spec := f.cfg.Spec
	spec.Site, spec.Name, spec.Join, spec.Seed = at, f.nextName(i), "none", spec.Seed+uint64(i)
	if g := &f.cfg.Geography; g.Given() {
		spec.Zone = g.Names[g.Of(i)]
	}
	if i > 0 {
		spec.Join = f.first().spec.gossipAddress()
	}
	n, err := startNode(ctx, f.cfg.Dir, spec, f.died)
	if err != nil {
		return err
	}
	f.mu.Lock()
	if i < len(f.nodes) {
		f.nodes[i] = n
	} else {
		f.nodes = append(f.nodes, n)
	}
	f.mu.Unlock()
	return nil
}

// nextName returns the name for a new node at index i.
func (f *Fleet) nextName(i int) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	name := "node-" + strconv.Itoa(i+1)
	if f.generations[i]++; f.generations[i] > 1 {
		name += "-" + strconv.Itoa(f.generations[i])
	}
	return name
}

// gossipAddress returns the gossip address that other nodes dial.
func (s *Spec) gossipAddress() string {
	if s.ProxyRoute != nil {
		return s.ProxyRoute.Gossip
	}
	return s.Addresses.Gossip
}

func (f *Fleet) len() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.nodes)
}

// WhileStopped calls Node.WhileStopped on the first node.
func (f *Fleet) WhileStopped(ctx context.Context, while func(dataDir string) error) (time.Duration, error) {
	return f.first().WhileStopped(ctx, while)
}

// Node returns the node with the given name, or nil.
func (f *Fleet) Node(name string) *Node {
	for _, n := range f.list() {
		if n.Name() == name {
			return n
		}
	}
	return nil
}

func (f *Fleet) first() *Node { return f.list()[0] }

// list returns the nodes that have started.
func (f *Fleet) list() []*Node {
	f.mu.Lock()
	defer f.mu.Unlock()
	return withoutNil(f.nodes)
}

// Targets returns the gRPC addresses of all nodes, separated by commas.
func (f *Fleet) Targets() string {
	return strings.Join(collect(f.list(), (*Node).Address), ",")
}

// HTTPAddresses returns the HTTP addresses of all nodes.
func (f *Fleet) HTTPAddresses() []string {
	return collect(f.list(), func(n *Node) string { return n.spec.Addresses.HTTP })
}

func collect(nodes []*Node, text func(*Node) string) (texts []string) {
	for _, n := range nodes {
		texts = append(texts, text(n))
	}
	return texts
}

// Died yields the reason when a node exits unexpectedly.
func (f *Fleet) Died() <-chan error { return f.died }

// Usage returns the resources that all nodes have used so far.
func (f *Fleet) Usage() report.Usage {
	f.mu.Lock()
	sum := f.removedUsage
	f.mu.Unlock()
	for _, n := range f.list() {
		sum = sumUsage(sum, n.Usage())
	}
	return sum
}

// FolderBytes returns the current size of all data folders.
func (f *Fleet) FolderBytes() (sum int64) {
	for _, n := range f.list() {
		sum += folderSize(n.spec.DataDir)
	}
	return sum
}

// Stop kills the nodes and closes their network. It may be called twice.
func (f *Fleet) Stop() {
	parallel.Each(f.list(), func(n *Node) error { n.Stop(); return nil })
	// Whatever Close fails to release ends with this process.
	_ = f.cfg.Network.Close()
}

// LogTails returns the last lines of each node's log, for error messages.
func (f *Fleet) LogTails() string {
	return strings.Join(collect(f.list(), func(n *Node) string { return "-- " + n.Name() + ":\n" + n.LogTail() }), "")
}
