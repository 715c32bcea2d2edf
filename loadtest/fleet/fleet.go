package fleet

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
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
	// Nodes is the number of nodes.
	Nodes int
	// Spec has the settings that all nodes share. Its Seed also decides which node a fault hits.
	Spec Spec
	// Network connects the nodes. Stop closes it.
	Network Network
	// Geography determines the nodes' zones. It must be the value that was passed to NewNetwork.
	Geography Geography
	// Admin holds the credentials for calling nodes that are secured through Spec.Flags.
	Admin credential.Config
}

// Fleet is a cluster that the load test started. It is safe for concurrent use.
type Fleet struct {
	cfg  Config
	died chan error
	// nodes does not change after Start.
	nodes []*Node

	mu sync.Mutex
	// busy holds the nodes that are reserved for a fault or a change. released is closed and
	// replaced whenever a node is released.
	busy     map[*Node]bool
	released chan struct{}
	random   *rand.Rand
}

var errCannotCut = errors.New("this network cannot be cut")

// Start starts the first node, then the others, and waits until every partition is fully
// replicated.
func Start(ctx context.Context, cfg Config) (*Fleet, error) {
	f := &Fleet{
		cfg: cfg, died: make(chan error, 1), busy: map[*Node]bool{}, released: make(chan struct{}),
		random: rand.New(rand.NewPCG(cfg.Spec.Seed, 21)),
	}
	if err := f.startNodes(ctx); err != nil {
		f.Stop()
		return nil, err
	}
	return f, nil
}

func (f *Fleet) startNodes(ctx context.Context) error {
	first, err := f.startNode(ctx, 0, "none")
	if err != nil {
		return err
	}
	others := make([]*Node, f.cfg.Nodes-1)
	errs := parallel.Times(len(others), func(i int) (err error) {
		others[i], err = f.startNode(ctx, i+1, first.spec.Addresses.Gossip)
		return err
	})
	f.nodes = append([]*Node{first}, slices.DeleteFunc(others, func(n *Node) bool { return n == nil })...)
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return f.waitDurable(ctx)
}

// startNode starts node i with the given value of --join.
func (f *Fleet) startNode(ctx context.Context, i int, join string) (*Node, error) {
	at, err := f.cfg.Network.Allocate(i)
	if err != nil {
		return nil, fmt.Errorf("place node %d: %w", i+1, err)
	}
	spec := f.cfg.Spec
	spec.Site, spec.Name, spec.Join, spec.Seed = at, fmt.Sprint("node-", i+1), join, spec.Seed+uint64(i)
	if g := &f.cfg.Geography; g.Given() {
		spec.Zone = g.Names[g.Of(i)]
	}
	return startNode(ctx, f.cfg.Dir, spec, f.died)
}

// RestartFirst shuts the first node down cleanly and starts it again. It returns the time from that start until the node served.
func (f *Fleet) RestartFirst(ctx context.Context) (time.Duration, error) {
	return f.nodes[0].WhileStopped(ctx, nil)
}

// Node returns the node with the given name, or nil.
func (f *Fleet) Node(name string) *Node {
	for _, n := range f.nodes {
		if n.Name() == name {
			return n
		}
	}
	return nil
}

// Targets returns the gRPC addresses of all nodes, separated by commas.
func (f *Fleet) Targets() string {
	return strings.Join(collect(f.nodes, (*Node).Address), ",")
}

// HTTPAddresses returns the HTTP addresses of all nodes.
func (f *Fleet) HTTPAddresses() []string {
	return collect(f.nodes, func(n *Node) string { return n.spec.Addresses.HTTP })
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
func (f *Fleet) Usage() (sum report.Usage) {
	for _, n := range f.nodes {
		sum = sumUsage(sum, n.Usage())
	}
	return sum
}

// FolderBytes returns the current size of all data folders.
func (f *Fleet) FolderBytes() (sum int64) {
	for _, n := range f.nodes {
		sum += folderSize(n.spec.DataDir)
	}
	return sum
}

// Stop kills the nodes and closes their network. It may be called twice.
func (f *Fleet) Stop() {
	parallel.Each(f.nodes, func(n *Node) error { n.Stop(); return nil })
	// Whatever Close fails to release ends with this process.
	_ = f.cfg.Network.Close()
}

// LogTails returns the last lines of each node's log, for error messages.
func (f *Fleet) LogTails() string {
	return strings.Join(collect(f.nodes, func(n *Node) string { return "-- " + n.Name() + ":\n" + n.LogTail() }), "")
}
