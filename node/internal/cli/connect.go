package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
)

const (
	// probeTimeout is how long a node may take to accept a connection and answer. Once one node has
	// answered, the others on this machine get only probeGrace.
	probeTimeout = 5 * time.Second
	probeGrace   = time.Second
	// callTimeout limits one call.
	callTimeout = 15 * time.Second
)

// noResponseHint describes a node whose port is open but silent. A node opens its ports at the very
// beginning of its start.
const noResponseHint = "it accepts connections but does not answer: the node is still starting, is waiting for other nodes, or hangs; see its log, or try again in a moment"

// dialClient returns a client for the nodes that answer.
func dialClient(ctx context.Context, s Streams, addr string, opts ...client.Option) (*client.Client, error) {
	found, err := findNodes(ctx, s, addr)
	if err != nil {
		return nil, err
	}
	return dialNodes(ctx, s, found, opts)
}

// dialWithNamespace is dialClient for a command that needs the name of its key's namespace. It also reports a
// bad key at once.
func dialWithNamespace(ctx context.Context, s Streams, addr string, opts ...client.Option) (*client.Client, error) {
	found, err := findNodesAndNamespace(ctx, s, addr)
	if err != nil {
		return nil, err
	}
	return dialNodes(ctx, s, found, opts)
}

func dialNodes(ctx context.Context, s Streams, found []string, opts []client.Option) (*client.Client, error) {
	c, err := client.Dial(ctx, strings.Join(found, ","), slices.Concat(opts, credentialsOf(ctx).clientOptions(s), []client.Option{client.WithNamespace(namespaceToSend(ctx))})...)
	if err != nil {
		return nil, err
	}
	wait, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := c.WaitReady(wait); err != nil {
		_ = c.Close() // nothing was sent yet
		if errors.Is(err, context.DeadlineExceeded) {
			err = errors.New(noResponseHint)
		}
		return nil, &unreachableError{fmt.Sprintf("could not reach %s%s: %v", strings.Join(found, ","), proxyHint(found...), err)}
	}
	return c, nil
}
