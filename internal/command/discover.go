package command

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/nearby"
	"github.com/waystation/waystation/internal/option"
)

// FindNodes returns the nodes that answer. It probes the addresses in addr or WAYSTATION_ADDR or,
// if neither is set, the nodes on this machine.
func FindNodes(ctx context.Context, s Streams, addr string) ([]string, error) {
	addr = AddrOrVariable(s, addr)
	if err := CredentialsOf(ctx).Load(s, addr); err != nil {
		return nil, err
	}
	token, err := CredentialsOf(ctx).Current(ctx)
	if err != nil { // a call would retry this, and report an unreachable node
		return nil, err
	}
	if c := CredentialsOf(ctx); c.Cluster == nil {
		c.Cluster = nearby.NewCluster("", func(text string) { WarnOfCluster(s, text) })
	}
	found, err := probeNodes(ctx, addr)
	if CredentialsOf(ctx).AwaitReplacement(ctx, err) { // an HTTP port checks the token already
		found, err = probeNodes(ctx, addr)
	}
	if err != nil {
		return nil, err
	}
	if strings.Contains(addr, ",") {
		found = chooseCluster(ctx, found)
	}
	return found, CredentialsOf(ctx).checkToken(ctx, token, found)
}

// AddrOrVariable returns addr if it is not empty. Otherwise it returns the value of WAYSTATION_ADDR.
func AddrOrVariable(s Streams, addr string) string {
	if addr = cmp.Or(addr, s.Variable(option.AddrVariable)); addr == "" {
		for _, typo := range MisspeltVariables(s, option.AddrVariable) {
			fmt.Fprintf(s.Err, "waystation: %v\n", typo)
		}
	}
	return addr
}

func probeNodes(ctx context.Context, addr string) ([]string, error) {
	if addr != "" {
		return probeNamedNodes(ctx, addr)
	}
	found, err := chooseLocalCluster(ctx, localNodes(), local.DefaultAddr)
	switch {
	case err != nil:
		return nil, err
	case len(found) == 0:
		return nil, &UnreachableError{Message: "no node found on this machine: start one with `waystation` (in the source tree: `go run ./node`), or name one with --addr HOST:PORT"}
	case CredentialsOf(ctx).TLSFor(found[0]) != nil: // only a probe reports at once why a handshake fails
		return probeNamedNodes(ctx, strings.Join(found, ","))
	}
	return found, nil
}

// localNode is a node on this machine. cluster is its cluster's id, or "" if that is unknown.
// name is the cluster's name.
type localNode struct{ addr, cluster, name, dir string }

// sameCluster compares two nodes' cluster ids, or their cluster names if an id is unknown.
func (n localNode) sameCluster(o localNode) bool {
	if n.cluster == "" || o.cluster == "" {
		return n.name == o.name
	}
	return n.cluster == o.cluster
}

// localNodes lists this user's running nodes, and the nodes whose data folders are in the current
// folder.
func localNodes() (list []localNode) {
	if home, err := local.OpenHome(""); err == nil { // on error, only the data folders are searched
		for _, e := range home.Running() {
			list = append(list, localNode{e.GRPC, e.ClusterID, e.Cluster, e.DataDir})
		}
	}
	for _, e := range local.FindEndpoints(".") {
		if !slices.ContainsFunc(list, func(n localNode) bool { return n.addr == e.Addresses.GRPC }) {
			list = append(list, localNode{addr: e.Addresses.GRPC, name: e.Cluster, dir: e.DataDir})
		}
	}
	return list
}

// chooseLocalCluster returns the addresses that answer. They must belong to one cluster, because
// the choice among several must not depend on the current folder. The default address, usual, is
// tried only if no other answers.
func chooseLocalCluster(ctx context.Context, near []localNode, usual string) ([]string, error) {
	slices.SortFunc(near, func(a, b localNode) int { return cmp.Compare(a.addr, b.addr) })
	addrs := make([]string, len(near))
	for i := range near {
		addrs[i] = near[i].addr
	}
	dial := (&net.Dialer{}).DialContext
	found := reachableAddrs(ctx, addrs, dial)
	if len(found) == 0 {
		return reachableAddrs(ctx, []string{usual}, dial), nil
	}
	near = slices.DeleteFunc(near, func(n localNode) bool { return !slices.Contains(found, n.addr) })
	var clusters []localNode
	var which []string
	for _, n := range near {
		if !slices.ContainsFunc(clusters, n.sameCluster) {
			clusters = append(clusters, n)
			which = append(which, fmt.Sprintf("%s at %s (%s)", n.name, n.addr, n.dir))
		}
	}
	if len(clusters) > 1 {
		return nil, Usagef("%d clusters run on this machine: %s: choose one with --addr or WAYSTATION_ADDR", len(clusters), strings.Join(which, ", "))
	}
	return found, nil
}
