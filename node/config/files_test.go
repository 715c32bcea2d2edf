package config

import (
	"os"
	"path/filepath"
	"testing"
)

func TestEndpointsReportFilesTheyCannotWrite(t *testing.T) {
	for name, writes := range map[string]bool{"endpoints.json": false, "endpoints.json.tmp": false, "endpoints.last.json": true} {
		dir := t.TempDir()
		if err := os.MkdirAll(filepath.Join(dir, name, "x"), 0o750); err != nil {
			t.Fatal(err)
		}
		if err := WriteEndpoints(&Endpoints{PID: 1, DataDir: dir}); (err == nil) != writes {
			t.Errorf("%s is a folder: %v", name, err)
		}
		if writes && RemoveEndpoints(dir, 1) == nil {
			t.Errorf("%s is a folder: removal succeeded", name)
		}
	}
}

func TestMachineMemory(t *testing.T) {
	path := filepath.Join(t.TempDir(), "meminfo")
	if _, ok := machineMemory(path); ok {
		t.Error("known without a file")
	}
	for text, want := range map[string]Bytes{"MemFree: 1 kB\nMemTotal: 3 kB\n": 3072, "MemTotal: x kB\n": 0, "MemTotal:\n": 0} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, ok := machineMemory(path); got != want || ok != (want > 0) {
			t.Errorf("%q: %d, %v", text, got, ok)
		}
	}
}
