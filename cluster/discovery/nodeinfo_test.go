package discovery

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

func TestEntriesOfAnotherHostAreLeftAlone(t *testing.T) {
	dir := t.TempDir()
	here, there := &Home{Home: local.Home{Dir: dir, Host: "here"}}, &Home{Home: local.Home{Dir: dir, Host: "there"}}
	e := local.NodeInfo{Cluster: "c", NodeID: nodeID(1).String(), GRPC: "127.0.0.1:1", HTTP: "[::]:2", Peer: ":3"}
	claim, err := there.ClaimPorts([]string{"localhost:4", "named:5"})
	testkit.NoError(t, errors.Join(err, there.Write(e), there.AddRunning(e)))
	defer claim.Close()
	found, err := here.ClusterNodes(t.Context(), "c")
	testkit.Prints(t, "seen from another host", "[] <nil> [] <nil> <nil>", found, err, here.Running(), here.Remove("c", nodeID(1)), here.RemoveRunning(e.NodeID))
	testkit.Prints(t, "still listed", "1", len(there.Running()))
	for port := range 6 {
		addr := fmt.Sprint("localhost:", port)
		testkit.Prints(t, addr+" is served", fmt.Sprint(false, port >= 1 && port <= 4), here.AddressInUse(addr), there.AddressInUse(addr))
	}
}

func TestOnlyTheWritingProcessRemovesAReadableFile(t *testing.T) {
	h, e := &Home{Home: local.Home{Dir: t.TempDir(), Host: "here"}}, local.NodeInfo{PID: os.Getpid() + 1, Host: "here", Cluster: "c", NodeID: nodeID(1).String()}
	entry, listed := filepath.Join(h.nodesDir("c"), e.NodeID+".json"), filepath.Join(filepath.Join(h.Dir, "running"), e.NodeID+".json")
	earlier := e
	earlier.PID = os.Getpid() - 1
	for content, want := range map[any]string{e: "<nil> <nil> true true", earlier: "<nil> <nil> true true", "unreadable": "<nil> <nil> false false"} {
		putJSON(t, entry, content)
		putJSON(t, listed, content)
		testkit.Prints(t, "errors, files kept", want, h.Remove("c", nodeID(1)), h.RemoveRunning(e.NodeID), Exists(entry), Exists(listed))
	}
}

func TestNodeFileThatCannotBeWrittenIsAnError(t *testing.T) {
	e := local.NodeInfo{Cluster: "c", NodeID: nodeID(1).String()}
	for name, file := range map[string]string{"the folder is a file": "", "the temporary file is a folder": fmt.Sprintf("%s.json.%d.tmp/file", e.NodeID, os.Getpid())} {
		h := &Home{Home: local.Home{Dir: t.TempDir()}}
		putJSON(t, filepath.Join(h.nodesDir("c"), file), nil)
		putJSON(t, filepath.Join(filepath.Join(h.Dir, "running"), file), nil)
		testkit.Prints(t, name, "true true true", h.Write(e) != nil, h.RegisterStarting(t.Context(), e) != nil, h.AddRunning(e) != nil)
	}
	e.NodeID = "x"
	testkit.Prints(t, "an invalid node id", "true", (&Home{Home: local.Home{Dir: t.TempDir()}}).RegisterStarting(t.Context(), e) != nil)
}

func TestFileOfAnEndedProcessIsStaleWhoeverHoldsItsFolder(t *testing.T) {
	h, e := &Home{Home: local.Home{Dir: t.TempDir()}}, local.NodeInfo{Cluster: "c", DataDir: t.TempDir()}
	lock, err := storage.LockDir(nil, e.DataDir)
	testkit.NoError(t, err)
	defer lock.Close()
	path := filepath.Join(h.nodesDir("c"), "a.json")
	putJSON(t, path, e)
	answering, silent, err := h.scan(t.Context(), "c")
	testkit.Prints(t, "answering, silent, kept", "[] [] <nil> false", answering, silent, err, Exists(path))
}

// watchedContext calls onErr whenever it is asked whether it has ended.
type watchedContext struct {
	context.Context
	onErr func()
}

func (c watchedContext) Err() error {
	c.onErr()
	return c.Context.Err()
}

func TestFileOfANodeThatRestartsDuringAScanIsKept(t *testing.T) {
	h, e := &Home{Home: local.Home{Dir: t.TempDir()}}, local.NodeInfo{Cluster: "c", NodeID: nodeID(1).String()}
	path := filepath.Join(h.nodesDir("c"), e.NodeID+".json")
	putJSON(t, path, e) // without a process
	_, err := h.ClusterNodes(watchedContext{t.Context(), sync.OnceFunc(func() { testkit.Prints(t, "restart", "<nil>", h.Write(e)) })}, "c")
	testkit.Prints(t, "kept", "true <nil>", Exists(path), err)
}
