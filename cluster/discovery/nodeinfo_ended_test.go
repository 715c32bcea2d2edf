package discovery

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/testkit"
)

func putJSON(t *testing.T, path string, v any) {
	t.Helper()
	b, err := json.Marshal(v)
	testkit.NoError(t, errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, b, 0o600)))
}

// The gossip port answers throughout, as when another node has taken it: only the process id tells that the node ended.
func TestEndedProcessIsNoRunningNode(t *testing.T) {
	ended := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^$")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.NoError(t, errors.Join(err, ended.Run()))
	defer l.Close()
	for pid, runs := range map[int]bool{os.Getpid(): true, ended.Process.Pid: false, 0: false} {
		h := &Home{Home: local.Home{Dir: t.TempDir(), Host: "here"}}
		e := local.NodeInfo{PID: pid, Host: "here", Cluster: "c", NodeID: nodeID(1).String(), Gossip: l.Addr().String()}
		name := e.NodeID + ".json"
		entry, listed, claim := filepath.Join(h.nodesDir("c"), name), filepath.Join(filepath.Join(h.Dir, "running"), name), filepath.Join(h.claimsDir(), "ports-1.json")
		putJSON(t, entry, e)
		putJSON(t, listed, e)
		putJSON(t, claim, claimRecord{PID: pid, Host: "here", Addrs: []string{"localhost:1"}})
		want := fmt.Sprint(runs, runs, runs)
		testkit.Prints(t, "served, claimed, listed", want, h.AddressInUse(e.Gossip), h.AddressInUse("localhost:1"), len(h.Running()) == 1)
		found, err := h.ClusterNodes(t.Context(), "c")
		testkit.Prints(t, "found", fmt.Sprint(runs, nil), len(found) == 1, err)
		testkit.Prints(t, "files kept", want, Exists(entry), Exists(listed), Exists(claim))
	}
}

func TestEntryThatCannotBeChangedIsAnError(t *testing.T) {
	h, e := &Home{Home: local.Home{Dir: t.TempDir()}}, local.NodeInfo{Cluster: "c", NodeID: nodeID(1).String()}
	for _, dir := range []string{h.nodesDir("c"), filepath.Join(h.Dir, "running")} {
		putJSON(t, filepath.Join(dir, e.NodeID+".json", "file"), nil) // a folder has the entry's name
	}
	putJSON(t, h.claimsDir(), nil)
	_, claim := h.ClaimPorts(nil)
	for name, err := range map[string]error{
		"write": h.Write(e), "list": h.AddRunning(e), "remove": h.Remove("c", nodeID(1)), "unlist": h.RemoveRunning(e.NodeID),
		"claim": claim, "release": (&PortClaim{path: filepath.Join(h.Dir, "running")}).Close(), "bad node id": h.Write(local.NodeInfo{Cluster: "c", NodeID: "x"}),
	} {
		testkit.Prints(t, name+" fails", "true", err != nil)
	}
	left, err := filepath.Glob(filepath.Join(h.nodesDir("c"), "*.tmp"))
	testkit.Prints(t, "temporary files", "[] <nil>", left, err)
}
