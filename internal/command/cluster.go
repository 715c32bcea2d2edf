package command

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/waystation/waystation/internal/nearby"
	"github.com/waystation/waystation/internal/option"
)

// WarnOfCluster prints a warning of a nearby.Cluster.
func WarnOfCluster(s Streams, text string) {
	if s.Err != nil {
		fmt.Fprintf(s.Err, "waystation: WARNING: %s\n", Printable(text))
	}
}

// clusterOf returns the memory that all connections with the credentials of ctx share. Before FindNodes, it returns a new one.
func clusterOf(ctx context.Context) *nearby.Cluster {
	if c := CredentialsOf(ctx).Cluster; c != nil {
		return c
	}
	return nearby.NewCluster("", func(string) {})
}

// chooseCluster asks the nodes for their clusters, and chooses one unless the command already has. It returns the addresses of other
// clusters last. They stay in the list, because the command may change to them later.
func chooseCluster(ctx context.Context, found []string) []string {
	nodes := WatchNodes(ctx, found)
	nodes.Await(ctx, found[0])
	nodes.Close()
	cluster := clusterOf(ctx)
	own := cluster.Choose()
	var ours, others []string
	for _, addr := range found {
		if cmp.Or(cluster.StatedAt(addr), own) == own {
			ours = append(ours, addr)
		} else {
			others = append(others, addr)
		}
	}
	return append(ours, others...)
}

// OtherClusters describes each of the command's addresses that belongs to another cluster than the given one. It waits longer for
// slow nodes than FindNodes does. The command must have made a call before.
func (cmd *Invocation) OtherClusters(ctx context.Context, own string) (others []string) {
	parts, _ := SplitAddrs(cmp.Or(cmd.Addr, cmd.Variable(option.AddrVariable))) // none if the command uses the nodes on this machine
	if len(parts) < 2 {
		return nil
	}
	cluster := clusterOf(ctx)
	probeAll(ctx, parts, probeGrace, func(ctx context.Context, i int) []string {
		found, _ := probe(ctx, parts[i]) // records the id of an HTTP address
		if slices.Contains(found, parts[i]) {
			cluster.Heard(parts[i], askClusterID(ctx, parts[i]))
		}
		return found
	})
	for _, addr := range parts {
		if id := cluster.StatedAt(addr); id != "" && id != own {
			others = append(others, Printable(fmt.Sprintf("%s belongs to another cluster, %s", addr, id)))
		}
	}
	return others
}

// askClusterID returns the id of the cluster at a gRPC address, or "".
func askClusterID(ctx context.Context, addr string) string {
	conn, err := DialGRPC(ctx, addr, nil)
	if err != nil {
		return ""
	}
	defer conn.Close()
	var trailer metadata.MD
	_, _ = healthv1.NewHealthClient(conn).Check(ctx, &healthv1.HealthCheckRequest{}, grpc.Trailer(&trailer))
	return nearby.StatedID(trailer)
}
