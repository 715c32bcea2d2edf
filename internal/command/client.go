package command

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/nearby"
)

const (
	// ProbeTimeout is how long a node may take to accept a connection and answer. probeGrace applies when a command looks for nodes
	// on this machine: after the first answer, the other nodes get only this much more time.
	ProbeTimeout = 5 * time.Second
	probeGrace   = time.Second
	// CallTimeout is the default time limit for one call to a node.
	CallTimeout = 15 * time.Second
)

// noResponseHint describes a node whose port is open but silent. A node opens its ports at the very
// beginning of its start.
const noResponseHint = "it accepts connections but does not answer: the node is still starting, is waiting for other nodes, or hangs; see its log, or try again in a moment"

// DialClient returns a client for the nodes that answer.
func DialClient(ctx context.Context, s Streams, addr string, opts ...client.Option) (*client.Client, error) {
	found, err := FindNodes(ctx, s, addr)
	if err != nil {
		return nil, err
	}
	return dialNodes(ctx, s, found, opts)
}

// DialWithNamespace returns a client for the nodes that answer. It first asks for the key's namespace, so an invalid key fails at once.
func DialWithNamespace(ctx context.Context, s Streams, addr string, opts ...client.Option) (*client.Client, error) {
	found, err := FindNodesAndNamespace(ctx, s, addr)
	if err != nil {
		return nil, err
	}
	return dialNodes(ctx, s, found, opts)
}

func dialNodes(ctx context.Context, s Streams, found []string, opts []client.Option) (*client.Client, error) {
	c, err := client.Dial(nearby.WithCluster(ctx, clusterOf(ctx)), strings.Join(found, ","), slices.Concat(opts, CredentialsOf(ctx).clientOptions(s), []client.Option{client.WithNamespace(namespaceToSend(ctx))})...)
	if err != nil {
		return nil, err
	}
	wait, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	if err := c.WaitReady(wait); err != nil {
		_ = c.Close() // nothing was sent yet
		if errors.Is(err, context.DeadlineExceeded) {
			err = errors.New(noResponseHint)
		}
		return nil, &UnreachableError{Message: fmt.Sprintf("could not reach %s%s: %v", strings.Join(found, ","), proxyHint(found...), err)}
	}
	return c, nil
}
