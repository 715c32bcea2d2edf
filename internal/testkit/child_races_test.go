package testkit

import (
	"os"
	"strings"
	"testing"
)

func TestRacesAreFound(t *testing.T) {
	t.Setenv("GORACE", "") // restores the variable after the test
	races := WatchChildRaces(t.TempDir())
	NoError(t, races())
	_, path, _ := strings.Cut(os.Getenv("GORACE"), "log_path=")
	NoError(t, os.WriteFile(path+".4711", []byte("WARNING: DATA RACE"), 0o600))
	if err := races(); err == nil || !strings.Contains(err.Error(), "DATA RACE") {
		t.Errorf("got %v, want the report", err)
	}
}
