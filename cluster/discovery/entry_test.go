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
	e := Entry{Cluster: "c", NodeID: nodeID(1).String(), GRPC: "127.0.0.1:1", HTTP: "[::]:2", Peer: ":3"}
	claim, err := there.Claim([]string{"localhost:4", "named:5"})
	if err := errors.Join(err, there.Write(e), there.List(e)); err != nil {
		t.Fatal(err)
	}
	defer claim.Close()
	found, err := here.Entries(t.Context(), "c")
	equal(t, "seen from another host", "[] <nil> [] <nil> <nil>", found, err, here.Running(), here.Remove("c", nodeID(1)), here.Unlist(e.NodeID))
	equal(t, "still listed", "1", len(there.Running()))
	for port := range 6 {
		addr := fmt.Sprint("localhost:", port)
		equal(t, addr+" is served", fmt.Sprint(false, port >= 1 && port <= 4), here.Serves(addr), there.Serves(addr))
	}
}

func TestOnlyOtherMembersDelayABootstrap(t *testing.T) {
	self, made := Self{Node: nodeID(1), DataDir: "a"}, meta.ClusterID{1}.String()
	own, other := Entry{NodeID: nodeID(1).String(), ClusterID: made, DataDir: "a"}, Entry{NodeID: nodeID(2).String()}
	equal(t, "an earlier life, and a node without a cluster", "<nil> <nil>", checkUnresponsive([]Entry{own, other}, self), checkNoCopyRuns([]Entry{own, other}, self))
	own.DataDir, other.ClusterID = "b", made
	equal(t, "a member, and a copy", "true true", errors.Is(checkUnresponsive([]Entry{own, other}, self), errUnresponsive), errors.Is(checkNoCopyRuns([]Entry{other, own}, self), ErrCopied))
}
