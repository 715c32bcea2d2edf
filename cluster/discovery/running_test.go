package discovery

import (
	"os"
	"path/filepath"
	"testing"
)

func TestListOfRunningNodes(t *testing.T) {
	h, err := OpenHome(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if list := h.Running(); len(list) != 0 {
		t.Errorf("at first: %+v", list)
	}
	if err := h.AddRunning(NodeInfo{NodeID: "a", GRPC: "127.0.0.1:1"}); err != nil {
		t.Fatal(err)
	}
	gone := filepath.Join(h.runningDir(), "b.json")
	if err := os.WriteFile(gone, []byte(`{"pid":-1,"host":"`+h.host+`","node_id":"b"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if list := h.Running(); len(list) != 1 || list[0].GRPC != "127.0.0.1:1" || list[0].PID != os.Getpid() || Exists(gone) {
		t.Errorf("one runs: %+v", list)
	}
	if err := h.RemoveRunning("a"); err != nil || len(h.Running()) != 0 {
		t.Errorf("after its end: %v, %+v", err, h.Running())
	}
	if err := h.RemoveRunning("a"); err != nil {
		t.Errorf("twice: %v", err)
	}
}
