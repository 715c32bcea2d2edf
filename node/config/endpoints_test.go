package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLastAddressesSurviveAStop(t *testing.T) {
	dir := t.TempDir()
	want := Addresses{}
	check := func(when string, err error) {
		t.Helper()
		if got := LastAddresses(dir); err != nil || got != want {
			t.Errorf("%s: %+v, %v", when, got, err)
		}
	}
	check("before the first start", nil)
	for _, addr := range []string{"first:1", "second:1"} {
		want.GRPC = addr
		check("running", WriteEndpoints(&Endpoints{PID: 1, DataDir: dir, Addresses: want}))
		check("stopped", RemoveEndpoints(dir, 1))
	}
}

func TestUnusableEndpointsAreSkippedAndRemoved(t *testing.T) {
	near := t.TempDir()
	for name, text := range map[string]string{"a": "{", "b": "{}", "c": `{"name":"c","addresses":{"grpc":"c:1"}}`} {
		if err := errors.Join(os.Mkdir(filepath.Join(near, name), 0o700), os.WriteFile(filepath.Join(near, name, EndpointsFile), []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	if found := FindEndpoints(near); len(found) != 1 || found[0].Name != "c" {
		t.Errorf("found %+v", found)
	}
	damaged := filepath.Join(near, "a")
	if _, err := ReadEndpoints(damaged); !strings.Contains(fmt.Sprint(err), filepath.Join(damaged, EndpointsFile)) {
		t.Errorf("a damaged file: %v", err)
	}
	if err := RemoveEndpoints(damaged, 1); err != nil {
		t.Fatal(err)
	}
	if _, err := ReadEndpoints(damaged); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("after its removal: %v", err)
	}
}
