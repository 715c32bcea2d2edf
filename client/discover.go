package client

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	// discoveryInterval is how often a client that is used asks which nodes there are.
	discoveryInterval = 15 * time.Second
	// discoveryRetryDelay is how long it waits for that after a question without an answer, and
	// once a node is lost: another one may take its place, at another address.
	discoveryRetryDelay = time.Second
	// maxTargets bounds the addresses that a client knows.
	maxTargets = 64
)

// startDiscovery begins to look for the cluster's other nodes when the client is first used:
// whoever was given one address goes on at another when that node is gone.
func (c *Client) startDiscovery() {
	if c.discovering.Swap(true) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		c.workers.Go(c.discover)
	}
}

// discover learns the nodes' addresses until the client is closed: soon after a node is
// lost, and from then on less and less often.
func (c *Client) discover() {
	wait := discoveryInterval
	for {
		switch err := c.fetchNodes(); {
		case status.Code(err) == codes.Unimplemented:
			return
		case err != nil:
			wait = discoveryRetryDelay
		}
		if !c.waitForDiscovery(&wait) {
			return
		}
	}
}

// waitForDiscovery waits until discover's next question, and sets how long it is to the one behind it.
// It says false once the client is closed.
func (c *Client) waitForDiscovery(wait *time.Duration) bool {
	t := time.NewTimer(*wait)
	defer t.Stop()
	select {
	case <-t.C:
		*wait = min(2**wait, discoveryInterval)
		return true
	case <-c.nodeLost:
		*wait = discoveryRetryDelay
		return sleep(c.ctx, discoveryRetryDelay/2+rand.N(discoveryRetryDelay)) == nil // not all clients at once
	case <-c.ctx.Done():
		return false
	}
}

// failOver has a link go on at its next target, after an error. If it says that the node is
// lost, the client looks for others.
func (c *Client) failOver(cs *connSet, target int, err error) {
	cs.markFailed(target)
	var e *Error
	if !asError(err, &e) || e.Code != CodeUnavailable || e.RetryAfter > 0 {
		return // a node that refuses says when to come again
	}
	c.startDiscovery()
	select {
	case c.nodeLost <- struct{}{}:
	default:
	}
}

// fetchNodes has one node say which others there are.
func (c *Client) fetchNodes() error {
	cs := c.connSets[int(c.nextConnSet.Add(1))%len(c.connSets)]
	conn, target, err := cs.conn()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.ctx, 5*time.Second)
	defer cancel()
	a, err := waystationv1.NewWaystationClient(conn).DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
	if err != nil {
		if status.Code(err) != codes.Unimplemented {
			cs.markFailed(target)
		}
		return err
	}
	for _, n := range a.GetNodes() {
		addr := n.GetAddresses().GetGrpc()
		if !isDialable(addr) || n.GetState() == "down" {
			continue
		}
		for _, cs := range c.connSets {
			cs.addTarget(addr)
		}
	}
	return nil
}

// isDialable says whether an address names a host: one that only says which port a
// node listens on is no use to others.
func isDialable(addr string) bool {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" || port == "" || port == "0" {
		return false
	}
	ip := net.ParseIP(host)
	return ip == nil || !ip.IsUnspecified()
}

// addTarget adds a target behind those that are known.
func (cs *connSet) addTarget(addr string) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.closed || len(cs.targets) >= maxTargets || slices.Contains(cs.targets, addr) {
		return
	}
	cs.targets = append(cs.targets, addr)
}

// knownTargets returns the targets.
func (cs *connSet) knownTargets() []string {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return slices.Clone(cs.targets)
}

// hasAlternatives says whether there is another target to go on at.
func (cs *connSet) hasAlternatives() bool {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return len(cs.targets) > 1
}
