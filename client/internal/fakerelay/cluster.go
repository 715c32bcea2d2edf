package fakerelay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Partitions and Seed are the partition count and hash seed of every Cluster.
const (
	Partitions = 6
	Seed       = 7
)

// Cluster is a set of nodes that share one Relay's state. Each node accepts the packets of the
// partitions that it leads, and forwards the others.
type Cluster struct {
	*Relay
	Nodes []*Node

	mu      sync.Mutex
	id      string
	leaders []leadership  // the true leaders, by partition
	changed chan struct{} // closed when a node's view changes

	direct, forwarded int // how many packets reached their leader directly, and how many were forwarded
}

// leadership is a partition's leader, -1 for none, and its term.
type leadership struct {
	node int
	term uint64
}

// Node is one node of a Cluster.
type Node struct {
	endpoint

	// Addr is the address that the node advertises.
	Addr string
	// OnFrame is called with the repositories of a frame before the frame is processed.
	OnFrame func(repos []string)

	index   int
	cluster *Cluster

	// Guarded by the cluster's mutex.
	gone   bool
	view   []leadership  // the leaders as this node knows them
	frozen chan struct{} // closed by Thaw; nil unless the node is frozen
}

// StartCluster starts n nodes that advertise the addresses a:1, b:1, …; partition
// i is led by node i modulo n. Stop ends it.
func StartCluster(id string, n int) *Cluster {
	c := &Cluster{Relay: Start(), id: id, changed: make(chan struct{})}
	for i := range Partitions {
		c.leaders = append(c.leaders, leadership{i % n, 1})
	}
	for i := range n {
		d := &Node{Addr: string(rune('a'+i)) + ":1", index: i, cluster: c, view: slices.Clone(c.leaders)}
		d.serve(d, c.pool)
		c.Nodes = append(c.Nodes, d)
	}
	return c
}

// Stop stops all nodes and waits for their goroutines.
func (c *Cluster) Stop() {
	for _, d := range c.Nodes {
		d.Thaw()
		d.Kill()
	}
	c.Relay.Stop()
}

// PartitionOf returns a repository's partition.
func PartitionOf(repo string) int {
	return partition.ForHash(partition.HashString(Seed, repo), Partitions)
}

// Lead makes node the leader of partition p in the next term; -1 means no leader. Only the nodes in
// tell learn of it.
func (c *Cluster) Lead(p, node int, tell ...int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leaders[p] = leadership{node, c.leaders[p].term + 1}
	for _, i := range tell {
		c.Nodes[i].view[p] = c.leaders[p]
	}
	c.notifyChange()
}

// TellAll updates every node's view of the leaders.
func (c *Cluster) TellAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, d := range c.Nodes {
		copy(d.view, c.leaders)
	}
	c.notifyChange()
}

// notifyChange wakes all streams. The caller holds c.mu.
func (c *Cluster) notifyChange() {
	close(c.changed)
	c.changed = make(chan struct{})
}

// Counts returns how many packets reached their leader directly, and how many were forwarded.
func (c *Cluster) Counts() (direct, forwarded int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.direct, c.forwarded
}

// Kill stops the node.
func (d *Node) Kill() {
	d.cluster.mu.Lock()
	d.gone = true
	d.cluster.mu.Unlock()
	d.Stop()
}

// Freeze makes the node stop reading and answering until Thaw is called.
func (d *Node) Freeze() {
	d.cluster.mu.Lock()
	defer d.cluster.mu.Unlock()
	if d.frozen == nil {
		d.frozen = make(chan struct{})
	}
}

// Thaw resumes a frozen node.
func (d *Node) Thaw() {
	d.cluster.mu.Lock()
	defer d.cluster.mu.Unlock()
	if d.frozen != nil {
		close(d.frozen)
		d.frozen = nil
	}
}

// waitUntilThawed blocks while the node is frozen.
func (d *Node) waitUntilThawed(ctx context.Context) error {
	for {
		d.cluster.mu.Lock()
		still := d.frozen
		d.cluster.mu.Unlock()
		if still == nil {
			return nil
		}
		if !cadence.Receive(ctx, still) {
			return ctx.Err()
		}
	}
}

// routes returns the node's Routes message, and a channel that is closed when it may have changed.
func (d *Node) routes() (*codec.Raw, <-chan struct{}) {
	c := d.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	r := &waystationv1.Routes{ClusterId: c.id, NodeId: fmt.Sprint("node-", d.index), HashSeed: Seed}
	for _, n := range c.Nodes {
		r.Nodes = append(r.Nodes, &waystationv1.RouteNode{Id: fmt.Sprint("node-", n.index), Grpc: n.Addr})
	}
	for _, l := range d.view {
		r.Partitions = append(r.Partitions, &waystationv1.RoutePartition{Leader: uint32(l.node + 1), Term: l.term})
	}
	b, err := proto.Marshal(&waystationv1.PublishStreamResponse{Routes: r})
	if err != nil {
		panic(err) // cannot happen: the message is valid
	}
	return &codec.Raw{Bytes: b}, c.changed
}

// PublishStream answers each frame, and sends the node's routes whenever they change.
func (d *Node) PublishStream(s grpc.BidiStreamingServer[waystationv1.PublishStreamRequest, waystationv1.PublishStreamResponse]) error {
	frames, failed := receiveFrames(s)
	var index uint64
	var changed <-chan struct{}
	tell := true
	for {
		if err := d.waitUntilThawed(s.Context()); err != nil {
			return err
		}
		if tell {
			var routes *codec.Raw
			routes, changed = d.routes()
			if err := s.SendMsg(routes); err != nil {
				return err
			}
		}
		tell = false
		select {
		case <-changed:
			tell = true
		case f := <-frames:
			if err := d.handleFrame(s, f, &index); err != nil {
				return err
			}
		case err := <-failed:
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
	}
}

func (d *Node) handleFrame(s grpc.ServerStream, f *codec.PublishFrame, index *uint64) error {
	defer f.Free()
	if d.OnFrame != nil {
		var repos []string
		for i := range f.Packets {
			repos = append(repos, string(f.Packets[i].Repo))
		}
		d.OnFrame(repos)
	}
	if err := d.waitUntilThawed(s.Context()); err != nil {
		return err
	}
	return answerFrame(s, f, index, d.acceptOrForward, func() error { return d.waitUntilThawed(s.Context()) })
}

// acceptOrForward accepts a packet if this node leads its partition or knows the live leader.
// Otherwise it refuses the packet.
func (d *Node) acceptOrForward(p *wire.Packet) (wire.ResultView, error) {
	c := d.cluster
	c.mu.Lock()
	at := PartitionOf(string(p.Repo))
	leads, believes := c.leaders[at].node, d.view[at].node
	switch {
	case leads < 0 || leads != believes || leads != d.index && c.Nodes[leads].gone:
		c.mu.Unlock()
		v := refusal("UNAVAILABLE", "", "not the leader")
		v.RetryAfterMs = 5
		return v, nil
	case leads == d.index:
		c.direct++
	default:
		c.forwarded++
	}
	c.mu.Unlock()
	return c.accept(p)
}
