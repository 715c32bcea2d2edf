package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/local"
)

func TestLastAddressesSurviveAStop(t *testing.T) {
	dir := t.TempDir()
	want := local.Addresses{}
	check := func(when string, err error) {
		t.Helper()
		if got := local.LastAddresses(dir); err != nil || got != want {
			t.Errorf("%s: %+v, %v", when, got, err)
		}
	}
	check("before the first start", nil)
	for _, addr := range []string{"first:1", "second:1"} {
		want.GRPC = addr
		check("running", local.WriteEndpoints(&local.Endpoints{PID: 1, DataDir: dir, Addresses: want}))
		check("stopped", local.RemoveEndpoints(dir, 1))
	}
}

func TestUnusableEndpointsAreSkippedAndRemoved(t *testing.T) {
	near := t.TempDir()
	for name, text := range map[string]string{"a": "{", "b": "{}", "c": `{"name":"c","addresses":{"grpc":"c:1"}}`} {
		if err := errors.Join(os.Mkdir(filepath.Join(near, name), 0o700), os.WriteFile(filepath.Join(near, name, local.EndpointsFile), []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	if found := local.FindEndpoints(near); len(found) != 1 || found[0].Name != "c" {
		t.Errorf("found %+v", found)
	}
	damaged := filepath.Join(near, "a")
	if _, err := local.ReadEndpoints(damaged); !strings.Contains(fmt.Sprint(err), filepath.Join(damaged, local.EndpointsFile)) {
		t.Errorf("a damaged file: %v", err)
	}
	if err := local.RemoveEndpoints(damaged, 1); err != nil {
		t.Fatal(err)
	}
	if _, err := local.ReadEndpoints(damaged); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("after its removal: %v", err)
	}
}
