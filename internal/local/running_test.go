package local

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

func TestListOfRunningNodes(t *testing.T) {
	h, err := OpenHome(t.TempDir())
	testkit.NoError(t, err)
	if list := h.Running(); len(list) != 0 {
		t.Errorf("at first: %+v", list)
	}
	testkit.NoError(t, h.AddRunning(NodeInfo{NodeID: "a", GRPC: "127.0.0.1:1"}))
	gone := filepath.Join(h.runningDir(), "b.json")
	testkit.NoError(t, os.WriteFile(gone, []byte(`{"pid":-1,"host":"`+h.Host+`","node_id":"b"}`), 0o600))
	if list := h.Running(); len(list) != 1 || list[0].GRPC != "127.0.0.1:1" || list[0].PID != os.Getpid() || exists(gone) {
		t.Errorf("one runs: %+v", list)
	}
	if err := h.RemoveRunning("a"); err != nil || len(h.Running()) != 0 {
		t.Errorf("after its end: %v, %+v", err, h.Running())
	}
	if err := h.RemoveRunning("a"); err != nil {
		t.Errorf("twice: %v", err)
	}
}

func TestHostNameIsOnePathElement(t *testing.T) {
	testkit.Prints(t, "folder", "on-a-b-c-d-e f", hostDirName("a/b\\c:d\x1fe f"))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
