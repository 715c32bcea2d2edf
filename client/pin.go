package client

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/nsmeta"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// pinCheckTimeout leaves a node the time to wait for other nodes that do not answer.
const pinCheckTimeout = 10 * time.Second

// pin identifies a namespace of a cluster. A namespace that is created again has another hash seed.
type pin struct {
	cluster    string
	hashSeed   uint64
	onReplaced func()
}

// Pin restricts the streams of Publish and Work to the cluster and namespace that an earlier call of [Client.Cluster] has described.
// Use it if your program relies on sequences, which start again in a recreated cluster or namespace. Call it before you publish or work.
//
// Each new stream then costs one more call. If the cluster or the namespace was replaced, nothing is sent or received on the stream. The client calls
// onReplaced, and then fails Work and the waiting packets with [CodeNotFound]. onReplaced may be called several times and concurrently, and must not block.
func (c *Client) Pin(cluster *ClusterInfo, onReplaced func()) {
	c.pin.Store(&pin{cluster.ClusterID, cluster.HashSeed, onReplaced})
}

// checkPin returns nil if a stream that was just opened to a node may be used. It must run after the opening, and on the same
// connection. A stream ends with its node and with its namespace, so the answer is then valid for the stream's whole life.
func (c *Client) checkPin(ctx context.Context, node waystationv1.WaystationClient, addr string) error {
	p := c.pin.Load()
	if p == nil {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, pinCheckTimeout)
	defer cancel()
	got, err := node.DescribeCluster(limited, &waystationv1.DescribeClusterRequest{})
	switch id := got.GetClusterId(); {
	case err != nil:
		return fromStatus(ctx, err)
	case id == p.cluster && got.GetHashSeed() == p.hashSeed:
		return nil
	case strings.Trim(id, "0") == "":
		return &Error{Code: CodeUnavailable, Message: "the node does not know its cluster yet"}
	case id != p.cluster && !slices.Contains(c.connSets[0].seeds, addr): // in the client's network, an advertised address may belong to another cluster
		return errForeignCluster
	case id == p.cluster && c.Namespace() != namespace.DefaultName && got.GetNamespace() != c.Namespace():
		// The namespace was deleted, or the node is behind. Only a call in the namespace shows which.
		_, err := node.ResolveRepository(limited, &waystationv1.ResolveRepositoryRequest{RepoId: "r"})
		if err = fromStatus(ctx, err); isMissingNamespace(err) {
			return err
		}
		return &Error{Code: CodeUnavailable, Message: "the node does not know the namespace yet"}
	}
	p.onReplaced()
	return &Error{Code: CodeNotFound, Field: nsmeta.Field, Message: "the namespace or its cluster was created again"}
}
