package discovery

import (
	"errors"
	"fmt"
	"testing"

	"github.com/waystation/waystation/cluster/meta"
)

func TestEntriesOfAnotherHostAreLeftAlone(t *testing.T) {
	dir := t.TempDir()
	here, there := &Home{dir: dir, host: "here"}, &Home{dir: dir, host: "there"}
	e := NodeInfo{Cluster: "c", NodeID: nodeID(1).String(), GRPC: "127.0.0.1:1", HTTP: "[::]:2", Peer: ":3"}
	claim, err := there.ClaimPorts([]string{"localhost:4", "named:5"})
	if err := errors.Join(err, there.Write(e), there.AddRunning(e)); err != nil {
		t.Fatal(err)
	}
	defer claim.Close()
	found, err := here.ClusterNodes(t.Context(), "c")
	equal(t, "seen from another host", "[] <nil> [] <nil> <nil>", found, err, here.Running(), here.Remove("c", nodeID(1)), here.RemoveRunning(e.NodeID))
	equal(t, "still listed", "1", len(there.Running()))
	for port := range 6 {
		addr := fmt.Sprint("localhost:", port)
		equal(t, addr+" is served", fmt.Sprint(false, port >= 1 && port <= 4), here.AddressInUse(addr), there.AddressInUse(addr))
	}
}

func TestOnlyOtherMembersDelayABootstrap(t *testing.T) {
	self, made := Self{Node: nodeID(1), DataDir: "a"}, meta.ClusterID{1}.String()
	own, other := NodeInfo{NodeID: nodeID(1).String(), ClusterID: made, DataDir: "a"}, NodeInfo{NodeID: nodeID(2).String()}
	equal(t, "an earlier life, and a node without a cluster", "<nil> <nil>", checkUnresponsive([]NodeInfo{own, other}, self), checkNoCopyRuns([]NodeInfo{own, other}, self))
	own.DataDir, other.ClusterID = "b", made
	equal(t, "a member, and a copy", "true true", errors.Is(checkUnresponsive([]NodeInfo{own, other}, self), errUnresponsive), errors.Is(checkNoCopyRuns([]NodeInfo{other, own}, self), ErrCopied))
}
