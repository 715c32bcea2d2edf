package config

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/waystation/waystation/internal/local"
)

func TestEndpointsReportFilesTheyCannotWrite(t *testing.T) {
	for name, writes := range map[string]bool{"endpoints.json": false, "endpoints.json.tmp": false, "endpoints.last.json": true} {
		dir := t.TempDir()
		if err := os.MkdirAll(filepath.Join(dir, name, "x"), 0o750); err != nil {
			t.Fatal(err)
		}
		if err := local.WriteEndpoints(&local.Endpoints{PID: 1, DataDir: dir}); (err == nil) != writes {
			t.Errorf("%s is a folder: %v", name, err)
		}
		if writes && local.RemoveEndpoints(dir, 1) == nil {
			t.Errorf("%s is a folder: removal succeeded", name)
		}
	}
}
